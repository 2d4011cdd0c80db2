//! Tests the reader against the mock cluster.

use async_trait::async_trait;
use rdkafka::ClientConfig;
use rdkafka::mocking::MockCluster;
use rdkafka::producer::{BaseProducer, BaseRecord, DefaultProducerContext, Producer as _};
use tidewire_source::testing::SourceRig;
use tidewire_source::{Source, SourceContext};

use super::*;
use crate::client::fetch_size::FetchFactor;
use crate::source::position::content_check;
use crate::{KafkaSource, KafkaSourceConfig, KafkaStart};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Reads to the end of a broker that is behind the leader, and halts with its position as the reason.
struct FollowerProbe(KafkaSourceConfig);

#[async_trait]
impl Source for FollowerProbe {
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let mut reader =
            PartitionReader::open(Arc::new(RunState::new(&self.0, ctx)), None, None, ctx.limits())?;
        // The followers of the mock cluster always report the leader's last stable offset, so they cannot lag.
        reader.ends_at_start = vec![5];
        let began = Instant::now();
        // Discard the only message, as compaction would.
        while !matches!(reader.connection.consumer.poll(POLL_TIME)?, Polled::Message(_)) {
            assert!(began.elapsed() < TIMEOUT, "no message arrives");
        }
        while !reader.has_reached_an_end && began.elapsed() < TIMEOUT {
            reader.fill_chunk(POLL_TIME)?;
        }
        Err(SourceError::halt(format!("{:?}", reader.batcher.next())))
    }
}

/// Returns a topic with the message `k` = `v` at the time 1, and the settings to read it.
fn topic_with_one_message() -> (MockCluster<'static, DefaultProducerContext>, KafkaSourceConfig) {
    let cluster = MockCluster::new(1).unwrap();
    cluster.create_topic("orders", 1, 1).unwrap();
    let brokers = cluster.bootstrap_servers();
    send_message(&brokers);
    (cluster, KafkaSourceConfig::new(brokers, "orders"))
}

