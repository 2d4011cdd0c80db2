//! [`FetchMeter`]: decides how much a source fetches at once. No I/O.
//!
//! The client has one fetch in flight to each broker, so a distant broker needs large ones. But the size of a fetch counts
//! compressed bytes, and the client unpacks a whole response, however full its queue is. JSON often grows fortyfold then.
//! So a source begins with small fetches, and enlarges them only once it has seen how much its messages grow.

use std::collections::BTreeMap;
use std::time::Duration;

use rdkafka::ClientConfig;
use serde::Deserialize;

use crate::config::KafkaConfig;
use crate::config::source::KafkaSourceConfig;

/// The property for the most bytes that a broker returns at once, and its value for every new consumer. By default,
/// librdkafka would fetch as much as its queue holds.
const FETCH_SIZE: &str = "fetch.max.bytes";
pub(super) const FETCH_BYTES: u64 = 1 << 20;
/// The property for the largest response. librdkafka refuses a larger fetch.
const RESPONSE_SIZE: &str = "receive.message.max.bytes";
/// The two names of the property for the most bytes of one partition.
const PARTITION_FETCH_SIZE: [&str; 2] = ["max.partition.fetch.bytes", "fetch.message.max.bytes"];
/// A source begins with this part of `queue_bytes`, if that is more.
const FETCHES_IN_QUEUE: u64 = 32;
/// The most that fetches grow. If the producers suddenly begin to compress, one fetch takes this many times the memory
/// that a small one would.
const MAX_FACTOR: u64 = 4;
/// The approximate memory overhead of a queued message in the client: its record and five headers.
pub(super) const MESSAGE_OVERHEAD: u64 = 512;
/// Below this round-trip time, small fetches are fast enough.
const DISTANT: Duration = Duration::from_millis(5);
/// Changing the size needs a new client, which takes about ten round trips. That pays off for a backlog of this many fetches.
const LONG_BACKLOG: u64 = 32;

/// Sets the size of a fetch, unless the operator has. A larger batch still arrives, in a response of its own.
pub(super) fn limit_fetches(config: &KafkaConfig, client: &mut ClientConfig, bytes: u64) {
    if !config.librdkafka.contains_key(FETCH_SIZE) {
        // librdkafka refuses a fetch size below this property.
        let least = client.get("message.max.bytes").and_then(|bytes| bytes.parse().ok());
        client.set(FETCH_SIZE, bytes.max(least.unwrap_or(0)).to_string());
    }
}

/// The size of a source's fetches, as a multiple of the size with which it begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FetchFactor(u64);

impl Default for FetchFactor {
    fn default() -> Self {
        Self(1)
    }
}

impl FetchFactor {
    pub(crate) fn bytes(self, config: &KafkaSourceConfig) -> u64 {
        self.0 * FETCH_BYTES.max(config.queue_bytes.get() / FETCHES_IN_QUEUE)
    }

    /// Enlarges the fetches of a client, also for a topic with one partition.
    pub(super) fn apply(self, config: &KafkaSourceConfig, client: &mut ClientConfig) {
        if self > Self::default() {
            limit_fetches(&config.shared(), client, self.bytes(config));
            if PARTITION_FETCH_SIZE.iter().all(|name| client.get(name).is_none()) {
                client.set(PARTITION_FETCH_SIZE[0], self.bytes(config).to_string());
            }
        }
    }
}

/// The parts of the client's statistics that describe its fetches. The totals count from the start of the client.
#[derive(Debug, Default, Deserialize)]
struct FetchStatistics {
    rx_bytes: u64,
    rxmsgs: u64,
    /// The bytes of keys and values, after decompression.
    rxmsg_bytes: u64,
    brokers: BTreeMap<String, BrokerStatistics>,
}

#[derive(Debug, Deserialize)]
struct BrokerStatistics {
    rxbytes: u64,
    rtt: RoundTripMicros,
}

#[derive(Debug, Deserialize)]
struct RoundTripMicros {
    min: u64,
}

/// What a client has fetched between two of its reports.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchSample {
    wire_bytes: u64,
    memory_bytes: u64,
    messages: u64,
    /// The quickest response of the broker that has sent most.
    round_trip: Duration,
}

impl FetchSample {
    /// Returns the size that a source should change to, if any. `unread` is the number of messages in its backlog.
    ///
    /// It grows to the largest size at which one decompressed fetch fits into `queue_bytes`. It shrinks at twice that, so that
    /// messages near the bound do not make it alternate.
    pub(crate) fn better_factor(
        &self,
        config: &KafkaSourceConfig,
        current: FetchFactor,
        unread: u64,
    ) -> Option<FetchFactor> {
        if [FETCH_SIZE, RESPONSE_SIZE].iter().any(|name| config.librdkafka.contains_key(*name)) {
            return None;
        }
        let growth = self.memory_bytes.div_ceil(self.wire_bytes).max(1);
        let room = config.queue_bytes.get() / growth / FetchFactor::default().bytes(config);
        let fitting = FetchFactor(1 << room.clamp(1, MAX_FACTOR).ilog2());
        if current.bytes(config) * growth > 2 * config.queue_bytes.get() {
            return (fitting < current).then_some(fitting);
        }
        let backlog_bytes = unread.saturating_mul(self.wire_bytes) / self.messages;
        let is_worthwhile =
            self.round_trip >= DISTANT && backlog_bytes >= LONG_BACKLOG * current.bytes(config);
        (is_worthwhile && fitting > current).then_some(fitting)
    }
}

