//! [`Brokers`]: controls the real Kafka that `scripts/test services` starts.

use std::io::Write as _;
use std::time::Duration;

use bytes::BufMut as _;
use rdkafka::ClientConfig;
use rdkafka::admin::{
    AdminClient, AdminOptions, AlterConfig, NewPartitions, NewTopic, ResourceSpecifier, TopicReplication,
};
use rdkafka::client::DefaultClientContext;
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use tokio::time::Instant;

use crate::KafkaConfig;

/// An operation in an ACL, with its number in the protocol.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Right {
    All = 2,
    Read = 3,
}

/// The brokers, with a topic for one test.
pub(super) struct Brokers {
    pub(super) address: String,
    pub(super) topic: String,
    admin: AdminClient<DefaultClientContext>,
    options: AdminOptions,
}

impl Brokers {
    pub(super) fn given(topic: &str) -> Self {
        let address = std::env::var("TIDEWIRE_KAFKA");
        let address = address.expect("TIDEWIRE_KAFKA is set: run this by `scripts/test services`");
        let admin = ClientConfig::new().set("bootstrap.servers", &address).create().unwrap();
        let options = AdminOptions::new().operation_timeout(Some(Duration::from_secs(30)));
        Self { address, topic: format!("{topic}-{}", std::process::id()), admin, options }
    }

    pub(super) fn config(&self) -> KafkaConfig {
        KafkaConfig::new(&self.address, &self.topic)
    }

    /// Creates the topic, and returns once it can be used.
    pub(super) async fn create_topic(&self, partitions: i32, settings: &[(&str, &str)]) {
        // A deleted topic that the broker still lists would be mistaken for the new one.
        self.wait_until("is gone", || !self.has_topic()).await;
        let new = NewTopic::new(&self.topic, partitions, TopicReplication::Fixed(1));
        let new = settings.iter().fold(new, |new, (key, value)| new.set(key, value));
        for answer in self.admin.create_topics([&new], &self.options).await.unwrap() {
            answer.unwrap();
        }
        self.wait_for_leaders(partitions).await;
    }

    /// The controller answers before the broker lists new partitions, and the broker lists them before it leads them.
    async fn wait_for_leaders(&self, partitions: i32) {
        self.wait_until("is listed", || i32::try_from(self.partitions()) == Ok(partitions)).await;
        let bounds = |at| self.admin.inner().fetch_watermarks(&self.topic, at, Duration::from_secs(10));
        self.wait_until("has its leaders", || (0..partitions).all(|at| bounds(at).is_ok())).await;
    }

    async fn wait_until(&self, state: &str, has_state: impl Fn() -> bool) {
        let deadline = Instant::now() + Duration::from_mins(1);
        while !has_state() {
            assert!(Instant::now() < deadline, "timed out waiting until topic {} {state}", self.topic);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    pub(super) async fn delete_topic(&self) {
        self.delete(&self.topic).await;
    }

    pub(super) async fn delete(&self, topic: &str) {
        for answer in self.admin.delete_topics(&[topic], &self.options).await.unwrap() {
            answer.unwrap();
        }
    }

    pub(super) async fn add_partitions(&self, partitions: usize) {
        let more = NewPartitions::new(&self.topic, partitions);
        for answer in self.admin.create_partitions([&more], &self.options).await.unwrap() {
            answer.unwrap();
        }
        self.wait_for_leaders(partitions.try_into().unwrap()).await;
    }

    /// Returns the partition count that the brokers report now.
    pub(super) fn partitions(&self) -> usize {
        let found = self.admin.inner().fetch_metadata(Some(&self.topic), Duration::from_secs(10)).unwrap();
        found.topics()[0].partitions().len()
    }

    /// Removes all messages, as retention does in the end.
    pub(super) async fn empty_topic(&self, partitions: i32) {
        let mut ends = TopicPartitionList::new();
        for partition in 0..partitions {
            ends.add_partition_offset(&self.topic, partition, Offset::End).unwrap();
        }
        let emptied = self.admin.delete_records(&ends, &self.options).await.unwrap();
        assert!(emptied.elements().iter().all(|partition| partition.error().is_ok()));
    }

    /// Grants everyone a right on the topic. From the first call on, the brokers deny whatever is not granted.
    pub(super) async fn grant(&self, right: Right) {
        // The client has no call for this. The request is CreateAcls version 1, with one entry for a topic.
        let mut request = vec![0, 30, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 1, 2];
        let (literal, allow) = (3, 3);
        for (text, then) in [(&*self.topic, &[literal][..]), ("User:*", &[]), ("*", &[right as u8, allow])] {
            request.put_u16(text.len().try_into().unwrap());
            request.put_slice(text.as_bytes());
            request.put_slice(then);
        }
        let mut connection = std::net::TcpStream::connect(&self.address).unwrap();
        connection.write_all(&u32::try_from(request.len()).unwrap().to_be_bytes()).unwrap();
        connection.write_all(&request).unwrap();
        for round in 0.. {
            if self.topic_setting("cleanup.policy").await.is_some() == (right == Right::All) {
                break;
            }
            assert!(round < 600, "the ACL has no effect");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Replaces all settings of the topic.
    pub(super) async fn alter_topic(&self, settings: &[(&str, &str)]) {
        let altered = AlterConfig::new(ResourceSpecifier::Topic(&self.topic));
        let altered = settings.iter().fold(altered, |altered, (name, value)| altered.set(name, value));
        for answer in self.admin.alter_configs([&altered], &self.options).await.unwrap() {
            answer.unwrap();
        }
    }

    /// Returns a setting of the topic.
    pub(super) async fn topic_setting(&self, name: &str) -> Option<String> {
        let described =
            self.admin.describe_configs([&ResourceSpecifier::Topic(&self.topic)], &self.options).await;
        described.unwrap().pop()?.ok()?.get(name)?.value.clone()
    }

    /// Whether there is such a topic.
    pub(super) fn has_topic(&self) -> bool {
        let patience = Duration::from_secs(10);
        let all = self.admin.inner().fetch_metadata(None, patience).unwrap();
        all.topics().iter().any(|topic| topic.name() == self.topic)
    }
}
