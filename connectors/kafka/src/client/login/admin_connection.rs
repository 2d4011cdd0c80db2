//! [`AdminConnection`]: sends the two admin requests that Tidewire needs, logged in with a token.
//!
//! The admin client of the `rdkafka` crate never polls the queue on which librdkafka asks for a token, and only unsafe
//! code could hand it one. So this file speaks Kafka's protocol itself. It uses the newest request versions that have no
//! tagged fields, which Kafka supports from version 2.4. All calls block.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use rdkafka::admin::{NewTopic, TopicReplication, TopicResult};
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::types::RDKafkaRespErr;
use tidewire_connectors_base::dial;
use tidewire_connectors_base::tls::{TlsClient, explain_failure};
use tidewire_core::error::{SinkError, SinkErrorKind};

use super::token::Token;
use super::token_refused;
use crate::config::oauth::{KafkaOAuth, MECHANISM};
use crate::config::{KafkaConfig, SecurityProtocol};

// The key and version of each request.
const METADATA: (i16, i16) = (3, 4);
const SASL_HANDSHAKE: (i16, i16) = (17, 1);
const CREATE_TOPICS: (i16, i16) = (19, 4);
const DESCRIBE_CONFIGS: (i16, i16) = (32, 2);
const SASL_AUTHENTICATE: (i16, i16) = (36, 1);

const TOPIC_RESOURCE: i8 = 2;
const DEFAULT_PORT: u16 = 9092;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const IO_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the brokers may take to create a topic. It is below [`IO_TIMEOUT`].
const CREATION_MS: i32 = 8_000;
/// The pauses before a refused login is repeated, in case it only came too fast.
const LOGIN_PAUSES_MS: [u64; 4] = [250, 500, 1_000, 2_000];
const MAX_RESPONSE_BYTES: usize = 4 << 20;

type Address = (String, u16);

trait Stream: Read + Write + Send {}

impl<S: Read + Write + Send> Stream for S {}

/// A logged-in connection to the broker that accepts admin requests.
pub(crate) struct AdminConnection(Box<dyn Stream>);

