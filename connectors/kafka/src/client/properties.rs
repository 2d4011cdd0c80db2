//! Builds the librdkafka configurations that the guarantees of sinks and sources depend on.

use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::KafkaError;
use tidewire_connectors_base::{InvalidSettings, text_file};
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_source::SourceError;

use super::faults::from_sink_error;
use super::fetch_size::{FETCH_BYTES, FetchFactor, MESSAGE_OVERHEAD, limit_fetches};
use crate::config::source::KafkaSourceConfig;
use crate::config::{KafkaConfig, OWNED, SecurityProtocol};

/// The librdkafka properties that the source's guarantees depend on, in addition to [`OWNED`].
const OWNED_BY_SOURCE: &[&str] = &[
    "auto.offset.reset",
    "enable.auto.commit",
    "enable.partition.eof",
    "isolation.level",
    "queued.max.messages.kbytes",
];

/// The property for the maximum size of a batch, in bytes.
const BATCH_SIZE: &str = "batch.size";
const BATCH_BYTES: usize = 1_000_000;

/// The two names of the property for the number of requests in flight to a broker.
const IN_FLIGHT: [&str; 2] = ["max.in.flight.requests.per.connection", "max.in.flight"];
/// The default and the maximum of that number for an idempotent producer.
const MOST_IN_FLIGHT: usize = 5;

/// The lower bound of the transaction timeout.
pub(crate) const SHORTEST_PATIENCE: Duration = Duration::from_secs(15);

/// Reduces the batch size to a quarter of a batch that the topic rejected.
pub(crate) fn shrink_batches(config: &mut KafkaConfig, refused: usize) {
    let now = config.librdkafka.get(BATCH_SIZE).and_then(|bytes| bytes.parse().ok()).unwrap_or(BATCH_BYTES);
    let smaller = (refused.min(now) / 4).max(1);
    config.librdkafka.insert(BATCH_SIZE.to_owned(), smaller.to_string());
}

/// Returns how many requests the producer may have in flight to a broker. More lookups than that must not use it at once,
/// or they would time out in its queue.
///
/// A broker that does not know a producer accepts any sequence number from it. A new leader can therefore refuse a put,
/// and store the delete that was sent behind it. In a transaction, the sink notices that and aborts. Without one,
/// consumers would see it, so each request waits for the response to the previous one.
pub(super) fn requests_in_flight(config: &KafkaConfig) -> usize {
    let given = IN_FLIGHT.iter().find_map(|key| config.librdkafka.get(*key)?.parse::<usize>().ok());
    let default = if config.is_exactly_once() { MOST_IN_FLIGHT } else { 1 };
    given.unwrap_or(default).clamp(1, MOST_IN_FLIGHT)
}

/// Returns the base configuration, which is enough for metadata and admin requests.
pub(crate) fn plain(config: &KafkaConfig) -> Result<ClientConfig, SinkError> {
    let mut client = ClientConfig::new();
    client.set("bootstrap.servers", &config.brokers).set("client.id", "tidewire");
    secure(config, &mut client)?;
    for (key, value) in &config.librdkafka {
        client.set(key, value);
    }
    // `ConnectionReports` needs the log entries about closed connections.
    client
        .set_log_level(RDKafkaLogLevel::Info)
        .set("log.connection.close", "true")
        .set("log.thread.name", "false");
    Ok(client)
}

/// The settings of a client that reads single partitions.
pub(crate) fn consumer(config: &KafkaConfig) -> Result<ClientConfig, SinkError> {
    let mut client = plain(config)?;
    client
        // librdkafka requires a group ID, although this client joins no group and commits no offsets.
        .set("group.id", "tidewire")
        .set("enable.auto.commit", "false")
        .set("allow.auto.create.topics", "false")
        .set("auto.offset.reset", "earliest")
        .set("enable.partition.eof", "true")
        // Read from the leader, because a follower that lags reports the end of a partition too early.
        .remove("client.rack")
        // An open transaction of another program hides nothing.
        .set("isolation.level", "read_uncommitted")
        .set("fetch.wait.max.ms", "100")
        .set("queued.max.messages.kbytes", "8192");
    limit_fetches(config, &mut client, FETCH_BYTES);
    Ok(client)
}

