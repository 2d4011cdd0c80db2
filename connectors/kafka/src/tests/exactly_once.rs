//! Tests transactional delivery. These tests need a real Kafka, which `scripts/test services` starts.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::error::SinkErrorKind;
use tidewire_core::feed::{Cursor, FeedSource};
use tidewire_core::id::{Epoch, Lsn, SinkInstance};
use tidewire_core::record::Mutation;
use tidewire_core::sink::{
    DeliveredChange, ExactlyOnceRig, Sink, SinkContext, SinkRig, StatefulSink, conformance, exactly_once,
};
use tidewire_core::tree::{ChangeView, LogView};
use tidewire_core::units::HumanDuration;

use super::reader::{Read, read_committed};
use super::real_brokers::Brokers;
use super::world::World;
use crate::{KafkaConfig, KafkaDelivery, KafkaSink};

const PARTITIONS: u32 = 4;

/// What outlives a process: the stored position and what belongs to it.
struct Stored {
    checkpoint: Cursor,
    state: Option<Bytes>,
    epoch: u64,
}

struct Rig {
    world: World,
    brokers: Brokers,
    stored: Stored,
}

impl Rig {
    fn new(topic: &str) -> Self {
        let world = World::new();
        let stored = Stored { checkpoint: world.beginning(), state: None, epoch: 0 };
        Self { brokers: Brokers::given(topic), world, stored }
    }

    fn config(&self) -> KafkaConfig {
        KafkaConfig {
            delivery: KafkaDelivery::ExactlyOnce,
            partitions: Some(PARTITIONS),
            progress_topic: Some(self.progress_topic()),
            connect_timeout: HumanDuration::from(Duration::from_secs(10)),
            ..self.brokers.config()
        }
    }

    fn progress_topic(&self) -> String {
        format!("{}-progress", self.brokers.topic)
    }

    fn context(&self) -> SinkContext {
        SinkContext {
            instance: SinkInstance::new(9),
            epoch: Epoch::new(self.stored.epoch),
            state: self.stored.state.clone(),
            ..self.world.context(self.stored.checkpoint)
        }
    }

    /// A process begins: it takes a new lease. Answers where it goes on.
    async fn begin(&mut self, sink: &mut KafkaSink) -> Cursor {
        self.stored.epoch += 1;
        self.resume(sink).await
    }

    async fn resume(&self, sink: &mut KafkaSink) -> Cursor {
        sink.resume(&self.context()).await.unwrap().unwrap_or(self.stored.checkpoint)
    }

    fn store(&mut self, sink: &KafkaSink, durable: Cursor) {
        (self.stored.checkpoint, self.stored.state) = (durable, Some(sink.state()));
    }

    fn put(&self, from: u64, to: u64) {
        for at in from..to {
            self.world.log.push(&[Mutation::set(format!("key-{}", at % 50), at.to_string())]);
        }
    }

    /// Hands everything over from a position on, and has it committed.
    async fn finish(&mut self, sink: &mut KafkaSink, from: Cursor) {
        let mut feed = self.world.log.feed(from);
        while feed.cursor() != self.world.log.end() {
            sink.write(feed.next().await.unwrap()).await.unwrap();
        }
        let durable = sink.sync().await.unwrap();
        assert_eq!(durable, self.world.log.end());
        self.store(sink, durable);
    }

    fn read(&self) -> Vec<Read> {
        read_committed(&self.brokers.address, &self.brokers.topic, PARTITIONS as i32)
    }

    /// The last committed record of the progress topic.
    fn record(&self) -> serde_json::Value {
        let records = read_committed(&self.brokers.address, &self.progress_topic(), 1);
        serde_json::from_slice(records.last().unwrap().value.as_deref().unwrap()).unwrap()
    }