impl AdminConnection {
    /// Connects to the first of the configured brokers that responds, and from there to the controller.
    pub(crate) fn open(config: &KafkaConfig, oauth: &KafkaOAuth) -> Result<Self, SinkError> {
        let (tls, token) = (tls_client(config)?, Token::for_new_client(oauth)?);
        let mut failures = Vec::new();
        for broker in config.brokers.split(',').map(str::trim) {
            let address = parse_address(broker);
            let connection = Self::log_in(&address, tls.as_ref(), &token).and_then(|mut connection| {
                match connection.controller()? {
                    Some(controller) if controller != address => {
                        Self::log_in(&controller, tls.as_ref(), &token)
                    }
                    _ => Ok(connection),
                }
            });
            match connection {
                Ok(connection) => return Ok(connection),
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                    return Err(token_refused(&error.to_string()));
                }
                Err(error) => {
                    let cause =
                        explain_failure(&error, "security.ca_file").unwrap_or_else(|| error.to_string());
                    failures.push(format!("{broker}: {cause}"));
                }
            }
        }
        let message = format!("cannot connect for an admin request ({}); retrying", failures.join("; "));
        Err(SinkError::new(SinkErrorKind::Destination, message))
    }

    /// Whether the broker still responds. It closes connections that are idle, or whose token has expired.
    pub(crate) fn is_alive(&mut self) -> bool {
        self.controller().is_ok()
    }

    /// Creates topics with one request, and returns the outcome for each.
    pub(crate) fn create_topics(&mut self, topics: &[NewTopic<'_>]) -> io::Result<Vec<TopicResult>> {
        let mut request = Vec::new();
        request.put_i32(i32::try_from(topics.len()).unwrap_or(i32::MAX));
        for topic in topics {
            put_string(&mut request, topic.name);
            request.put_i32(topic.num_partitions);
            request.put_i16(match topic.replication {
                TopicReplication::Fixed(count) => i16::try_from(count).unwrap_or(i16::MAX),
                TopicReplication::Variable(_) => -1,
            });
            request.put_i32(0); // no replica assignments
            request.put_i32(i32::try_from(topic.config.len()).unwrap_or(i32::MAX));
            for (key, value) in &topic.config {
                put_string(&mut request, key);
                put_string(&mut request, value);
            }
        }
        request.put_i32(CREATION_MS);
        request.put_u8(0); // not a dry run
        let mut response = self.call(CREATE_TOPICS, &request)?;
        response.try_get_i32()?; // the throttle time
        let outcomes = (0..response.try_get_i32()?).map(|_| {
            let (topic, code, reason) =
                (get_string(&mut response)?, response.try_get_i16()?, get_string(&mut response)?);
            if code == 0 {
                return Ok(Ok(topic));
            }
            tracing::debug!(topic, reason, "the topic was not created");
            Ok(Err((topic, RDKafkaRespErr::try_from(i32::from(code)).map_or(Code::Unknown, Code::from))))
        });
        outcomes.collect()
    }

    /// Returns the settings of a topic. There are none if the brokers do not reveal them.
    pub(crate) fn topic_settings(&mut self, topic: &str) -> io::Result<BTreeMap<String, String>> {
        let mut request = Vec::new();
        request.put_i32(1);
        request.put_i8(TOPIC_RESOURCE);
        put_string(&mut request, topic);
        request.put_i32(-1); // all settings
        request.put_u8(0); // without synonyms
        let mut response = self.call(DESCRIBE_CONFIGS, &request)?;
        response.try_get_i64()?; // the throttle time and the number of resources
        response.try_get_i16()?; // the error code and message
        get_string(&mut response)?;
        response.try_get_i8()?; // the resource
        get_string(&mut response)?;
        let mut settings = BTreeMap::new();
        for _ in 0..response.try_get_i32()? {
            let (name, is_null) = (get_string(&mut response)?, response.starts_with(&[0xff, 0xff]));
            settings.extend((!is_null).then_some((name, get_string(&mut response)?)));
            take(&mut response, 3)?; // flags and the origin of the value
            for _ in 0..response.try_get_i32()? {
                // A synonym: name, value and origin.
                get_string(&mut response)?;
                get_string(&mut response)?;
                response.try_get_i8()?;
            }
        }
        Ok(settings)
    }

    /// A refused login is an error of the kind `PermissionDenied`.
    fn log_in(address: &(String, u16), tls: Option<&TlsClient>, token: &Token) -> io::Result<Self> {
        for pause in LOGIN_PAUSES_MS.map(Duration::from_millis) {
            match Self::log_in_once(address, tls, token) {
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                    std::thread::park_timeout(pause)
                }
                result => return result,
            }
        }
        Self::log_in_once(address, tls, token)
    }

    fn log_in_once((host, port): &(String, u16), tls: Option<&TlsClient>, token: &Token) -> io::Result<Self> {
        let tcp = dial::connect_blocking(host, *port, CONNECT_TIMEOUT)?;
        tcp.set_read_timeout(Some(IO_TIMEOUT))?;
        tcp.set_write_timeout(Some(IO_TIMEOUT))?;
        let mut connection = match tls {
            Some(tls) => Self(Box::new(tls.connect_blocking(host, tcp)?)),
            None => Self(Box::new(tcp)),
        };
        let refused = |reason: String| io::Error::new(io::ErrorKind::PermissionDenied, reason);
        let mut request = Vec::new();
        put_string(&mut request, MECHANISM);
        if connection.call(SASL_HANDSHAKE, &request)?.try_get_i16()? != 0 {
            return Err(refused(format!("the listener does not offer {MECHANISM}")));
        }
        // RFC 7628: the server accepts with an empty message, and otherwise describes the failure in JSON.
        let message = format!("n,,\x01auth=Bearer {}\x01\x01", token.value);
        let mut response = connection.call(SASL_AUTHENTICATE, &with_length(message.as_bytes())?)?;
        let (code, reason) = (response.try_get_i16()?, get_string(&mut response)?);
        let length = usize::try_from(response.try_get_i32()?).unwrap_or(0);
        let challenge = take(&mut response, length)?;
        if code != 0 || !challenge.is_empty() {
            return Err(refused(format!("{reason}{}", String::from_utf8_lossy(&challenge))));
        }
        Ok(connection)
    }

    /// Returns the number of running brokers.
    pub(crate) fn count_brokers(&mut self) -> io::Result<usize> {
        Ok(self.brokers()?.0.len())
    }

    fn controller(&mut self) -> io::Result<Option<Address>> {
        let (mut brokers, controller) = self.brokers()?;
        Ok(brokers.remove(&controller))
    }

    /// Returns the running brokers by their IDs, and the ID of the controller.
    fn brokers(&mut self) -> io::Result<(BTreeMap<i32, Address>, i32)> {
        // No topics, and none is created.
        let mut response = self.call(METADATA, &[0; 5])?;
        response.try_get_i32()?; // the throttle time
        let mut brokers = BTreeMap::new();
        for _ in 0..response.try_get_i32()? {
            let (id, host, port) =
                (response.try_get_i32()?, get_string(&mut response)?, response.try_get_i32()?);
            get_string(&mut response)?; // the rack
            brokers.insert(id, (host, u16::try_from(port).map_err(io::Error::other)?));
        }
        get_string(&mut response)?; // the cluster ID
        Ok((brokers, response.try_get_i32()?))
    }

    /// Sends a request, and returns the body of its response.
    fn call(&mut self, (key, version): (i16, i16), body: &[u8]) -> io::Result<Bytes> {
        let mut request = Vec::new();
        request.put_i16(key);
        request.put_i16(version);
        request.put_i32(0); // the correlation ID, which is not needed with one request at a time
        put_string(&mut request, "tidewire");
        request.put_slice(body);
        self.0.write_all(&with_length(&request)?)?;
        self.0.flush()?;
        let mut length = [0; 4];
        self.0.read_exact(&mut length)?;
        let length = u32::from_be_bytes(length) as usize;
        if length > MAX_RESPONSE_BYTES {
            return Err(io::Error::other("the response is not Kafka's; check security.protocol"));
        }
        let mut response = vec![0; length];
        self.0.read_exact(&mut response)?;
        let mut response = Bytes::from(response);
        response.try_get_i32()?;
        Ok(response)
    }
}