/// Returns the configuration of a producer that never drops, skips or reorders a message.
pub(crate) fn producer(config: &KafkaConfig) -> Result<ClientConfig, SinkError> {
    let mut client = plain(config)?;
    let kbytes = config.queue_bytes.get() / 1_024;
    let messages = (config.queue_bytes.get() / MESSAGE_OVERHEAD).max(1);
    // The broker says how large a message may be; the batch stays below what brokers take by default.
    // A request carries one batch, so only the bytes limit a batch, and small messages can fill it too.
    // Only the statistics show that a quota throttles the client.
    for (key, value) in [
        ("message.max.bytes", 33_554_432),
        (BATCH_SIZE, BATCH_BYTES),
        ("batch.num.messages", 1_000_000),
        ("statistics.interval.ms", 1_000),
    ] {
        if client.get(key).is_none() {
            client.set(key, value.to_string());
        }
    }
    // The properties reach librdkafka in no fixed order, so only one of the names may be set.
    if IN_FLIGHT.iter().all(|key| client.get(key).is_none()) {
        client.set(IN_FLIGHT[0], requests_in_flight(config).to_string());
    }
    client
        .set("acks", "all")
        .set("enable.idempotence", "true")
        // A rejected batch stops the client. No later batch is sent, and the broker rejects those already in flight
        // because a sequence number is missing.
        .set("enable.gapless.guarantee", "true")
        // Waits for ever: the pump reports the stall, and no message is dropped.
        .set("message.timeout.ms", "0")
        .set("allow.auto.create.topics", "false")
        // Lookups of a partition's end offset must include open transactions.
        .set("isolation.level", "read_uncommitted")
        .set("compression.type", config.compression.name())
        .set("queue.buffering.max.kbytes", kbytes.to_string())
        .set("queue.buffering.max.messages", messages.to_string());
    Ok(client)
}

/// Returns the configuration of a transactional producer. The brokers abort a transaction after `patience`.
pub(crate) fn transactional(
    config: &KafkaConfig,
    id: &str,
    patience: Duration,
) -> Result<ClientConfig, SinkError> {
    let mut client = producer(config)?;
    client
        .set("transactional.id", id)
        .set("transaction.timeout.ms", patience.as_millis().to_string())
        // What is not delivered by then is aborted.
        .set("message.timeout.ms", patience.as_millis().to_string());
    Ok(client)
}

fn secure(config: &KafkaConfig, client: &mut ClientConfig) -> Result<(), SinkError> {
    let Some(security) = &config.security else { return Ok(()) };
    let protocol = match security.protocol {
        SecurityProtocol::Ssl => "ssl",
        SecurityProtocol::SaslSsl => "sasl_ssl",
        SecurityProtocol::SaslPlaintext => "sasl_plaintext",
    };
    client.set("security.protocol", protocol);
    let files = [
        ("ssl.ca", &security.ca_file),
        ("ssl.certificate", &security.certificate_file),
        ("ssl.key", &security.key_file),
    ];
    for (key, file) in files {
        if let Some(file) = file {
            match text_file::read_if_converted(file) {
                Some(text) => client.set(format!("{key}.pem"), text),
                None => client.set(format!("{key}.location"), file.to_string_lossy()),
            };
        }
    }
    #[cfg(feature = "kafka-full")]
    if security.ca_file.is_none() && security.protocol != SecurityProtocol::SaslPlaintext {
        super::authorities::trust_system(client);
    }
    if let Some(mechanism) = &security.mechanism {
        client.set("sasl.mechanism", mechanism);
    }
    if let Some(username) = &security.username {
        client.set("sasl.username", username);
    }
    if let Some(file) = &security.password_file {
        let password = text_file::read(file).map_err(|error| {
            let said = format!(
                "the password file {} cannot be read; check the path and the permissions",
                file.display()
            );
            SinkError::new(SinkErrorKind::Config, said).with_source(error)
        })?;
        client.set("sasl.password", password.trim_end_matches(['\r', '\n']));
    }
    Ok(())
}

/// Checks that librdkafka accepts every property and its value.
fn check(config: &KafkaConfig, problems: &mut Vec<(&str, String)>) {
    let unread = KafkaConfig { security: None, ..config.clone() };
    let client = match config.is_exactly_once() {
        true => transactional(&unread, "tidewire", SHORTEST_PATIENCE),
        false => producer(&unread),
    };
    let taken = client.map_err(|error| error.to_string()).and_then(|client| {
        client.create_native_config().map(|_| ()).map_err(|error| match error {
            KafkaError::ClientConfig(_, said, key, _) => format!("{key:?}: {said}"),
            other => other.to_string(),
        })
    });
    if let Err(said) = taken {
        problems.push(("librdkafka", said));
    }
}