fn send_message(brokers: &str) {
    let producer: BaseProducer = ClientConfig::new().set("bootstrap.servers", brokers).create().unwrap();
    producer
        .send(BaseRecord::to("orders").key("k").payload("v").timestamp(1))
        .map_err(|(error, _)| error)
        .unwrap();
    producer.flush(TIMEOUT).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_position_stops_at_the_end_of_a_lagging_follower() {
    let ((_cluster, config), mut rig) = (topic_with_one_message(), SourceRig::new().await);
    // The mock cluster has no controller, so a request for the topic's settings would time out.
    let config = KafkaSourceConfig { on_missing_key: OnMissingKey::Keep, ..config };
    rig.start(FollowerProbe(config)).await;
    assert_eq!(rig.wait_halted().await, "[1]");
}

/// Reads more keys than it can remember, then an older message for a forgotten key, then one for a remembered key.
/// Halts with whether the position shows a divergence after each step.
struct ForgettingProbe(KafkaSourceConfig);

#[async_trait]
impl Source for ForgettingProbe {
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        // Without the monitor the tree counts as empty, so the limit does not grow.
        let mut reader =
            PartitionReader::open(Arc::new(RunState::new(&self.0, ctx)), None, None, ctx.limits())?;
        let producer: BaseProducer =
            ClientConfig::new().set("bootstrap.servers", &self.0.brokers).create().unwrap();
        let (source, mut reports, mut sent) = (KafkaSource::new(self.0.clone()).unwrap(), Vec::new(), 0_i64);
        for (partition, keys, time) in [(1, 0..2_100_u32, 20), (0, 0..1, 10), (0, 2_099..2_100, 10)] {
            for key in keys.map(|key| key.to_string()) {
                let record = BaseRecord::to("orders").key(key.as_str()).payload("v");
                producer
                    .send(record.partition(partition).timestamp(time))
                    .map_err(|(error, _)| error)
                    .unwrap();
                sent += 1;
            }
            producer.flush(TIMEOUT).unwrap();
            let began = Instant::now();
            while reader.batcher.next().iter().sum::<i64>() < sent {
                assert!(began.elapsed() < TIMEOUT, "the messages do not arrive");
                reader.fill_chunk(POLL_TIME)?;
            }
            reader.note_remembered_range();
            reports.push(
                source
                    .findings(&reader.batcher.position().to_bytes(), &[])
                    .iter()
                    .any(|finding| finding.cause.kind.name == "source_diverged"),
            );
        }
        Err(SourceError::halt(format!("{reports:?}")))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn forgotten_keys_are_reported_only_if_keys_move_between_partitions() {
    let (cluster, mut rig) = (MockCluster::new(1).unwrap(), SourceRig::new().await);
    cluster.create_topic("orders", 2, 1).unwrap();
    let config = KafkaSourceConfig::new(cluster.bootstrap_servers(), "orders");
    rig.start(ForgettingProbe(KafkaSourceConfig { on_missing_key: OnMissingKey::Keep, ..config })).await;
    assert_eq!(rig.wait_halted().await, "[false, false, true]");
}

/// Closes clients before they have the metadata of their partitions.
struct AbandoningProbe(KafkaSourceConfig);

#[async_trait]
impl Source for AbandoningProbe {
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let run = Arc::new(RunState::new(&self.0, ctx));
        // The deadlock depends on a race between the client's threads.
        for _ in 0..40 {
            Connection::open(run.clone(), Purpose::Messages(FetchFactor::default()))?
                .consumer
                .assign(&[0; 8])?;
        }
        Err(SourceError::halt("closed"))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_with_unknown_partitions_closes_without_a_deadlock() {
    let ((_cluster, config), mut rig) = (topic_with_one_message(), SourceRig::new().await);
    rig.start(AbandoningProbe(config)).await;
    assert_eq!(rig.wait_halted().await, "closed");
}

/// Acts as if its last message, with this value, had vanished from a topic that may be compacted.
struct VanishedProbe(KafkaSourceConfig, &'static str);

#[async_trait]
impl Source for VanishedProbe {
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let Self(config, value) = self;
        let mut stored = TopicPosition::first("orders", config.start, std::slice::from_ref(&(0..0)));
        let content_check = content_check(b"k", value.as_bytes());
        stored.pass(&MessagePlace { partition: 0, offset: 0, timestamp: Some(1), content_check });
        let run = Arc::new(RunState::new(config, ctx));
        let reader = PartitionReader::open(run, Some(stored), None, ctx.limits())?;
        reader.may_be_compacted.get_or_init(|| true);
        reader.check_vanished(0, 0)?;
        Err(SourceError::halt("resumed"))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_does_not_explain_another_message_at_the_last_offset() {
    let (_cluster, config) = topic_with_one_message();
    for (value, expected) in [("v", "resumed"), ("w", "no longer holds")] {
        let mut rig = SourceRig::new().await;
        rig.start(VanishedProbe(config.clone(), value)).await;
        let reason = rig.wait_halted().await;
        assert!(reason.contains(expected), "{reason}");
    }
}

/// Resumes from a position, and halts once it has reached the end.
struct PositionProbe(KafkaSourceConfig, TopicPosition);

#[async_trait]
impl Source for PositionProbe {
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let (run, began) = (Arc::new(RunState::new(&self.0, ctx)), Instant::now());
        let mut reader = PartitionReader::open(run, Some(self.1.clone()), None, ctx.limits())?;
        while !reader.has_reached_an_end && began.elapsed() < TIMEOUT {
            reader.fill_chunk(POLL_TIME)?;
        }
        let position = reader.batcher.position();
        Err(SourceError::halt(format!("{:?} in {:?}", position.next(), position.leader_epoch(0))))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_halts_a_source_without_a_last_message_only_if_it_has_reused_offsets() {
    let ((cluster, config), mut rig) = (topic_with_one_message(), SourceRig::new().await);
    let config =
        KafkaSourceConfig { start: KafkaStart::Latest, on_missing_key: OnMissingKey::Keep, ..config };
    rig.start(KafkaSource::new(config.clone()).unwrap()).await;
    let stored = |rig: &SourceRig| TopicPosition::parse(&rig.position()?, "orders").ok();
    rig.wait_until("the epoch is stored", |rig| stored(rig).is_some_and(|at| at.leader_epoch(0).is_some()))
        .await;
    rig.stop().await;
    let mut position = stored(&rig).unwrap();

    cluster.partition_leader("orders", 0, Some(1)).unwrap();
    send_message(&config.brokers);
    send_message(&config.brokers);
    let resumed = format!("[3] in {:?}", position.leader_epoch(0).map(|epoch| epoch + 1));
    // The mock cluster cannot lose messages, so the position moves to where the former leader would have ended.
    for (former_end, expected) in [(1, resumed.as_str()), (2, "below offset 2"), (3, "below offset 3")] {
        position.advance(0, former_end);
        let mut probe = SourceRig::new().await;
        probe.start(PositionProbe(config.clone(), position.clone())).await;
        let reason = probe.wait_halted().await;
        assert!(reason.contains(expected), "{reason}");
    }
}

/// Halts with whether the first offset, and the first two, are filled.
struct GapProbe(KafkaSourceConfig);

#[async_trait]
impl Source for GapProbe {
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let run = RunState::new(&self.0, ctx);
        let found = [probes::is_filled(&run, 0, &(0..1))?, probes::is_filled(&run, 0, &(0..2))?];
        Err(SourceError::halt(format!("{found:?}")))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gap_is_filled_only_if_none_of_its_offsets_is_empty() {
    let ((_cluster, config), mut rig) = (topic_with_one_message(), SourceRig::new().await);
    rig.start(GapProbe(config)).await;
    assert_eq!(rig.wait_halted().await, "[true, false]");
}

/// Resumes after a message with the key `k`, this offset and this value, and halts once it has reached the end.
struct ResumeProbe(KafkaSourceConfig, i64, &'static str);

#[async_trait]
impl Source for ResumeProbe {
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let Self(config, offset, value) = self;
        let mut stored = TopicPosition::first("orders", config.start, std::slice::from_ref(&(0..0)));
        let content_check = content_check(b"k", value.as_bytes());
        stored.pass(&MessagePlace { partition: 0, offset: *offset, timestamp: Some(1), content_check });
        let run = Arc::new(RunState::new(config, ctx));
        let (mut reader, began) =
            (PartitionReader::open(run, Some(stored), None, ctx.limits())?, Instant::now());
        while !reader.has_reached_an_end && began.elapsed() < TIMEOUT {
            reader.fill_chunk(POLL_TIME)?;
        }
        Err(SourceError::halt("resumed"))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_truncated_partition_halts_the_source_even_if_it_was_filled_again() {
    let (_cluster, config) = topic_with_one_message();
    for (offset, value, expected) in
        [(0, "v", "resumed"), (0, "w", "a different message"), (1, "v", "ends at 1")]
    {
        let mut rig = SourceRig::new().await;
        rig.start(ResumeProbe(config.clone(), offset, value)).await;
        let reason = rig.wait_halted().await;
        assert!(reason.contains(expected), "{reason}");
    }
}
