//! [`ScriptedBroker`]: a broker for the requests that librdkafka's mock cluster lacks: logins and admin requests.
//!
//! It speaks one old version of each request over a real socket. Its topics are always empty, and it never acknowledges
//! a message.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use parking_lot::Mutex;
use rdkafka::types::{RDKafkaApiKey as Api, RDKafkaRespErr as Code};
use tidewire_core::error::SinkError;
use tidewire_core::feed::FeedSource;
use tidewire_core::sink::Sink;

use super::world::World;
use crate::{KafkaConfig, KafkaSink};

const OK: i16 = 0;
/// The most partitions that one request may create, as in Kafka.
const MOST_PARTITIONS: i32 = 10_000;
/// What a topic without a partition count adds to that. Its metadata always shows one.
const DEFAULT_PARTITIONS: i32 = 50;
/// Each supported request with its lowest and highest version.
const VERSIONS: [(Api, i16, i16); 11] = [
    (Api::Produce, 3, 3),
    (Api::Fetch, 4, 4),
    (Api::ListOffsets, 2, 2),
    (Api::Metadata, 2, 2),
    (Api::FindCoordinator, 1, 1),
    (Api::SaslHandshake, 0, 1),
    (Api::ApiVersion, 0, 3),
    (Api::CreateTopics, 4, 4),
    (Api::InitProducerId, 0, 0),
    (Api::DescribeConfigs, 0, 0),
    (Api::SaslAuthenticate, 0, 0),
];

pub(super) type TopicSettings = BTreeMap<String, String>;

/// How the broker treats a request instead of serving it.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(not(feature = "kafka-full"), expect(dead_code, reason = "only logins are ignored"))]
pub(super) enum Mishap {
    Refuse(Code),
    Disconnect,
    Ignore,
}

/// The state and behavior of the broker.
#[derive(Default)]
pub(super) struct Script {
    pub(super) topics: BTreeMap<String, TopicSettings>,
    /// A topic with this setting is refused with this code.
    pub(super) forbidden_setting: Option<(&'static str, Code)>,
    /// Every new topic gets these settings instead of the requested ones.
    pub(super) imposed_settings: Option<TopicSettings>,
    /// What happens to the next requests of a type, and to how many of them.
    pub(super) mishap: Option<(Api, Mishap, u32)>,
    /// Every partition has two more replicas, on brokers that are down, and so refuses messages.
    pub(super) lacks_replicas: bool,
    /// How many further brokers the metadata lists, all at the same address.
    pub(super) other_brokers: i32,
    /// Whether a policy refuses any replication factor but the default.
    pub(super) fixes_replication: bool,
    /// The replication factor of the last topic that was created.
    pub(super) replication: Option<i16>,
}

/// A connection, with or without TLS.
pub(super) trait Connection: Read + Write + Send {}

impl<T: Read + Write + Send> Connection for T {}

/// A running broker. It stops accepting connections when it is dropped.
pub(super) struct ScriptedBroker {
    pub(super) script: Arc<Mutex<Script>>,
    pub(super) port: u16,
}

impl ScriptedBroker {
    pub(super) fn start(script: Script) -> Self {
        Self::start_with(script, |socket| Box::new(socket))
    }

    pub(super) fn start_with(
        script: Script,
        wrap: impl Fn(TcpStream) -> Box<dyn Connection> + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (port, script) = (listener.local_addr().unwrap().port(), Arc::new(Mutex::new(script)));
        let alive = Arc::downgrade(&script);
        let accept = move || {
            for socket in listener.incoming() {
                let Some(script) = alive.upgrade() else { return };
                let connection = wrap(socket.unwrap());
                std::thread::Builder::new().spawn(move || serve(connection, &script, port)).unwrap();
            }
        };
        std::thread::Builder::new().spawn(accept).unwrap();
        Self { script, port }
    }

