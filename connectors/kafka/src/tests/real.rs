//! Tests that need a real Kafka, which `scripts/test services` starts.

use std::time::Duration;

use tidewire_core::error::SinkErrorKind;
use tidewire_core::feed::{FeedReader, FeedSource};
use tidewire_core::record::Mutation;
use tidewire_core::sink::Sink;
use tidewire_core::tree::LogView;
use tidewire_core::units::HumanDuration;

use super::reader::{read, read_committed};
use super::real_brokers::Brokers;
use super::world::World;
use crate::partitioner::partition_of;
use crate::{KafkaConfig, KafkaSink};

fn put(world: &World, from: u64, to: u64) {
    for at in from..to {
        world.log.push(&[Mutation::set(format!("key-{}", at % 50), at.to_string())]);
    }
}

/// Hands everything to the sink that is in the log now.
async fn hand_over(world: &World, sink: &mut KafkaSink, feed: &mut Box<dyn FeedReader>) {
    while feed.cursor() != world.log.end() {
        sink.write(feed.next().await.unwrap()).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_f43_partitions_that_are_added_are_used_after_everything_before_has_arrived() {
    let (world, brokers) = (World::new(), Brokers::given("added"));
    let mut config = KafkaConfig { partitions: Some(2), ..brokers.config() };
    config.partition_check = HumanDuration::from(Duration::from_millis(100));
    put(&world, 0, 500);
    let mut sink = world.started(config).await;
    let mut feed = world.log.feed(world.beginning());
    hand_over(&world, &mut sink, &mut feed).await;
    assert_eq!(sink.sync().await.unwrap(), world.log.end());
    brokers.add_partitions(5).await;
    while sink.seen_partitions() != 5 {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    put(&world, 500, 1_000);
    hand_over(&world, &mut sink, &mut feed).await;
    assert_eq!(sink.sync().await.unwrap(), world.log.end());
    sink.close().await.unwrap();
    let messages = read(&brokers.address, &brokers.topic, 5);
    assert_eq!(messages.len(), 1_000);
    for message in messages {
        let at: u64 = String::from_utf8(message.value.clone().unwrap()).unwrap().parse().unwrap();
        let count = if at < 500 { 2 } else { 5 };
        assert_eq!(message.partition, partition_of(message.key.unwrap().as_bytes(), count), "{at}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_missing_topic_is_created_only_where_that_is_allowed() {
    let (world, brokers) = (World::new(), Brokers::given("missing"));
    put(&world, 0, 10);
    let batch = world.log.feed(world.beginning()).next().await.unwrap();
    let connect_timeout = HumanDuration::from(Duration::from_secs(4));
    let config = KafkaConfig { create_topic: false, connect_timeout, ..brokers.config() };
    let mut forbidden = world.started(config).await;
    let said = forbidden.write(batch.clone()).await.unwrap_err();
    assert_eq!(said.kind(), SinkErrorKind::Config, "{said}");
    forbidden.close().await.unwrap();
    let mut allowed = world.started(brokers.config()).await;
    allowed.write(batch).await.unwrap();
    assert_eq!(allowed.sync().await.unwrap(), world.log.end());
    allowed.close().await.unwrap();
    // The broker of the script gives a new topic four partitions.
    assert_eq!(read(&brokers.address, &brokers.topic, 4).len(), 10);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_f35_a_message_over_the_limit_of_the_topic_is_the_fault_of_its_record_alone() {
    let (world, brokers) = (World::new(), Brokers::given("limited"));
    brokers.create_topic(1, &[("max.message.bytes", "2000")]).await;
    let mut config = brokers.config();
    config.librdkafka.insert("linger.ms".into(), "0".into());
    world.log.put("small", 100);
    let mut feed = world.log.feed(world.beginning());
    let mut sink = world.started(config).await;
    sink.write(feed.next().await.unwrap()).await.unwrap();
    assert_eq!(sink.sync().await.unwrap(), world.log.end());
    world.log.put("large", 5_000);
    sink.write(feed.next().await.unwrap()).await.unwrap();
    let said = sink.sync().await.unwrap_err();
    assert_eq!(said.kind(), SinkErrorKind::Record, "{said}");
    sink.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_new_topic_gets_the_settings_of_topic_config() {
    let (world, brokers) = (World::new(), Brokers::given("configured"));
    put(&world, 0, 10);
    let batch = world.log.feed(world.beginning()).next().await.unwrap();
    let config = |settings: &[(&str, &str)]| {
        let topic_config =
            settings.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        KafkaConfig { topic_config, ..brokers.config() }
    };
    for mistake in [("cleanup.polcy", "compact"), ("retention.ms", "soon")] {
        let mut sink = world.started(config(&[mistake])).await;
        let error = sink.write(batch.clone()).await.unwrap_err();
        let named = format!("topic_config ({})", mistake.0);
        assert!(error.kind() == SinkErrorKind::Config && error.to_string().contains(&named), "{error}");
        sink.close().await.unwrap();
    }
    let settings = [("cleanup.policy", "compact"), ("delete.retention.ms", "1234567")];
    let mut sink = world.started(config(&settings)).await;
    sink.write(batch).await.unwrap();
    assert_eq!(sink.sync().await.unwrap(), world.log.end());
    sink.close().await.unwrap();
    for (name, value) in settings {
        assert_eq!(brokers.topic_setting(name).await.as_deref(), Some(value));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_new_topic_rebuilds_the_tree_after_the_brokers_have_removed_what_they_may() {
    let (world, brokers) = (World::new(), Brokers::given("cleaned"));
    put(&world, 0, 150);
    world.log.push(&[Mutation::delete("key-0"), Mutation::delete_range("key-2", "key-5")]);
    let mut sink = world.started(KafkaConfig { partitions: Some(1), ..brokers.config() }).await;
    let mut feed = world.log.feed(world.beginning());
    hand_over(&world, &mut sink, &mut feed).await;
    sink.sync().await.unwrap();
    let policy = brokers.topic_setting("cleanup.policy").await.unwrap();
    for name in ["min.compaction.lag.ms", "delete.retention.ms"] {
        assert_eq!(brokers.topic_setting(name).await.as_deref(), Some("604800000"));
    }
    // Let the weeks pass at once.
    let periods = ["min.compaction.lag.ms", "delete.retention.ms", "retention.ms", "segment.ms"];
    let others = [("cleanup.policy", policy.as_str()), ("min.cleanable.dirty.ratio", "0")];
    brokers.alter_topic(&[&periods.map(|name| (name, "1"))[..], &others].concat()).await;
    let kept = (1..50).map(|at| (format!("key-{at}"), Some((100 + at).to_string().into_bytes())));
    let kept: Vec<_> = kept.filter(|(key, _)| !("key-2".."key-5").contains(&key.as_str())).collect();
    for round in 0.. {
        // Only closed segments are cleaned, and a new message closes one.
        world.log.put("filler", 1);
        hand_over(&world, &mut sink, &mut feed).await;
        sink.sync().await.unwrap();
        let messages = read_committed(&brokers.address, &brokers.topic, 1).into_iter();
        let left = messages.map(|message| (message.key.unwrap(), message.value));
        let left: Vec<_> = left.filter(|(key, _)| key != "filler").collect();
        if left.len() <= kept.len() {
            assert_eq!(left, kept);
            break;
        }
        assert!(round < 240, "{} messages remain", left.len());
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    sink.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_an_existing_topic_keeps_its_settings() {
    let (world, brokers) = (World::new(), Brokers::given("existing"));
    brokers.create_topic(1, &[]).await;
    put(&world, 0, 10);
    let mut sink = world.started(brokers.config()).await;
    hand_over(&world, &mut sink, &mut world.log.feed(world.beginning())).await;
    sink.sync().await.unwrap();
    sink.close().await.unwrap();
    assert_eq!(brokers.topic_setting("cleanup.policy").await.as_deref(), Some("delete"));
}