/// Turns the statistics of a client into samples.
#[derive(Debug, Default)]
pub(super) struct FetchMeter {
    /// The totals at the end of the last sample.
    sampled: FetchStatistics,
    sample: Option<FetchSample>,
}

impl FetchMeter {
    pub(super) fn read_statistics(&mut self, json: &[u8]) {
        let Ok(totals) = serde_json::from_slice::<FetchStatistics>(json) else { return };
        let wire_bytes = totals.rx_bytes.saturating_sub(self.sampled.rx_bytes);
        let messages = totals.rxmsgs.saturating_sub(self.sampled.rxmsgs);
        // In less than a fetch, metadata and empty responses would hide the compression.
        if wire_bytes >= FETCH_BYTES && messages > 0 {
            let contents = totals.rxmsg_bytes.saturating_sub(self.sampled.rxmsg_bytes);
            // A broker without new messages holds each fetch back, and would seem distant.
            let busiest = totals.brokers.values().max_by_key(|broker| broker.rxbytes);
            let micros = busiest.map_or(0, |broker| broker.rtt.min);
            let (memory_bytes, round_trip) =
                (contents + messages * MESSAGE_OVERHEAD, Duration::from_micros(micros));
            self.sample = Some(FetchSample { wire_bytes, memory_bytes, messages, round_trip });
            self.sampled = totals;
        }
    }

    pub(super) fn take_sample(&mut self) -> Option<FetchSample> {
        self.sample.take()
    }
}

#[cfg(test)]
mod tests {
    use tidewire_core::units::ByteSize;

    use super::*;

    fn config() -> KafkaSourceConfig {
        KafkaSourceConfig::new("localhost:9092", "orders")
    }

    /// Returns the sample of 10 MB that held messages of `bytes`, compressed by a factor of `ratio`.
    fn sample(bytes: u64, ratio: u64, round_trip_ms: u64) -> FetchSample {
        let statistics = serde_json::json!({
            "rx_bytes": 10_000_000,
            "rxmsgs": 10_000_000 * ratio / bytes,
            "rxmsg_bytes": 10_000_000 * ratio,
            "brokers": {
                "idle": {"rxbytes": 900, "rtt": {"min": 500_000}},
                "busy": {"rxbytes": 10_000_000, "rtt": {"min": round_trip_ms * 1_000}},
            },
        });
        let mut meter = FetchMeter::default();
        meter.read_statistics(statistics.to_string().as_bytes());
        let sample = meter.take_sample().expect("it is more than a fetch");
        meter.read_statistics(statistics.to_string().as_bytes());
        assert!(meter.take_sample().is_none(), "nothing more has arrived");
        sample
    }

    #[test]
    fn fetches_grow_for_a_long_backlog_on_a_distant_broker_as_far_as_memory_allows() {
        for (current, (bytes, ratio, round_trip_ms), unread, expected) in [
            (1, (256, 1, 40), 10_000_000, Some(4)),
            (1, (5_000, 10, 40), 10_000_000, Some(2)),
            (1, (5_000, 40, 40), 10_000_000, None),
            (1, (20, 1, 40), 10_000_000, None),
            (1, (256, 1, 1), 10_000_000, None),
            (1, (256, 1, 40), 50_000, None),
            (4, (256, 1, 1), 0, None),
            (4, (5_000, 10, 40), 10_000_000, None),
            (4, (5_000, 40, 40), 0, Some(1)),
        ] {
            let found =
                sample(bytes, ratio, round_trip_ms).better_factor(&config(), FetchFactor(current), unread);
            assert_eq!(
                found,
                expected.map(FetchFactor),
                "{current}, {bytes}, {ratio}, {round_trip_ms}, {unread}"
            );
        }
    }

    #[test]
    fn a_size_that_the_operator_has_set_never_changes() {
        for name in [FETCH_SIZE, RESPONSE_SIZE] {
            let mut config = config();
            config.librdkafka.insert(name.into(), "2000000".into());
            assert_eq!(sample(256, 1, 40).better_factor(&config, FetchFactor::default(), 10_000_000), None);
        }
    }

    #[test]
    fn a_fetch_is_much_smaller_than_the_queue_unless_the_operator_says_otherwise() {
        for (queue_mib, factor, property, expected) in [
            (32, 1, None, 1 << 20),
            (32, 4, None, 4 << 20),
            (1, 1, None, 1 << 20),
            (256, 1, None, 8 << 20),
            (1_024, 4, None, 128 << 20),
            (32, 1, Some((FETCH_SIZE, 5_000_000)), 5_000_000),
            (32, 1, Some(("message.max.bytes", 3_000_000)), 3_000_000),
        ] {
            let mut config = config();
            config.queue_bytes = ByteSize::new(queue_mib << 20);
            config
                .librdkafka
                .extend(property.map(|(key, bytes): (&str, u32)| (key.into(), bytes.to_string())));
            let mut client = config.client().expect("no file is read");
            FetchFactor(factor).apply(&config, &mut client);
            assert_eq!(client.get(FETCH_SIZE), Some(expected.to_string().as_str()));
            client.create::<rdkafka::consumer::BaseConsumer>().expect("the properties fit together");
        }
    }
}
