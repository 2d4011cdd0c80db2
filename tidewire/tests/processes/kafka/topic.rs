//! [`Topic`]: reads a real topic. [`read_in_java`] reads one with Apache's client, and librdkafka's own partitioner is asked for a
//! second opinion.

use std::collections::BTreeMap;
use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::message::{BorrowedMessage, Headers, Message as _};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};

use super::broker::Broker;

/// One message as it was read.
#[derive(Clone, Debug)]
pub(in crate::processes) struct Message {
    pub(super) partition: i32,
    pub(in crate::processes) key: String,
    pub(in crate::processes) value: Option<String>,
    pub(in crate::processes) headers: BTreeMap<String, String>,
}

/// A consumer of every partition, from the beginning.
pub(super) struct Topic(BaseConsumer);

impl Topic {
    pub(super) fn open(brokers: &str, topic: &str, partitions: i32) -> Self {
        let consumer: BaseConsumer = ClientConfig::new()
            .set("bootstrap.servers", brokers)
            .set("group.id", "claims")
            .set("enable.auto.commit", "false")
            .set("isolation.level", "read_committed")
            .set("fetch.wait.max.ms", "100")
            .create()
            .expect("a consumer");
        let mut all = TopicPartitionList::new();
        for partition in 0..partitions {
            all.add_partition_offset(topic, partition, Offset::Beginning).expect("a position");
        }
        consumer.assign(&all).expect("assigned");
        // A consumer that is dropped while a list of it is alive hangs.
        drop(all);
        Self(consumer)
    }

    /// The next message, if one comes within 100 ms.
    pub(super) fn next(&self) -> Option<Message> {
        let message = self.0.poll(Duration::from_millis(100))?.ok()?;
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).expect("text");
        let headers = message.headers().into_iter().flat_map(Headers::iter);
        let headers = headers.map(|header| (header.key.to_owned(), text(header.value.expect("a value"))));
        Some(Message {
            partition: message.partition(),
            key: text(message.key().expect("a key")),
            value: message.payload().map(text),
            headers: headers.collect(),
        })
    }
}

/// Returns the keys, values and headers of all messages, whether or not they are committed, in each topic whose name
/// contains `part`.
#[cfg(all(feature = "postgres", feature = "avro"))]
pub(in crate::processes) fn read_topics(brokers: &str, part: &str) -> BTreeMap<String, String> {
    let mut found = BTreeMap::<String, String>::new();
    read_all(brokers, part, |message| {
        let headers = message.headers().into_iter().flat_map(Headers::iter).map(|header| header.value);
        let parts = [message.key(), message.payload()].into_iter().chain(headers).flatten();
        found.entry(message.topic().to_owned()).or_default().extend(parts.map(String::from_utf8_lossy));
    });
    found
}

/// Returns the last value of each key in a topic, without the keys whose last message is a tombstone.
pub(in crate::processes) fn read_table(brokers: &str, topic: &str) -> BTreeMap<String, String> {
    let (mut table, text) = (BTreeMap::new(), |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned());
    read_all(brokers, topic, |message| {
        let key = text(message.key().expect("a key"));
        match message.payload() {
            Some(value) => table.insert(key, text(value)),
            None => table.remove(&key),
        };
    });
    table
}

