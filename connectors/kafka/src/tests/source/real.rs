//! Tests of the source that need a real Kafka, which `scripts/test services` starts.

use async_trait::async_trait;
use bytes::Bytes;
use rdkafka::producer::Producer as _;
use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_source::Source;
use tidewire_source::testing::SourceRig;
use tidewire_source::testing::conformance::{SourceFixture, check_source};

use super::super::real_brokers::{Brokers, Right};
use super::super::traffic::proxy::Proxy;
use super::{TIMEOUT, TopicWriter, changed_keys, start, wait_for};
use crate::source::gap_fixture::{FirstLookup, LiveGaps};
use crate::{KafkaSource, KafkaSourceConfig, OnMissingKey};

async fn topic(name: &str, partitions: i32) -> (Brokers, TopicWriter) {
    let brokers = Brokers::given(name);
    brokers.create_topic(partitions, &[]).await;
    let writer = TopicWriter::new(&brokers.address, &brokers.topic, &[]);
    (brokers, writer)
}

#[async_trait]
impl SourceFixture for TopicWriter {
    fn source(&self) -> Box<dyn Source> {
        Box::new(self.source())
    }

    async fn produce(&self, id: u64) -> (Bytes, Bytes) {
        let key = format!("key-{id}");
        self.put(i32::try_from(id % 3).unwrap(), &key);
        (key.into(), "value".into())
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_the_source_passes_the_conformance_suite() {
    check_source(topic("source-suite", 3).await.1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_the_source_reads_only_committed_messages_and_passes_transaction_markers() {
    let (brokers, plain) = topic("source-transactions", 2).await;
    let writer = TopicWriter::new(&brokers.address, &brokers.topic, &[("transactional.id", &brokers.topic)]);
    writer.producer.init_transactions(TIMEOUT).unwrap();
    let mut rig = start(writer.config()).await;
    writer.producer.begin_transaction().unwrap();
    writer.put(0, "committed");
    plain.put(1, "plain");
    wait_for(&rig, "plain").await;
    assert_eq!(changed_keys(&rig).await, ["plain"]);
    let is_held_back = |rig: &SourceRig| {
        let report = rig.report();
        report.position.as_deref() == Some("0:0 1:1") && report.lag.entries == Some(1)
    };
    rig.wait_until("the open transaction counts as lag", is_held_back).await;
    writer.producer.commit_transaction(TIMEOUT).unwrap();
    writer.producer.begin_transaction().unwrap();
    writer.put(0, "aborted");
    writer.producer.abort_transaction(TIMEOUT).unwrap();
    wait_for(&rig, "committed").await;
    let is_past_markers = |rig: &SourceRig| {
        let report = rig.report();
        report.position.as_deref() == Some("0:4 1:1") && report.lag.entries == Some(0)
    };
    rig.wait_until("the position is after the last marker", is_past_markers).await;
    plain.put(1, "later");
    wait_for(&rig, "later").await;

    rig.start(writer.source()).await;
    plain.put(1, "restarted");
    wait_for(&rig, "restarted").await;
    // Retention that deletes everything that was read, including the markers, loses nothing.
    rig.stop().await;
    brokers.empty_topic(2).await;
    plain.put(0, "emptied");
    rig.start(writer.source()).await;
    wait_for(&rig, "emptied").await;
    assert_eq!(changed_keys(&rig).await, ["plain", "committed", "later", "restarted", "emptied"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_the_source_waits_for_its_topic_and_reads_new_partitions() {
    let brokers = Brokers::given("source-growing");
    let writer = || TopicWriter::new(&brokers.address, &brokers.topic, &[]);
    let rig = start(writer().config()).await;
    let is_missing =
        |rig: &SourceRig| rig.report().reason.is_some_and(|text| text.contains("does not exist"));
    rig.wait_until("the missing topic is reported", is_missing).await;
    assert!(!brokers.has_topic(), "the source does not create its topic");
    brokers.create_topic(1, &[]).await;
    writer().put(0, "first");
    wait_for(&rig, "first").await;
    brokers.add_partitions(3).await;
    rig.wait_until("the partitions are found", |rig| rig.report().position.as_deref() == Some("0:1 1:0 2:0"))
        .await;
    writer().put(2, "second");
    wait_for(&rig, "second").await;
    assert_eq!(changed_keys(&rig).await, ["first", "second"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_deleted_offsets_halt_the_source_until_it_is_reset() {
    let (brokers, writer) = topic("source-retention", 1).await;
    writer.put(0, "read");
    let mut rig = start(writer.config()).await;
    wait_for(&rig, "read").await;
    rig.stop().await;
    writer.put(0, "lost");
    brokers.empty_topic(1).await;
    writer.put(0, "kept");
    rig.start(writer.source()).await;
    let reason = rig.wait_halted().await;
    assert!(reason.contains("deleted offsets 1 to 1 of partition 0"), "{reason}");
    assert_eq!(changed_keys(&rig).await, ["read"]);
    rig.reset().await;
    wait_for(&rig, "kept").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_recreated_topic_halts_the_source_even_if_it_has_the_same_offsets() {
    let (brokers, writer) = topic("source-recreated", 1).await;
    // The timestamps are equal, so only the ID of the topic tells the two apart.
    let now = i64::try_from(SystemClock.now_millis()).unwrap();
    let fill = |keys: &[&str]| {
        let writer = TopicWriter::new(&brokers.address, &brokers.topic, &[]);
        writer.send(
            keys.iter().map(|key| writer.record(0).key(key.as_bytes()).payload(b"value").timestamp(now)),
        );
    };
    fill(&["old"]);
    let (running, mut stopped) = (start(writer.config()).await, start(writer.config()).await);
    wait_for(&running, "old").await;
    wait_for(&stopped, "old").await;
    stopped.stop().await;
    brokers.delete_topic().await;
    brokers.create_topic(1, &[]).await;
    fill(&["new-1", "new-2", "new-3"]);
    stopped.start(writer.source()).await;
    for rig in [&running, &stopped] {
        let reason = rig.wait_halted().await;
        assert!(reason.contains("deleted and created again"), "{reason}");
        assert_eq!(changed_keys(rig).await, ["old"]);
    }
    assert!(stopped.wait_halted().await.contains("its ID was"));
}

async fn wait_for_missing_key(rig: &SourceRig, key: &str) {
    rig.wait_until("the key is reported", |rig| rig.report().divergence.is_some()).await;
    let report = rig.report().divergence.unwrap();
    assert!(report.contains(&format!("for 1 of the tree's keys, such as \"{key}\"")), "{report}");
}

async fn end_report(rig: &mut SourceRig, writer: &TopicWriter, on_missing_key: OnMissingKey) {
    rig.start(KafkaSource::new(KafkaSourceConfig { on_missing_key, ..writer.config() }).unwrap()).await;
    rig.wait_until("the report ends", |rig| rig.report().divergence.is_none()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_key_whose_tombstone_was_compacted_away_is_reported_and_then_deleted_or_kept() {
    let brokers = Brokers::given("source-tombstones");
    let settings = [
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "100"),
        ("segment.ms", "100"),
        ("min.cleanable.dirty.ratio", "0"),
    ];
    brokers.create_topic(1, &settings).await;
    let writer = TopicWriter::new(&brokers.address, &brokers.topic, &[]);
    writer.put(0, "kept");
    writer.put(0, "gone");
    let (mut resumed, mut reset) = (start(writer.config()).await, start(writer.config()).await);
    let mut restricted = start(writer.config()).await;
    for rig in [&mut resumed, &mut reset, &mut restricted] {
        wait_for(rig, "gone").await;
        rig.stop().await;
    }
    writer.send([writer.record(0).key(b"gone")]);
    for round in 0.. {
        assert!(round < 300, "the broker does not remove the tombstone");
        let filler = format!("filler-{round}");
        writer.put(0, &filler);
        let probe = start(writer.config()).await;
        wait_for(&probe, &filler).await;
        if !changed_keys(&probe).await.iter().any(|key| key == "gone") {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(300)).await;
    }
    reset.reset().await;
    for (rig, policy) in [(&mut resumed, OnMissingKey::Delete), (&mut reset, OnMissingKey::Keep)] {
        rig.start(writer.source()).await;
        wait_for_missing_key(rig, "gone").await;
        rig.crash().await;
        rig.start(writer.source()).await;
        assert!(rig.report().divergence.is_some());
        end_report(rig, &writer, policy).await;
        assert_eq!(
            ["kept", "gone"].map(|key| rig.tree().get(key).is_some()),
            [true, policy == OnMissingKey::Keep]
        );
    }

    // This source cannot see how short the retention is.
    brokers.grant(Right::Read).await;
    restricted.start(writer.source()).await;
    wait_for_missing_key(&restricted, "gone").await;
    restricted.crash().await;
    restricted.start(writer.source()).await;
    wait_for_missing_key(&restricted, "gone").await;
    assert!(restricted.report().divergence.unwrap().contains("DescribeConfigs"));
    end_report(&mut restricted, &writer, OnMissingKey::Keep).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_reset_looks_for_missing_keys_only_if_it_has_skipped_messages() {
    let brokers = Brokers::given("source-skipped");
    brokers.create_topic(1, &[("cleanup.policy", "compact,delete")]).await;
    let writer = TopicWriter::new(&brokers.address, &brokers.topic, &[]);
    writer.put(0, "gone");
    let mut rig = start(writer.config()).await;
    wait_for(&rig, "gone").await;
    rig.tree().put("of a client", "value").await.unwrap();
    rig.reset().await;
    rig.wait_until("the position is stored", |rig| rig.position().is_some()).await;
    // A run makes any comparison that is due before it reads.
    rig.start(writer.source()).await;
    writer.put(0, "kept");
    wait_for(&rig, "kept").await;
    assert_eq!(rig.report().divergence, None);

    rig.stop().await;
    rig.tree().delete("of a client").await.unwrap();
    writer.send([writer.record(0).key(b"gone")]);
    brokers.empty_topic(1).await;
    writer.put(0, "kept");
    rig.reset().await;
    rig.start(writer.source()).await;
    wait_for_missing_key(&rig, "gone").await;
    rig.tree().delete("gone").await.unwrap();
    rig.reset().await;
    rig.wait_until("the report ends", |rig| rig.position().is_some() && rig.report().divergence.is_none())
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_missed_tombstone_is_reported_while_the_topic_hides_its_settings() {
    let brokers = Brokers::given("source-hidden");
    brokers.create_topic(1, &[("cleanup.policy", "compact,delete")]).await;
    let writer = TopicWriter::new(&brokers.address, &brokers.topic, &[]);
    writer.put(0, "gone");
    let mut rig = start(writer.config()).await;
    wait_for(&rig, "gone").await;
    rig.stop().await;
    writer.send([writer.record(0).key(b"gone")]);
    brokers.empty_topic(1).await;
    writer.put(0, "kept");

    brokers.grant(Right::Read).await;
    rig.reset().await;
    let deleting = KafkaSourceConfig { on_missing_key: OnMissingKey::Delete, ..writer.config() };
    rig.start(KafkaSource::new(deleting).unwrap()).await;
    wait_for_missing_key(&rig, "gone").await;
    assert!(rig.report().divergence.unwrap().contains("DescribeConfigs"));
    assert!(rig.tree().get("gone").is_some(), "its message may only have expired");

    brokers.grant(Right::All).await;
    end_report(&mut rig, &writer, OnMissingKey::Delete).await;
    assert_eq!(["kept", "gone"].map(|key| rig.tree().get(key).is_some()), [true, false]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_connected_source_tells_transaction_markers_from_empty_offsets() {
    let brokers = Brokers::given("source-live-gaps");
    // The only segment stays active, so Kafka removes nothing.
    brokers.create_topic(1, &[("cleanup.policy", "compact"), ("delete.retention.ms", "0")]).await;
    let writer = TopicWriter::new(&brokers.address, &brokers.topic, &[("transactional.id", &brokers.topic)]);
    writer.producer.init_transactions(TIMEOUT).unwrap();
    let mut rig = start(writer.config()).await;
    rig.wait_until("the position is stored", |rig| rig.position().is_some()).await;
    rig.tree().put("of a client", "value").await.unwrap();
    writer.producer.begin_transaction().unwrap();
    writer.put(0, "committed");
    writer.producer.commit_transaction(TIMEOUT).unwrap();
    writer.producer.begin_transaction().unwrap();
    writer.put(0, "aborted");
    writer.producer.abort_transaction(TIMEOUT).unwrap();
    rig.wait_until("the markers are passed", |rig| rig.report().position.as_deref() == Some("0:4")).await;
    // A run makes any comparison that is due before it reads.
    rig.start(writer.source()).await;
    TopicWriter::new(&brokers.address, &brokers.topic, &[]).put(0, "plain");
    wait_for(&rig, "plain").await;
    assert_eq!(rig.report().divergence, None);
    rig.stop().await;

    // Offsets 1 to 3 hold the commit marker, the aborted message and the abort marker. Offset 5 is empty.
    // If the retention is known to be too short, an empty offset is noticed even after a transaction.
    for (is_hidden, gaps, expected) in
        [(false, [1..4, 4..6], "[false, true]"), (true, [4..6, 1..4], "[true, false]")]
    {
        if is_hidden {
            brokers.grant(Right::Read).await;
        }
        let mut probe = SourceRig::new().await;
        probe.start(LiveGaps(writer.config(), gaps.to_vec())).await;
        assert_eq!(probe.wait_halted().await, expected, "hidden: {is_hidden}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_short_run_learns_the_retention() {
    let brokers = Brokers::given("source-short-run");
    brokers.create_topic(1, &[("cleanup.policy", "compact")]).await;
    let mut rig = SourceRig::new().await;
    rig.start(FirstLookup(KafkaSourceConfig::new(&brokers.address, &brokers.topic))).await;
    assert_eq!(rig.wait_halted().await, "true");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_fetches_grow_for_a_backlog_on_a_distant_broker_and_each_message_arrives_once() {
    let (brokers, writer) = topic("source-distant", 1).await;
    let (keys, value) = (Vec::from_iter((0..600).map(|number| format!("{number:03}"))), vec![b'v'; 100_000]);
    writer.send(keys.iter().map(|key| writer.record(0).key(key.as_bytes()).payload(&value[..])));
    let proxy = Proxy::with_delay(&brokers.address, std::time::Duration::from_millis(200));
    let rig = start(KafkaSourceConfig::new(proxy.address(), &brokers.topic)).await;
    // Each wait has a time limit of its own, which a busy machine needs.
    for key in keys.iter().skip(49).step_by(50) {
        wait_for(&rig, key).await;
    }
    assert_eq!(changed_keys(&rig).await, keys);
    let largest = proxy.traffic().largest_response;
    assert!((3 << 20..5 << 20).contains(&largest), "the largest response had {largest} bytes");
    brokers.delete_topic().await;
}
