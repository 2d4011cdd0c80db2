//! Measures the peak memory of consumers that find a compressed backlog. Each runs in a process of its own.

use std::process::Command;
use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use tokio::time::Instant;

use super::PATIENCE;
use crate::client::fetch_size::FetchFactor;
use crate::client::reader::{PartitionRead, TopicReader};
use crate::client::sharing::caller::CallerHandle;
use crate::client::source_consumer::{POLL_TIME, Polled, Purpose, SourceConsumer};
use crate::tests::real_brokers::Brokers;
use crate::{KafkaConfig, KafkaSourceConfig};

const PARTITIONS: i32 = 16;
/// With this variable set to `CLIENT BROKERS TOPIC`, the test is the process that reads.
const READER: &str = "TIDEWIRE_TEST_READER";
/// The time in which a client fetches ahead while nothing takes its messages.
const PAUSE: Duration = Duration::from_secs(3);

#[expect(clippy::disallowed_methods, reason = "the file is the kernel's")]
fn peak_mib() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim_end_matches("kB").trim().parse::<usize>().unwrap() >> 10
}

/// Takes one message, and checks how much the client has fetched a little later.
fn read_slowly(client: &str, brokers: &str, topic: &str) {
    let (before, deadline) = (peak_mib(), Instant::now() + PATIENCE);
    if client == "source" {
        let consumer = SourceConsumer::open(
            &KafkaSourceConfig::new(brokers, topic),
            topic,
            Purpose::Messages(FetchFactor::default()),
        )
        .unwrap();
        consumer.assign(&[0; PARTITIONS as usize]).unwrap();
        while !matches!(consumer.poll(POLL_TIME).unwrap(), Polled::Message(_)) {
            assert!(Instant::now() < deadline, "no message arrives");
        }
        std::thread::park_timeout(PAUSE);
    } else {
        let (config, (_token, caller)) = (KafkaConfig::new(brokers, topic), CallerHandle::new());
        let reader = TopicReader::committed(&config, topic, &caller).unwrap();
        reader.start_all((0..PARTITIONS).map(|partition| (topic, partition, 0))).unwrap();
        assert!(matches!(reader.next(), Ok(PartitionRead::Message(_))));
        std::thread::park_timeout(PAUSE);
    }
    // The queue of a source holds 32 MiB, and one more fetch may begin before it is full.
    let grown = peak_mib() - before;
    assert!(grown < 160, "the {client} took {grown} MiB");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka: scripts/test services"]
async fn needs_kafka_a_compressed_backlog_takes_little_memory() {
    if let Ok(task) = std::env::var(READER) {
        let words: Vec<&str> = task.split(' ').collect();
        return read_slowly(words[0], words[1], words[2]);
    }
    let brokers = Brokers::given("compressed-backlog");
    brokers.create_topic(PARTITIONS, &[]).await;
    let producer: BaseProducer = ClientConfig::new()
        .set("bootstrap.servers", &brokers.address)
        .set("compression.type", "zstd")
        .create()
        .unwrap();
    // These are 320 MB, and each value shrinks to about a fortieth.
    let (mut value, mut noise) = (vec![b' '; 100_000], 1_u64);
    for number in 0..3_200 {
        for byte in &mut value[..2_500] {
            noise = noise.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            *byte = noise.to_be_bytes()[0];
        }
        producer
            .send(BaseRecord::to(&brokers.topic).partition(number % PARTITIONS).key("k").payload(&value))
            .unwrap();
        if number % 160 == 159 {
            producer.flush(PATIENCE).unwrap();
        }
    }
    for client in ["source", "sink"] {
        let name = "tests::traffic::memory::needs_kafka_a_compressed_backlog_takes_little_memory";
        let output = Command::new(std::env::current_exe().unwrap())
            .args(["--ignored", "--exact", name])
            .env(READER, format!("{client} {} {}", brokers.address, brokers.topic))
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains("1 passed"), "{text}");
    }
    brokers.delete_topic().await;
}