    /// Each number once, and those of a key in their order.
    fn demand(&self, count: u64) {
        let mut of_key: BTreeMap<String, Vec<u64>> = BTreeMap::new();
        for message in self.read() {
            let number = String::from_utf8(message.value.clone().unwrap()).unwrap();
            of_key.entry(message.key.unwrap()).or_default().push(number.parse().unwrap());
        }
        for (key, numbers) in &of_key {
            assert!(numbers.is_sorted_by(|a, b| a < b), "{key}: {numbers:?}");
        }
        assert_eq!(of_key.values().map(Vec::len).sum::<usize>() as u64, count);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_position_that_is_lost_or_belongs_to_others_is_refused() {
    let mut rig = Rig::new("lost");
    rig.put(0, 100);
    let mut sink = KafkaSink::new(rig.config()).unwrap();
    let from = rig.begin(&mut sink).await;
    rig.finish(&mut sink, from).await;
    sink.close().await.unwrap();
    let foreign = SinkContext { sink: "other".to_owned(), state: None, ..rig.context() };
    let said = sink.resume(&foreign).await.unwrap_err();
    assert!(said.kind() == SinkErrorKind::Config && !said.is_destination_changed(), "{said}");
    assert!(said.to_string().contains("sink to-kafka of tree orders on cluster eu-west"), "{said}");
    sink.close().await.unwrap();
    // The tree was restored from an older copy.
    let other = World::new();
    let log = std::sync::Arc::new(other.log.clone());
    let restored = SinkContext { log: log.clone(), changes: log, ..rig.context() };
    let said = sink.resume(&restored).await.unwrap_err();
    assert!(
        said.kind() == SinkErrorKind::Config && said.to_string().contains("changes that this tree lost"),
        "{said}"
    );
    sink.close().await.unwrap();
    // The same, and by now it is longer than it was.
    for at in 0..200 {
        other.log.push(&[Mutation::set("another", at.to_string())]);
    }
    let said = sink.resume(&restored).await.unwrap_err();
    assert!(said.to_string().contains("changes that this tree lost"), "{said}");
    sink.close().await.unwrap();
    rig.brokers.delete(&rig.progress_topic()).await;
    let said = sink.resume(&rig.context()).await.unwrap_err();
    assert!(said.is_destination_changed() && said.to_string().contains("progress"), "{said}");
    sink.close().await.unwrap();
    // A new beginning needs no position.
    let anew = SinkContext { instance: SinkInstance::new(10), state: None, ..rig.context() };
    assert_eq!(sink.resume(&anew).await.unwrap(), None);
    sink.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_sink_changes_its_delivery_and_back_and_repeats_nothing() {
    let mut rig = Rig::new("change");
    let at_least_once = KafkaConfig { delivery: KafkaDelivery::AtLeastOnce, ..rig.config() };
    let plain = KafkaConfig { progress_topic: None, ..at_least_once.clone() };
    for (round, config) in (0..).zip([plain, rig.config(), at_least_once, rig.config()]) {
        rig.put(round * 100, round * 100 + 100);
        let mut sink = KafkaSink::new(config).unwrap();
        let from = rig.begin(&mut sink).await;
        rig.finish(&mut sink, from).await;
        sink.close().await.unwrap();
        if round > 0 {
            assert_eq!(rig.record()["position"], rig.world.log.end().to_string(), "{round}");
        }
    }
    // Killed before the last position was stored: the topic has it.
    let before = rig.stored.checkpoint;
    rig.put(400, 500);
    let mut sink = KafkaSink::new(rig.config()).unwrap();
    let from = rig.begin(&mut sink).await;
    let state = rig.stored.state.clone();
    rig.finish(&mut sink, from).await;
    sink.close().await.unwrap();
    (rig.stored.checkpoint, rig.stored.state) = (before, state);
    let back = KafkaConfig { delivery: KafkaDelivery::AtLeastOnce, ..rig.config() };
    let mut sink = KafkaSink::new(back).unwrap();
    let from = rig.begin(&mut sink).await;
    rig.finish(&mut sink, from).await;
    sink.close().await.unwrap();
    rig.demand(500);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_every_write_up_to_resolved_lies_below_the_ends() {
    let mut rig = Rig::new("resolved");
    let mut sink = KafkaSink::new(rig.config()).unwrap();
    let mut from = rig.begin(&mut sink).await;
    for round in 0..5 {
        rig.put(round * 100, round * 100 + 100);
        let last = rig
            .world
            .log
            .try_decode(&rig.world.log.whole(), Lsn::ZERO)
            .expect("readable values")
            .pop()
            .unwrap()
            .version;
        rig.world.log.promise(last.origin, last.hlc);
        rig.finish(&mut sink, from).await;
        from = rig.stored.checkpoint;
        let record = rig.record();
        let ends: BTreeMap<i32, i64> = serde_json::from_value(record["ends"].clone()).unwrap();
        let written = rig.world.log.try_decode(&rig.world.log.whole(), Lsn::ZERO).expect("readable values");
        let resolved: u64 = record["resolved"]["eu-west"].as_str().map_or(0, |hlc| hlc.parse().unwrap());
        let promised = written.iter().filter(|change| change.version.hlc.get() <= resolved).count();
        assert_eq!(promised, written.len(), "{record}");
        // Offsets have gaps, where transactions end.
        assert!(i64::try_from(promised).unwrap() <= ends.values().sum::<i64>(), "{record}");
        assert_eq!((record["epoch"].as_u64(), record["sink"].as_str()), (Some(1), Some("to-kafka")));
    }
    sink.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_progress_topic_with_the_default_retention_is_refused() {
    let mut rig = Rig::new("expiring");
    let progress = Brokers::given("expiring-progress");
    progress.create_topic(1, &[]).await;
    let progress_topic = Some(progress.topic.clone());
    let mut sink = KafkaSink::new(KafkaConfig { progress_topic, ..rig.config() }).unwrap();
    rig.put(0, 1);
    let from = rig.begin(&mut sink).await;
    let error = sink.write(rig.world.log.feed(from).next().await.unwrap()).await.unwrap_err();
    assert!(error.kind() == SinkErrorKind::Config && error.to_string().contains("compact"), "{error}");
    sink.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_the_first_transaction_is_small_even_if_its_batch_is_large() {
    let mut rig = Rig::new("paced");
    (0..40).for_each(|at| rig.world.log.put(&format!("key-{at}"), 100_000));
    let transaction_interval = Duration::from_secs(10).into();
    let mut sink = KafkaSink::new(KafkaConfig { transaction_interval, ..rig.config() }).unwrap();
    rig.begin(&mut sink).await;
    sink.write(rig.world.log.whole()).await.unwrap();
    assert_eq!(sink.sync().await.unwrap(), rig.world.log.end());
    sink.close().await.unwrap();
    let position = |record: &Read| {
        let record: serde_json::Value = serde_json::from_slice(record.value.as_deref().unwrap()).unwrap();
        record["position"].as_str().unwrap().parse::<Cursor>().unwrap().lsn.get()
    };
    let records = read_committed(&rig.brokers.address, &rig.progress_topic(), 1);
    assert_eq!(position(&records[0]), 10, "ten values fit into a mebibyte");
    assert_eq!(rig.read().len(), 40);
}

/// A topic of its own, beside the one for its position.
struct Topic(Brokers);

impl Topic {
    fn make(&self) -> Box<dyn Sink> {
        let config = KafkaConfig {
            delivery: KafkaDelivery::ExactlyOnce,
            progress_topic: Some(format!("{}-progress", self.0.topic)),
            ..self.0.config()
        };
        Box::new(KafkaSink::new(config).unwrap())
    }

    fn read(&self) -> Vec<DeliveredChange> {
        if !self.0.has_topic() {
            return Vec::new();
        }
        let change = |read: Read| DeliveredChange {
            key: Bytes::from(read.key.unwrap().into_bytes()),
            value: read.value.map(Bytes::from),
        };
        read_committed(&self.0.address, &self.0.topic, 1).into_iter().map(change).collect()
    }
}

#[async_trait]
impl ExactlyOnceRig for Topic {
    async fn sink(&self) -> Box<dyn Sink> {
        self.make()
    }

    async fn committed(&self) -> Vec<DeliveredChange> {
        self.read()
    }

    async fn replace(&self) {
        self.0.delete_topic().await;
        self.0.create_topic(1, &[]).await;
    }
}

#[async_trait]
impl SinkRig for Topic {
    async fn sink(&self) -> Box<dyn Sink> {
        self.make()
    }

    async fn held(&self) -> Vec<DeliveredChange> {
        self.read()
    }
}

/// A new topic for each claim.
async fn topics(count: &Cell<u32>) -> Topic {
    count.set(count.get() + 1);
    let brokers = Brokers::given(&format!("contract-{}", count.get()));
    brokers.create_topic(1, &[]).await;
    Topic(brokers)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_the_sink_holds_the_contracts_of_all_sinks_and_of_those_that_deliver_once() {
    let count = Cell::new(0);
    exactly_once(async || Box::new(topics(&count).await) as Box<dyn ExactlyOnceRig>).await;
    // A start takes a second, and there are many.
    if std::env::var("TIDEWIRE_ACCEPTANCE").is_ok_and(|wanted| wanted == "full") {
        conformance(async || Box::new(topics(&count).await) as Box<dyn SinkRig>).await;
    }
}
