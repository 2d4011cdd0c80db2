//! The Kafka source on real servers: through kills, in a loop with a sink, and with a tree that is full.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use serde_json::Value;
use tidewire_core::random::Random;

use super::super::server::Server;
use super::super::{TREE, eventually, now, pause, random, sized};
use super::PARTITIONS;
use super::broker::Broker;
use super::topic::{Topic, create};

const TIMEOUT: Duration = Duration::from_secs(120);

/// The values of each key, in order. `None` is a tombstone.
type Histories = BTreeMap<String, Vec<Option<String>>>;

/// A new topic with an idempotent producer.
struct InputTopic {
    name: String,
    producer: BaseProducer,
}

impl InputTopic {
    fn create(broker: &Broker, name: &str) -> Self {
        let name = format!("{name}-{}", std::process::id());
        create(&broker.address, &name, PARTITIONS);
        let mut client = ClientConfig::new();
        client.set("bootstrap.servers", &broker.address).set("enable.idempotence", "true");
        client.set("queue.buffering.max.messages", "1000000").set("reconnect.backoff.max.ms", "500");
        Self { name, producer: client.create().expect("a producer") }
    }

    fn send(&self, key: &str, value: Option<&str>) {
        let record = BaseRecord { payload: value, ..BaseRecord::to(&self.name).key(key) };
        self.producer.send(record).map_err(|(error, _)| error).expect("queued");
        self.producer.poll(Duration::ZERO);
    }

    fn flush(&self) {
        self.producer.flush(TIMEOUT).expect("delivered");
    }

    /// Sends sets and tombstones until the sender of `stop` is dropped. Half of them go to only ten keys.
    fn send_until(&self, stop: &Receiver<()>, random: &Random) -> Histories {
        let (mut sent, mut number) = (Histories::new(), 0);
        while stop.recv_timeout(Duration::from_millis(10)) == Err(RecvTimeoutError::Timeout) {
            for _ in 0..20 {
                number += 1;
                let key = format!("key-{}", random.below(if number % 2 == 0 { 10 } else { 5_000 }));
                let value = (random.below(10) > 0).then(|| number.to_string());
                self.send(&key, value.as_deref());
                sent.entry(key).or_default().push(value);
            }
        }
        self.flush();
        sent
    }
}

fn section(list: &str, broker: &Broker, topic: &str) -> String {
    format!(
        "[[{list}]]\nname = 'kafka'\ntree = '{TREE}'\ntype = 'kafka'\nbrokers = '{}'\ntopic = '{topic}'\n",
        broker.address
    )
}

fn exactly_once_sink(broker: &Broker, topic: &str) -> String {
    section("sinks", broker, topic)
        + &format!(
            "partitions = {PARTITIONS}\ndelivery = 'exactly_once'\nprogress_topic = '{topic}.progress'\n"
        )
}

/// Waits until the status of the server's source meets a condition.
fn await_source(server: &Server, what: &str, is_met: impl Fn(&Value) -> bool) {
    eventually(what, TIMEOUT.as_secs(), || {
        let status = server.api().json("/v1/status")?;
        let source = &status["sources"][0];
        assert_ne!(source["state"], "halted", "{source}");
        is_met(source).then_some(())
    });
}

/// Reads `count` committed messages, and any that follow within a second.
fn read_histories(broker: &Broker, topic: &str, count: usize) -> Histories {
    let topic = Topic::open(&broker.address, topic, PARTITIONS);
    let (mut histories, mut read, mut last_arrival) = (Histories::new(), 0, now());
    while read < count || last_arrival.elapsed() < Duration::from_secs(1) {
        assert!(last_arrival.elapsed() < TIMEOUT, "only {read} of {count} messages have arrived");
        if let Some(message) = topic.next() {
            histories.entry(message.key).or_default().push(message.value);
            (read, last_arrival) = (read + 1, now());
        }
    }
    histories
}

