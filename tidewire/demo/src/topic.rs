//! The Kafka topic that the demo writes to, and reads back at the end to compare it with the tree.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tidewire_cluster::local::LocalSite;
use tidewire_connectors::kafka::rdkafka::ClientConfig;
use tidewire_connectors::kafka::rdkafka::consumer::{BaseConsumer, Consumer};
use tidewire_connectors::kafka::rdkafka::error::KafkaError;
use tidewire_connectors::kafka::rdkafka::message::Message;
use tidewire_connectors::kafka::rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use tidewire_connectors::kafka::{KafkaConfig, KafkaSink};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::random::Random;

use super::verdict::TopicCheck;

/// The name of the sink.
const SINK: &str = "to-kafka";
/// The timeout of one request to the brokers.
const ANSWER: Duration = Duration::from_secs(10);
/// The number of 100 ms polls without a message after which reading fails.
const QUIET: u32 = 100;

/// A Kafka topic created for this run of the demo.
#[derive(Clone, Debug)]
pub(super) struct Topic {
    brokers: String,
    name: String,
}

/// The contents of a topic.
#[derive(Debug)]
struct Contents {
    messages: u64,
    /// The last value of each key that was not deleted.
    values: BTreeMap<Bytes, Bytes>,
}

impl Topic {
    /// Chooses a random, unused topic name.
    ///
    /// # Errors
    /// Fails only in a build without Kafka.
    #[expect(clippy::unnecessary_wraps, reason = "a build without Kafka has nothing else to answer")]
    pub(super) fn new(brokers: &str) -> Result<Self, Error> {
        let name = format!("tidewire-demo-{:08x}", Random::from_os().below(1 << 32));
        Ok(Self { brokers: brokers.to_owned(), name })
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Adds a sink for the topic to a site. It resumes from the position of the site's previous sink.
    pub(super) async fn feed_from(&self, site: &LocalSite) -> Result<(), Error> {
        let (Some(cluster), Some(tree)) = (site.cluster(), site.tree()) else { return Ok(()) };
        let config = KafkaConfig::new(self.brokers.clone(), self.name.clone());
        let sink =
            KafkaSink::new(config).map_err(|error| Error::new(ErrorKind::Invalid, error.to_string()))?;
        cluster.add_sink(tree.identity().tree.as_str(), SINK, sink).await
    }

    /// Reads the whole topic and compares it with the data of a site.
    pub(super) async fn compare(&self, site: &LocalSite) -> Result<TopicCheck, Error> {
        let (Some(cluster), Some(tree)) = (site.cluster(), site.tree()) else {
            return Err(Error::new(ErrorKind::Unavailable, format!("the site {} is down", site.name())));
        };
        let topic = self.clone();
        let read = cluster.tasks().blocking(move || topic.read()).await?;
        let found = read.map_err(|error| {
            let message =
                format!("cannot read the topic {} from the Kafka brokers {}", self.name, self.brokers);
            Error::new(ErrorKind::Unavailable, message).with_source(error)
        })?;
        let rows = tree.fetch_page(b"", None, (usize::MAX, usize::MAX)).await?.rows;
        let rows: BTreeMap<Bytes, Bytes> = rows.into_iter().map(|row| (row.key, row.value)).collect();
        Ok(TopicCheck {
            matches: rows == found.values,
            keys: found.values.len() as u64,
            messages: found.messages,
        })
    }

    fn read(&self) -> Result<Contents, KafkaError> {
        let consumer: BaseConsumer = ClientConfig::new()
            .set("bootstrap.servers", &self.brokers)
            .set("group.id", &self.name)
            .set("enable.auto.commit", "false")
            .create()?;
        let mut ends = self.ends(&consumer)?;
        let mut contents = Contents { messages: 0, values: BTreeMap::new() };
        let mut quiet = 0;
        while !ends.is_empty() && quiet < QUIET {
            let Some(message) = consumer.poll(Duration::from_millis(100)) else {
                quiet += 1;
                continue;
            };
            let message = message?;
            quiet = 0;
            contents.messages += 1;
            let key = Bytes::copy_from_slice(message.key().unwrap_or_default());
            match message.payload() {
                Some(value) => contents.values.insert(key, Bytes::copy_from_slice(value)),
                None => contents.values.remove(&key),
            };
            if ends.get(&message.partition()).is_some_and(|end| message.offset() + 1 >= *end) {
                ends.remove(&message.partition());
            }
        }
        Ok(contents)
    }

    /// Starts reading every partition, and returns the end offsets of those that are not empty.
    fn ends(&self, consumer: &BaseConsumer) -> Result<BTreeMap<i32, i64>, KafkaError> {
        let metadata = consumer.fetch_metadata(Some(&self.name), ANSWER)?;
        let partitions = metadata.topics().iter().flat_map(|topic| topic.partitions());
        let mut ends = BTreeMap::new();
        let mut all = TopicPartitionList::new();
        for partition in partitions.map(|partition| partition.id()) {
            let (first, end) = consumer.fetch_watermarks(&self.name, partition, ANSWER)?;
            if first < end {
                ends.insert(partition, end);
            }
            all.add_partition_offset(&self.name, partition, Offset::Beginning)?;
        }
        consumer.assign(&all)?;
        // Drop the list before the consumer, which would otherwise hang when dropped.
        drop(all);
        Ok(ends)
    }
}
