//! Measures messages per second from a prepared Kafka topic into a tree, compared with a bare consumer loop.
//!
//! The two alternate, and use the same client with the same settings. The loop only counts the messages. The source
//! also writes them to the log, syncs it, and adds them to the tree.

use std::path::Path;
use std::time::Duration;

use serde::Serialize;
use tidewire_cli::Table;
use tidewire_cluster::local::{LocalSite, Quartiles};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_connectors::kafka::rdkafka::consumer::{BaseConsumer, Consumer as _};
use tidewire_connectors::kafka::rdkafka::error::KafkaError;
use tidewire_connectors::kafka::rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use tidewire_connectors::kafka::rdkafka::{Offset, TopicPartitionList};
use tidewire_connectors::kafka::{KafkaConfig, KafkaSource, KafkaSourceConfig};
use tidewire_core::disk::{RealDisk, remove_all};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::{Tasks, Threads};
use tokio::runtime::Runtime;
use tokio::time::Instant;

use super::BenchArgs;
use super::brokers::Brokers;
use super::replicate::arrive;

const ROUNDS: usize = 15;
const PARTITIONS: i32 = 6;
const VALUE_BYTES: usize = 256;
const TIMEOUT: Duration = Duration::from_secs(120);

/// The results of all rounds.
#[derive(Debug, Serialize)]
pub(super) struct SourceComparison {
    messages: u64,
    value_bytes: usize,
    rounds: usize,
    consumer_messages_per_second: Quartiles,
    source_messages_per_second: Quartiles,
    /// The rate of the source divided by the rate of the loop, computed for each round.
    ratio: Quartiles,
}

pub(super) fn measure(
    args: &BenchArgs,
    runtime: &Runtime,
    dir: &Path,
) -> Result<SourceComparison, CommandFailure> {
    let usage = "bench kafka-source needs --brokers HOST:PORT (scripts/kafka starts one)";
    let addresses = args.brokers.as_deref().ok_or_else(|| CommandFailure::usage(usage))?;
    let brokers = Brokers::open(Some(addresses))?;
    let topic = brokers.create(&format!("tidewire-bench-{}", std::process::id()), PARTITIONS)?;
    let config = KafkaSourceConfig::new(addresses, &topic);
    let results = fill(&config, args.entries).and_then(|()| alternate(args, runtime, dir, &config));
    brokers.remove(&topic);
    Ok(results?)
}

fn alternate(
    args: &BenchArgs,
    runtime: &Runtime,
    dir: &Path,
    config: &KafkaSourceConfig,
) -> Result<SourceComparison, Error> {
    let (messages, rounds) = (args.entries, if args.quick { 1 } else { ROUNDS });
    let rate = |took: Duration| messages as f64 / took.as_secs_f64();
    // An uncounted run warms up the brokers.
    consume(config, messages)?;
    let (mut consumer, mut source) = (Vec::new(), Vec::new());
    for round in 0..rounds {
        // Each side goes first in every other round.
        for is_source in [round % 2 == 0, round % 2 == 1] {
            if is_source {
                source.push(rate(runtime.block_on(store(&dir.join(round.to_string()), config, messages))?));
            } else {
                consumer.push(rate(consume(config, messages)?));
            }
        }
    }
    Ok(SourceComparison {
        messages,
        value_bytes: VALUE_BYTES,
        rounds,
        ratio: Quartiles::of(source.iter().zip(&consumer).map(|(source, consumer)| source / consumer)),
        consumer_messages_per_second: Quartiles::of(consumer),
        source_messages_per_second: Quartiles::of(source),
    })
}

/// Writes messages with distinct keys to the topic.
fn fill(config: &KafkaSourceConfig, messages: u64) -> Result<(), Error> {
    let client = KafkaConfig::new(&config.brokers, &config.topic).client()?;
    let producer: BaseProducer = client.create().map_err(kafka_error)?;
    for number in 0..messages {
        let key = format!("key-{number:09}");
        let record = BaseRecord::to(&config.topic).key(&key).payload(&[b'v'; VALUE_BYTES]);
        producer.send(record).map_err(|(error, _)| kafka_error(error))?;
        // This keeps the client's queue from filling up.
        if number % 20_000 == 0 {
            producer.flush(TIMEOUT).map_err(kafka_error)?;
        }
    }
    producer.flush(TIMEOUT).map_err(kafka_error)
}

/// Returns the time from creating a consumer until it has polled the last message.
fn consume(config: &KafkaSourceConfig, messages: u64) -> Result<Duration, Error> {
    let began = Instant::now();
    let consumer: BaseConsumer = config.client()?.create().map_err(kafka_error)?;
    // Without this request and the explicit offsets, the client would spend a part of the run waiting on its timers.
    consumer.fetch_metadata(Some(&config.topic), TIMEOUT).map_err(kafka_error)?;
    let mut partitions = TopicPartitionList::new();
    for partition in 0..PARTITIONS {
        partitions.add_partition_offset(&config.topic, partition, Offset::Offset(0)).map_err(kafka_error)?;
    }
    consumer.assign(&partitions).map_err(kafka_error)?;
    let mut count = 0;
    while count < messages {
        match consumer.poll(Duration::from_millis(100)) {
            Some(Ok(_)) => count += 1,
            _ if began.elapsed() < TIMEOUT => {}
            _ => {
                let message = format!("the consumer received only {count} of {messages} messages in time");
                return Err(Error::new(ErrorKind::Unavailable, message));
            }
        }
    }
    Ok(began.elapsed())
}

/// Returns the time from adding the source to a new site until the last message is durable and visible.
async fn store(dir: &Path, config: &KafkaSourceConfig, messages: u64) -> Result<Duration, Error> {
    let mut site = LocalSite::start("reader", dir).await?;
    let (cluster, tree) = site.cluster().zip(site.tree()).ok_or_else(Error::shutting_down)?;
    let began = Instant::now();
    cluster.add_source(tree.identity().tree.as_str(), "bench", KafkaSource::new(config.clone())?).await?;
    // The position of the source is one more entry.
    arrive(tree, messages + 1, began + TIMEOUT).await?;
    let took = began.elapsed();
    site.shutdown().await?;
    remove_all(&RealDisk, &Tasks::new(Threads::Inline), dir).map_err(|error| {
        Error::new(ErrorKind::Unavailable, "cannot write to the current directory").with_source(error)
    })?;
    Ok(took)
}

fn kafka_error(error: KafkaError) -> Error {
    Error::new(ErrorKind::Unavailable, "the Kafka client failed; check --brokers").with_source(error)
}

/// Formats the results as a table.
pub(super) fn table(results: &SourceComparison) -> String {
    let mut table = Table::new(["READER", "MESSAGES", "ROUNDS", "MESSAGES/S", "QUARTILES"]);
    let rows = [
        ("bare consumer", results.consumer_messages_per_second),
        ("source", results.source_messages_per_second),
    ];
    for (name, Quartiles { first, median, third }) in rows {
        table.row([
            name.to_owned(),
            results.messages.to_string(),
            results.rounds.to_string(),
            format!("{median:.0}"),
            format!("{first:.0} to {third:.0}"),
        ]);
    }
    let Quartiles { first, median, third } = results.ratio;
    format!("{table}\nsource / bare consumer, round by round: {median:.3} ({first:.3} to {third:.3})\n")
}