/// One site reads a topic and replicates to another, which delivers to a second topic.
#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_each_message_passes_from_topic_to_topic_once() {
    let kills = sized(5, 100);
    // Only the long run kills the broker, so only that one needs its own.
    let broker = &if kills > 5 { Broker::start() } else { Broker::given() };
    let input = InputTopic::create(broker, "chain");
    let output = format!("{}-output", input.name);
    create(&broker.address, &output, PARTITIONS);
    let (mut reader, mut writer) = (Server::new("reader"), Server::new("writer"));
    reader.configure(&[("writer", writer.replication_port())], &section("sources", broker, &input.name));
    writer.configure(&[("reader", reader.replication_port())], &exactly_once_sink(broker, &output));
    reader.start();
    writer.start();

    let moments = random("kills");
    let sent = std::thread::scope(|scope| {
        let ((stop, stopped), input) = (sync_channel(0), &input);
        let sending = scope.spawn(move || input.send_until(&stopped, &random("messages")));
        for kill in 1..=kills {
            // Most kills interrupt a source that is storing messages. The others may find it connecting.
            if kill % 4 != 0 {
                await_source(&reader, "the source stores messages", |source| {
                    source["applied"].as_u64() > Some(0)
                });
            }
            pause(moments.below(1_500));
            if kill % 10 == 6 {
                broker.kill();
                broker.restart();
            } else {
                let server = if kill % 5 == 2 || kill % 10 == 9 { &mut writer } else { &mut reader };
                server.kill();
                server.start();
            }
        }
        drop(stop);
        sending.join().expect("all messages are sent")
    });

    let count = sent.values().map(Vec::len).sum();
    await_source(&reader, "the source stores every message", |source| {
        let position = source["position"].as_str().unwrap_or_default();
        let offsets = position.split(' ').filter_map(|pair| pair.split_once(':')?.1.parse::<usize>().ok());
        offsets.sum::<usize>() == count
    });
    let received = read_histories(broker, &output, count);
    for (key, values) in &sent {
        assert_eq!(received.get(key), Some(values), "{key}");
    }
    assert_eq!(received.len(), sent.len());
    println!("{count} messages arrived once through {kills} kills");
}

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_a_source_and_a_sink_share_a_topic_without_a_loop() {
    let (broker, mut server) = (Broker::given(), Server::new("a"));
    let topic = InputTopic::create(&broker, "shared");
    server.configure(
        &[],
        &(section("sources", &broker, &topic.name) + &exactly_once_sink(&broker, &topic.name)),
    );
    server.start();
    topic.send("from-kafka", Some("1"));
    topic.flush();
    eventually("the write is acknowledged", 60, || server.api().wrote("from-client", "2").then_some(()));
    await_source(&server, "both messages of the sink are skipped", |source| source["skipped"] == 2);
    assert_eq!(server.api().all_changes().len(), 2);
}

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_a_source_waits_in_bounded_memory_while_its_tree_is_full() {
    const MESSAGES: u64 = 3_000;
    const LIMIT_MIB: u64 = 128;
    let (broker, mut server) = (Broker::given(), Server::new("a"));
    let (topic, value) = (InputTopic::create(&broker, "full"), "v".repeat(100 << 10));
    for number in 0..MESSAGES {
        topic.send(&number.to_string(), Some(&value));
    }
    topic.flush();
    let source = section("sources", &broker, &topic.name) + "queue_bytes = '4MiB'\n";
    server.configure(&[], &format!("max_memory_bytes = '{LIMIT_MIB}MiB'\n{source}"));
    server.start();
    await_source(&server, "the source waits", |source| source["state"] == "waiting");
    // By this time, a source that kept reading would hold the whole topic of 300 MiB.
    pause(6_000);
    let resident_mib = server.resident_kib() >> 10;
    assert!(resident_mib < 2 * LIMIT_MIB, "{resident_mib} MiB");

    server.configure(&[], &source);
    server.hang_up();
    await_source(&server, "each message is stored once", |source| {
        source["applied"] == MESSAGES && source["lag_entries"] == 0
    });
}

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_a_circle_whose_sources_and_sinks_run_on_different_sites_halts_a_source() {
    let broker = Broker::given();
    let [there, back] = ["circle-there", "circle-back"].map(|name| InputTopic::create(&broker, name));
    let mut sites = [Server::new("reading"), Server::new("writing")];
    for (at, (list, first, second)) in
        [("sources", &back, &there), ("sinks", &there, &back)].into_iter().enumerate()
    {
        let second = section(list, &broker, &second.name).replace(&format!("'{TREE}'"), "'second'");
        let sections = section(list, &broker, &first.name) + &second + "[[trees]]\nname = 'second'\n";
        sites[at].configure(&[(sites[1 - at].id(), sites[1 - at].replication_port())], &sections);
    }
    sites.iter_mut().for_each(Server::start);
    back.send("circling", Some("value"));
    back.flush();
    let halted = eventually("a source halts", TIMEOUT.as_secs(), || {
        let status = sites[0].api().json("/v1/status")?;
        status["sources"].as_array()?.iter().find(|source| source["state"] == "halted").cloned()
    });
    assert!(halted["reason"].as_str().is_some_and(|reason| reason.contains("loop")), "{halted}");
}