fn tls_client(config: &KafkaConfig) -> Result<Option<TlsClient>, SinkError> {
    let security = config.security.as_ref().filter(|security| security.protocol == SecurityProtocol::SaslSsl);
    let Some(security) = security else { return Ok(None) };
    let pair = security.certificate_file.as_deref().zip(security.key_file.as_deref());
    let client = TlsClient::with_certificate(security.ca_file.as_deref(), pair).map_err(|error| {
        let message = format!(
            "cannot set up TLS for an admin request: {error}; fix the file, or create the topic yourself"
        );
        SinkError::new(SinkErrorKind::Config, message)
    })?;
    Ok(Some(client))
}

/// Parses a broker address as librdkafka does: `[PROTOCOL://]HOST[:PORT]`.
fn parse_address(broker: &str) -> (String, u16) {
    let broker = broker.split_once("://").map_or(broker, |(_, address)| address);
    let with_port = broker.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let (host, port) = with_port.unwrap_or((broker, DEFAULT_PORT));
    (host.trim_matches(['[', ']']).to_owned(), port)
}

fn with_length(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let length = i32::try_from(bytes.len()).map_err(io::Error::other)?;
    Ok([&length.to_be_bytes()[..], bytes].concat())
}

/// A string that is too long for the protocol makes the request invalid, and the broker closes the connection.
fn put_string(into: &mut Vec<u8>, text: &str) {
    into.put_i16(i16::try_from(text.len()).unwrap_or(i16::MIN));
    into.put_slice(text.as_bytes());
}

/// Reads a string. Null is returned as an empty string.
fn get_string(from: &mut Bytes) -> io::Result<String> {
    let length = usize::try_from(from.try_get_i16()?).unwrap_or(0);
    Ok(String::from_utf8_lossy(&take(from, length)?).into_owned())
}

fn take(from: &mut Bytes, length: usize) -> io::Result<Bytes> {
    if from.len() < length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(from.split_to(length))
}