    /// The settings of a sink for the topic `orders`.
    pub(super) fn config(&self) -> KafkaConfig {
        let mut config = KafkaConfig::new(format!("127.0.0.1:{}", self.port), "orders");
        config.librdkafka.insert("reconnect.backoff.max.ms".into(), "200".into());
        config
    }
}

impl Drop for ScriptedBroker {
    fn drop(&mut self) {
        // The accepting thread ends at a connection that finds the script gone.
        self.script = Arc::default();
        drop(TcpStream::connect(("127.0.0.1", self.port)));
    }
}

/// Runs a new sink until it has connected and queued its first message.
pub(super) async fn connect(config: KafkaConfig) -> Result<(), SinkError> {
    let world = World::new();
    world.log.put("key", 1);
    let batch = world.log.feed(world.beginning()).next().await.unwrap();
    let mut sink = KafkaSink::new(config).unwrap();
    let result = match sink.resume(&world.context(world.beginning())).await {
        Ok(_) => sink.write(batch).await,
        Err(error) => Err(error),
    };
    sink.close().await.unwrap();
    result
}

/// Shortens the timeout of a sink that is expected to wait in vain.
pub(super) fn impatient(config: KafkaConfig) -> KafkaConfig {
    KafkaConfig { connect_timeout: Duration::from_secs(3).into(), ..config }
}

fn serve(mut connection: Box<dyn Connection>, script: &Mutex<Script>, port: u16) -> io::Result<()> {
    loop {
        let mut length = [0; 4];
        connection.read_exact(&mut length)?;
        let mut request = vec![0; u32::from_be_bytes(length).min(1 << 20) as usize];
        connection.read_exact(&mut request)?;
        let mut request = Bytes::from(request);
        let (key, _version, id) = (request.get_i16(), request.get_i16(), request.get_i32());
        let Some(&(api, ..)) = VERSIONS.iter().find(|(api, ..)| *api as i16 == key) else { return Ok(()) };
        let _client = get_text(&mut request);
        let mut script = script.lock();
        let code = match script.next_mishap(api) {
            Some(Mishap::Disconnect) => return Ok(()),
            Some(Mishap::Ignore) => continue,
            None if api == Api::Produce && !script.lacks_replicas => continue,
            Some(Mishap::Refuse(code)) => code as i16,
            None => OK,
        };
        let mut response = id.to_be_bytes().to_vec();
        match api {
            Api::Metadata => script.metadata(request, port, &mut response),
            Api::CreateTopics => script.create_topics(request, code, &mut response),
            Api::DescribeConfigs => script.describe_topic(request, code, &mut response),
            Api::ListOffsets => list_offsets(request, &mut response),
            Api::Produce => refuse_messages(request, &mut response),
            _ => fixed_response(api, code, &mut response),
        }
        drop(script);
        connection.write_all(&[&(response.len() as u32).to_be_bytes()[..], &response].concat())?;
        connection.flush()?;
    }
}

impl Script {
    fn next_mishap(&mut self, api: Api) -> Option<Mishap> {
        let (_, mishap, left) =
            self.mishap.as_mut().filter(|(target, _, left)| *target == api && *left > 0)?;
        *left -= 1;
        Some(*mishap)
    }

    fn metadata(&self, mut request: Bytes, port: u16, response: &mut Vec<u8>) {
        response.put_i32(1 + self.other_brokers);
        for id in 0..=self.other_brokers {
            response.put_i32(1 + id);
            put_text(response, "127.0.0.1");
            response.put_i32(port.into());
            put_text(response, "rack");
        }
        put_text(response, "cluster");
        let count = request.get_i32().max(0);
        put_numbers(response, &[1, count]); // The controller, and the number of topics.
        for _ in 0..count {
            let name = get_text(&mut request);
            let exists = self.topics.contains_key(&name);
            response.put_i16(if exists { OK } else { Code::RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART as i16 });
            put_text(response, &name);
            response.put_u8(0); // Not internal.
            response.put_i32(exists.into());
            if exists {
                response.put_i16(OK);
                put_numbers(response, &[0, 1]); // Partition 0 and its leader.
                put_numbers(response, if self.lacks_replicas { &[3, 1, 2, 3] } else { &[1, 1] });
                put_numbers(response, &[1, 1]); // One replica is in sync.
            }
        }
    }