/// Visits every message of each topic whose name contains `part`.
fn read_all(brokers: &str, part: &str, mut visit: impl FnMut(&BorrowedMessage<'_>)) {
    let consumer: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", brokers)
        .set("group.id", "claims")
        .set("enable.auto.commit", "false")
        .set("enable.partition.eof", "true")
        .set("isolation.level", "read_uncommitted")
        .set("fetch.wait.max.ms", "100")
        .create()
        .expect("a consumer");
    let mut all = TopicPartitionList::new();
    let metadata = consumer.fetch_metadata(None, Duration::from_secs(60)).expect("the topics");
    for topic in metadata.topics().iter().filter(|topic| topic.name().contains(part)) {
        for partition in topic.partitions() {
            all.add_partition_offset(topic.name(), partition.id(), Offset::Beginning).expect("a position");
        }
    }
    let mut unfinished = all.count();
    consumer.assign(&all).expect("assigned");
    drop(all);
    while unfinished > 0 {
        match consumer.poll(Duration::from_secs(60)).expect("a message or the end of a partition") {
            Ok(message) => visit(&message),
            Err(rdkafka::error::KafkaError::PartitionEOF(_)) => unfinished -= 1,
            // A topic that has just been created may have no leader yet.
            Err(_) => {}
        }
    }
}

/// The first committed messages of a topic, so many, as Apache's own consumer sees them; fewer if a minute passes without one.
pub(super) fn read_in_java(broker: &Broker, topic: &str, count: usize) -> Vec<Message> {
    let count = count.to_string();
    let limits = ["--max-messages", &count, "--timeout-ms", "60000"];
    let printed = broker.script(&[&["read", &broker.dir, topic], &limits[..]].concat());
    let message = |line: &str| {
        let mut parts = line.split('\t');
        let mut next = || parts.next().expect("four parts");
        let (partition, headers, key, value) = (next(), next(), next(), next());
        let header = |header: &str| header.split_once(':').map(|(name, value)| (name.into(), value.into()));
        Message {
            partition: partition.trim_start_matches("Partition:").parse().expect("a number"),
            key: key.into(),
            value: (value != "null").then(|| value.into()),
            headers: headers.split(',').map(|text| header(text).expect("name and value")).collect(),
        }
    };
    printed.lines().map(message).collect()
}

/// Where librdkafka's re-implementation of the Java client's partitioner puts keys: sends them and reads them back.
pub(super) fn second_opinion(
    brokers: &str,
    topic: &str,
    partitions: i32,
    keys: &[&str],
) -> BTreeMap<String, i32> {
    create(brokers, topic, partitions);
    let mut client = ClientConfig::new();
    client.set("bootstrap.servers", brokers).set("partitioner", "murmur2").set("acks", "1");
    let producer: BaseProducer = client.create().expect("a producer");
    for key in keys {
        producer
            .send(BaseRecord::to(topic).key(*key).payload(""))
            .map_err(|(error, _)| error)
            .expect("queued");
        producer.poll(Duration::ZERO);
    }
    producer.flush(Duration::from_secs(30)).expect("delivered");
    let consumer = Topic::open(brokers, topic, partitions).0;
    let mut found = BTreeMap::new();
    let deadline = super::super::now() + Duration::from_secs(60);
    while found.len() < keys.len() {
        assert!(super::super::now() < deadline, "{} of {} keys came back", found.len(), keys.len());
        if let Some(Ok(message)) = consumer.poll(Duration::from_millis(100)) {
            let key = String::from_utf8(message.key().expect("a key").to_vec()).expect("text");
            found.insert(key, message.partition());
        }
    }
    found
}

/// Creates a topic, and waits until all of its partitions have a leader that answers.
pub(in crate::processes) fn create(brokers: &str, topic: &str, partitions: i32) {
    use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
    use rdkafka::client::DefaultClientContext;
    let mut client = ClientConfig::new();
    let admin: AdminClient<DefaultClientContext> =
        client.set("bootstrap.servers", brokers).create().expect("an admin client");
    let new = NewTopic::new(topic, partitions, TopicReplication::Fixed(1));
    let options = AdminOptions::new().operation_timeout(Some(Duration::from_secs(30)));
    for answer in futures::executor::block_on(admin.create_topics([&new], &options)).expect("an answer") {
        answer.expect("created");
    }
    let consumer: BaseConsumer = client.create().expect("a consumer");
    for partition in 0..partitions {
        super::super::eventually(&format!("partition {partition} of {topic} has a leader"), 60, || {
            consumer.fetch_watermarks(topic, partition, Duration::from_secs(5)).ok()
        });
    }
}