impl KafkaConfig {
    /// Returns the producer configuration for these settings, for example to compare the sink with other programs.
    ///
    /// # Errors
    /// Fails if the password file cannot be read.
    pub fn client(&self) -> Result<ClientConfig, SinkError> {
        producer(self)
    }

    /// Validates the settings and returns them unchanged. This does not read files or contact the brokers.
    ///
    /// # Errors
    /// Returns one problem for each invalid setting.
    pub fn validate(self) -> Result<Self, InvalidSettings> {
        let mut problems = self.problems();
        if problems.is_empty() {
            check(&self, &mut problems);
        }
        let problems = problems.into_iter().map(|(key, said)| (key.to_owned(), said)).collect();
        InvalidSettings::unless_empty(problems)?;
        Ok(self)
    }
}

impl KafkaSourceConfig {
    /// Returns the consumer configuration for these settings, for example to compare the source with other programs.
    ///
    /// # Errors
    /// Fails if the password file cannot be read.
    pub fn client(&self) -> Result<ClientConfig, SourceError> {
        let shared = self.shared();
        let mut client = consumer(&shared).map_err(|error| from_sink_error(&error))?;
        limit_fetches(&shared, &mut client, FetchFactor::default().bytes(self));
        // By default, a consumer whose queue was full waits a second before it fetches again.
        client.set("fetch.queue.backoff.ms", "5").set("check.crcs", "true");
        // The brokers answer as soon as they have a message, so this only makes empty answers rarer.
        client.set("fetch.wait.max.ms", "500");
        // A former leader that is frozen or cut off causes no error, so nothing else makes the client look for the new one.
        client.set("topic.metadata.refresh.interval.ms", "10000");
        for (key, value) in &self.librdkafka {
            client.set(key, value);
        }
        client
            .set("isolation.level", "read_committed")
            // The client must never jump over offsets that the topic no longer has.
            .set("auto.offset.reset", "error")
            .set("queued.max.messages.kbytes", (self.queue_bytes.get() / 1_024).to_string());
        Ok(client)
    }

    /// Validates the settings and returns them unchanged. This does not read files or contact the brokers.
    ///
    /// # Errors
    /// Returns one problem for each invalid setting.
    pub fn validate(self) -> Result<Self, InvalidSettings> {
        let mut shared = self.shared();
        let mut problems = Vec::new();
        shared.librdkafka.retain(|key, _| {
            let is_owned = OWNED_BY_SOURCE.contains(&key.as_str()) || OWNED.contains(&key.as_str());
            if is_owned {
                let message =
                    format!("{key:?} is managed by the source or has a dedicated setting; remove it here");
                problems.push(("librdkafka".to_owned(), message));
            }
            !is_owned
        });
        problems.extend(shared.validate().err().iter().flat_map(InvalidSettings::problems).cloned());
        InvalidSettings::unless_empty(problems)?;
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::KafkaDelivery;

    fn in_flight(client: &ClientConfig) -> String {
        let native = client.create_native_config().expect("the properties are valid");
        native.get(IN_FLIGHT[0]).expect("the property exists")
    }

    #[test]
    fn only_an_at_least_once_producer_has_one_request_in_flight() {
        let mut config = KafkaConfig::new("localhost:9092", "orders");
        assert_eq!(in_flight(&producer(&config).expect("no file is read")), "1");
        for client in [plain, consumer] {
            assert_ne!(in_flight(&client(&config).expect("no file is read")), "1");
        }
        config.delivery = KafkaDelivery::ExactlyOnce;
        assert_eq!(
            in_flight(&transactional(&config, "id", SHORTEST_PATIENCE).expect("no file is read")),
            "5"
        );
    }

    #[test]
    fn an_operator_can_set_the_requests_in_flight_by_either_name() {
        for key in IN_FLIGHT {
            let mut config = KafkaConfig::new("localhost:9092", "orders");
            config.librdkafka.insert(key.into(), "3".into());
            let client =
                producer(&config.clone().validate().expect("it is allowed")).expect("no file is read");
            assert_eq!(IN_FLIGHT.iter().filter_map(|key| client.get(key)).collect::<Vec<_>>(), ["3"]);
            assert_eq!((in_flight(&client).as_str(), requests_in_flight(&config)), ("3", 3));
        }
    }

    #[test]
    fn the_settings_of_an_operator_reach_every_client() {
        let mut config = KafkaConfig::new("localhost:9092", "orders");
        config.librdkafka.insert("message.max.bytes".into(), "5000000".into());
        for client in [plain, consumer, producer] {
            let client = client(&config).expect("no file is read");
            assert_eq!(client.get("message.max.bytes"), Some("5000000"));
        }
    }
}