    fn create_topics(&mut self, mut request: Bytes, code: i16, response: &mut Vec<u8>) {
        let (count, mut partitions, mut topics) = (request.get_i32(), 0, Vec::new());
        for _ in 0..count {
            let name = get_text(&mut request);
            partitions += Some(request.get_i32()).filter(|count| *count > 0).unwrap_or(DEFAULT_PARTITIONS);
            let replication = request.get_i16();
            request.advance(4); // Assignments.
            let settings: TopicSettings =
                (0..request.get_i32()).map(|_| (get_text(&mut request), get_text(&mut request))).collect();
            topics.push((name, replication, settings));
        }
        let code =
            if partitions > MOST_PARTITIONS { Code::RD_KAFKA_RESP_ERR_POLICY_VIOLATION as i16 } else { code };
        put_numbers(response, &[0, count]); // No throttling.
        for (name, replication, settings) in topics {
            let is_refused = self.fixes_replication && replication != -1;
            let code = if is_refused { Code::RD_KAFKA_RESP_ERR_POLICY_VIOLATION as i16 } else { code };
            let forbidden = self.forbidden_setting.filter(|(setting, _)| settings.contains_key(*setting));
            let code = forbidden.map_or(code, |(_, code)| code as i16);
            put_text(response, &name);
            response.put_i16(code);
            put_text(response, "");
            if code == OK {
                self.replication = Some(replication);
                self.topics.insert(name, self.imposed_settings.clone().unwrap_or(settings));
            }
        }
    }

    fn describe_topic(&self, mut request: Bytes, code: i16, response: &mut Vec<u8>) {
        assert_eq!(request.get_i32(), 1);
        let (resource_type, name) = (request.get_u8(), get_text(&mut request));
        let settings = self.topics.get(&name).filter(|_| code == OK).cloned().unwrap_or_default();
        put_numbers(response, &[0, 1]); // No throttling, and one resource.
        response.put_i16(code);
        put_text(response, "");
        response.put_u8(resource_type);
        put_text(response, &name);
        response.put_u32(settings.len() as u32);
        for (key, value) in &settings {
            put_text(response, key);
            put_text(response, value);
            response.put_bytes(0, 3); // Not read-only, not the default, not sensitive.
        }
    }
}

fn list_offsets(mut request: Bytes, response: &mut Vec<u8>) {
    request.advance(4 + 1 + 4); // The replica, the isolation level and the number of topics.
    put_numbers(response, &[0, 1]); // No throttling, and one topic.
    put_text(response, &get_text(&mut request));
    put_numbers(response, &[1, 0]); // One partition, and its number.
    response.put_i16(OK);
    response.put_bytes(0, 8 + 8); // The timestamp and the offset.
}

fn refuse_messages(mut request: Bytes, response: &mut Vec<u8>) {
    let _transaction = get_text(&mut request);
    request.advance(2 + 4 + 4); // The acknowledgements, the timeout and the number of topics.
    response.put_i32(1); // One topic.
    put_text(response, &get_text(&mut request));
    put_numbers(response, &[1, 0]); // One partition, and its number.
    response.put_i16(Code::RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS as i16);
    response.put_bytes(0xff, 8 + 8); // No offset, and no timestamp.
    response.put_i32(0); // No throttling.
}

/// Writes a response that does not depend on the request.
fn fixed_response(api: Api, code: i16, response: &mut Vec<u8>) {
    match api {
        Api::ApiVersion => {
            response.put_i16(code);
            response.put_u8(VERSIONS.len() as u8 + 1);
            for (api, lowest, highest) in VERSIONS {
                [api as i16, lowest, highest].into_iter().for_each(|number| response.put_i16(number));
                response.put_u8(0); // No tags.
            }
            response.put_bytes(0, 4 + 1); // No throttling, and no tags.
        }
        Api::SaslHandshake => {
            response.put_i16(code);
            response.put_i32(1);
            put_text(response, "PLAIN");
        }
        Api::SaslAuthenticate => {
            response.put_i16(code);
            put_text(response, "wrong password");
            response.put_i32(0); // No challenge.
        }
        // The behavior of a single broker that cannot create its transaction log.
        Api::FindCoordinator => {
            response.put_i32(0);
            response.put_i16(Code::RD_KAFKA_RESP_ERR_COORDINATOR_NOT_AVAILABLE as i16);
            response.put_bytes(0, 2 + 4 + 2 + 4); // No message, node, host or port.
        }
        Api::InitProducerId => {
            response.put_i32(0);
            response.put_i16(code);
            response.put_bytes(0, 8 + 2); // The producer ID and its epoch.
        }
        other => panic!("unexpected request: {other:?}"),
    }
}

fn get_text(request: &mut Bytes) -> String {
    let length = usize::try_from(request.get_i16()).unwrap_or(0);
    String::from_utf8(request.split_to(length).to_vec()).unwrap()
}

fn put_text(response: &mut Vec<u8>, text: &str) {
    response.put_u16(text.len() as u16);
    response.put_slice(text.as_bytes());
}

fn put_numbers(response: &mut Vec<u8>, numbers: &[i32]) {
    numbers.iter().for_each(|number| response.put_i32(*number));
}
