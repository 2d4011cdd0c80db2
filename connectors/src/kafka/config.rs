//! [`KafkaConfig`]: the settings of a Kafka sink, and their rules.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize};
use tidewire_core::error::SinkError;
use tidewire_core::units::{ByteSize, HumanDuration};

use super::client;
use super::topic;
use crate::InvalidSettings;
use crate::format::{ColumnType, FormatName, FormatSettings, HeaderName};

/// The formats that [`KafkaConfig::value`] can select. [`FormatName`] has more.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ValueFormat {
    /// The bytes of the value, as they were written.
    #[default]
    Value,
    /// The change as JSON, as `watch` prints it.
    Json,
}

/// The compression codec for batches of messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Compression {
    /// No compression.
    #[default]
    None,
    /// LZ4.
    Lz4,
    /// Snappy.
    Snappy,
    /// Zstandard.
    Zstd,
}

impl Compression {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Lz4 => "lz4",
            Self::Snappy => "snappy",
            Self::Zstd => "zstd",
        }
    }
}

/// The delivery guarantee of a Kafka sink.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KafkaDelivery {
    /// Every change is delivered, and may be delivered again after a failure.
    #[default]
    AtLeastOnce,
    /// Consumers that read only committed messages see every change exactly once, even after a failure.
    ExactlyOnce,
}

/// How the connection to the brokers is protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SecurityProtocol {
    /// TLS.
    Ssl,
    /// SASL authentication over TLS.
    SaslSsl,
    /// SASL authentication without TLS. Anyone on the network path can read everything.
    SaslPlaintext,
}

/// TLS and authentication settings. Requires the `kafka-full` feature. Secrets are read from files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KafkaSecurity {
    /// `ssl`, `sasl_ssl` or `sasl_plaintext`.
    pub protocol: SecurityProtocol,
    /// The CA certificates for verifying the brokers. Defaults to those of the system.
    #[serde(default)]
    pub ca_file: Option<PathBuf>,
    /// The client certificate, for brokers that require one.
    #[serde(default)]
    pub certificate_file: Option<PathBuf>,
    /// The private key of the client certificate.
    #[serde(default)]
    pub key_file: Option<PathBuf>,
    /// The SASL mechanism: `PLAIN`, `SCRAM-SHA-256` or `SCRAM-SHA-512`.
    #[serde(default)]
    pub mechanism: Option<String>,
    /// The user name.
    #[serde(default)]
    pub username: Option<String>,
    /// The file that holds the password.
    #[serde(default)]
    pub password_file: Option<PathBuf>,
}

/// The settings of a Kafka sink.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KafkaConfig {
    /// A comma-separated list of `host:port` broker addresses. Required.
    pub brokers: String,
    /// The topic to write to. `{tree}` is replaced by the name of the tree. Defaults to `{tree}`.
    #[serde(default = "default_topic")]
    pub topic: String,
    /// The format of message values if `format` is not set. Defaults to `value`.
    #[serde(default)]
    pub value: ValueFormat,
    /// The format of message values. Defaults to the one that `value` selects.
    #[serde(default)]
    pub format: Option<FormatName>,
    /// Whether each message includes its schema. See [`FormatSettings::schemas_enable`].
    #[serde(default)]
    pub schemas_enable: Option<bool>,
    /// The fields of values that become columns. See [`FormatSettings::columns`].
    #[serde(default)]
    pub columns: BTreeMap<String, ColumnType>,
    /// The headers to send. See [`FormatSettings::message_headers`]. The sink always needs `hlc` to recognize its
    /// topic.
    #[serde(default)]
    pub message_headers: Option<Vec<HeaderName>>,
    /// Whether to create the topic if it is missing. Defaults to `true`.
    #[serde(default = "default_true")]
    pub create_topic: bool,
    /// The partition count of a topic that the sink creates, 1 to 10,000. Defaults to the brokers' setting.
    #[serde(default)]
    pub partitions: Option<u32>,
    /// The replication factor of a topic that the sink creates, 1 to 100. Defaults to the brokers' setting.
    #[serde(default)]
    pub replication: Option<u16>,
    /// The compression codec for batches. Defaults to `none`.
    #[serde(default)]
    pub compression: Compression,
    /// The delivery guarantee. Defaults to `at_least_once`.
    #[serde(default)]
    pub delivery: KafkaDelivery,
    /// How long a transaction stays open with `exactly_once`, 10 ms to 10 s. Defaults to 250 ms. It is committed
    /// earlier if no change arrives for 5 ms, and later if the changes span many partitions.
    #[serde(default = "default_interval")]
    pub transaction_interval: HumanDuration,
    /// The topic that records the sink's position. `{cluster}`, `{tree}` and `{sink}` are replaced by the names. With
    /// `exactly_once` it is also the transactional ID and defaults to `tidewire.{cluster}.{tree}.{sink}`. Otherwise
    /// there is none by default.
    #[serde(default)]
    pub progress_topic: Option<String>,
    /// The client's buffer for keys and values, 64 KiB to 1 GiB. The sink waits while it is full. Defaults to 32 MiB.
    #[serde(default = "default_queue")]
    pub queue_bytes: ByteSize,
    /// If messages are pending and none is acknowledged for this long, the sink reports an error and retries. From 1 s
    /// to 1 h. Defaults to 60 s.
    #[serde(default = "default_stall")]
    pub stall_after: HumanDuration,
    /// How long the sink waits for the brokers and the topic when it starts, 1 s to 10 min. Defaults to 30 s.
    #[serde(default = "default_connect")]
    pub connect_timeout: HumanDuration,
    /// How often the sink checks the partition count, 100 ms to 1 h. Defaults to 30 s.
    #[serde(default = "default_check")]
    pub partition_check: HumanDuration,
    /// TLS and authentication. By default, neither is used.
    #[serde(default)]
    pub security: Option<KafkaSecurity>,
    /// Additional librdkafka properties. Those that the sink's guarantees depend on are rejected.
    #[serde(default, deserialize_with = "plain_values")]
    pub librdkafka: BTreeMap<String, String>,
}

fn default_topic() -> String {
    "{tree}".to_owned()
}

const fn default_true() -> bool {
    true
}

const fn default_queue() -> ByteSize {
    ByteSize::new(32 << 20)
}

fn default_interval() -> HumanDuration {
    Duration::from_millis(250).into()
}

fn default_stall() -> HumanDuration {
    Duration::from_secs(60).into()
}

fn default_connect() -> HumanDuration {
    Duration::from_secs(30).into()
}

fn default_check() -> HumanDuration {
    Duration::from_secs(30).into()
}

/// Takes numbers and booleans too, because `linger.ms = 20` is how people write it.
pub(super) fn plain_values<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "a string, a whole number or a boolean")]
    enum Plain {
        Text(String),
        Number(i64),
        Flag(bool),
    }
    let values = BTreeMap::<String, Plain>::deserialize(from)?;
    let text = |value| match value {
        Plain::Text(text) => text,
        Plain::Number(number) => number.to_string(),
        Plain::Flag(flag) => flag.to_string(),
    };
    Ok(values.into_iter().map(|(key, value)| (key, text(value))).collect())
}

impl KafkaConfig {
    /// Creates the default settings for `brokers` and `topic`.
    pub fn new(brokers: impl Into<String>, topic: impl Into<String>) -> Self {
        Self {
            brokers: brokers.into(),
            topic: topic.into(),
            value: ValueFormat::default(),
            format: None,
            schemas_enable: None,
            columns: BTreeMap::new(),
            message_headers: None,
            create_topic: default_true(),
            partitions: None,
            replication: None,
            compression: Compression::default(),
            delivery: KafkaDelivery::default(),
            transaction_interval: default_interval(),
            progress_topic: None,
            queue_bytes: default_queue(),
            stall_after: default_stall(),
            connect_timeout: default_connect(),
            partition_check: default_check(),
            security: None,
            librdkafka: BTreeMap::new(),
        }
    }

    /// Returns the format settings.
    pub(super) fn format(&self) -> FormatSettings {
        let of_value = match self.value {
            ValueFormat::Value => FormatName::Value,
            ValueFormat::Json => FormatName::Json,
        };
        FormatSettings {
            format: self.format.unwrap_or(of_value),
            schemas_enable: self.schemas_enable,
            columns: self.columns.clone(),
            message_headers: self.message_headers.clone(),
        }
    }

    /// Returns the producer configuration for these settings, for example to compare the sink with other programs.
    ///
    /// # Errors
    /// Fails if the password file cannot be read.
    pub fn client(&self) -> Result<rdkafka::ClientConfig, SinkError> {
        client::producer(self)
    }

    /// Whether each change is to arrive once.
    pub(super) fn is_exactly_once(&self) -> bool {
        self.delivery == KafkaDelivery::ExactlyOnce
    }

    /// Validates the settings and returns them unchanged. This does not read files or contact the brokers.
    ///
    /// # Errors
    /// Returns one problem for each invalid setting.
    pub fn validate(self) -> Result<Self, InvalidSettings> {
        let mut problems = Vec::new();
        self.check_destination(&mut problems);
        self.check_ranges(&mut problems);
        self.check_security(&mut problems);
        problems.extend(self.format().problems());
        if self.value == ValueFormat::Json && self.format.is_some_and(|format| format != FormatName::Json) {
            problems.push(("value", "\"json\" conflicts with format; remove value".into()));
        }
        if problems.is_empty() {
            client::check(&self, &mut problems);
        }
        let problems = problems.into_iter().map(|(key, said)| (key.to_owned(), said)).collect();
        InvalidSettings::unless_empty(problems)?;
        Ok(self)
    }

    fn check_destination(&self, problems: &mut Vec<(&str, String)>) {
        if self.brokers.split(',').any(|broker| broker.trim().is_empty()) {
            problems.push(("brokers", "must be a comma-separated list of host:port addresses".into()));
        }
        if let Err(said) = topic::name::check(&self.topic) {
            problems.push(("topic", said));
        }
        if let Some(Err(said)) = self.progress_topic.as_deref().map(topic::name::check_progress) {
            problems.push(("progress_topic", said));
        }
        let owned = self.librdkafka.keys().filter(|key| client::OWNED.contains(&key.as_str()));
        problems.extend(owned.map(|key| {
            let said = format!("{key:?} is managed by the sink or has a dedicated setting; remove it here");
            ("librdkafka", said)
        }));
    }

    fn check_ranges(&self, problems: &mut Vec<(&str, String)>) {
        let given = |given: Option<String>| given.unwrap_or_default();
        if self.partitions.is_some_and(|count| !(1..=10_000).contains(&count)) {
            let count = given(self.partitions.map(|count| count.to_string()));
            problems.push(("partitions", format!("{count} is out of range; allowed: 1 to 10000")));
        }
        if self.replication.is_some_and(|count| !(1..=100).contains(&count)) {
            let count = given(self.replication.map(|count| count.to_string()));
            problems.push(("replication", format!("{count} is out of range; allowed: 1 to 100")));
        }
        if !(64 << 10..=1 << 30).contains(&self.queue_bytes.get()) {
            let said = format!("{} is out of range; allowed: 64KiB to 1GiB", self.queue_bytes);
            problems.push(("queue_bytes", said));
        }
        let spans = [
            ("stall_after", self.stall_after, 1_000, 3_600),
            ("connect_timeout", self.connect_timeout, 1_000, 600),
            ("partition_check", self.partition_check, 100, 3_600),
            ("transaction_interval", self.transaction_interval, 10, 10),
        ];
        for (key, given, least_ms, most_secs) in spans {
            let (least, most) = (Duration::from_millis(least_ms), Duration::from_secs(most_secs));
            if !(least..=most).contains(&given.get()) {
                let (least, most) = (HumanDuration::from(least), HumanDuration::from(most));
                problems.push((key, format!("{given} is out of range; allowed: {least} to {most}")));
            }
        }
    }

    fn check_security(&self, problems: &mut Vec<(&str, String)>) {
        const MECHANISMS: &[&str] = &["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"];
        let Some(security) = &self.security else { return };
        if !cfg!(feature = "kafka-full") {
            let said = "this build has neither TLS nor SASL for Kafka; build with the feature `full`";
            problems.push(("security", said.into()));
        }
        let logs_in = security.protocol != SecurityProtocol::Ssl;
        let complete =
            security.mechanism.is_some() && security.username.is_some() && security.password_file.is_some();
        if logs_in && !complete {
            problems.push(("security", "SASL requires mechanism, username and password_file".into()));
        }
        if let Some(name) = security.mechanism.as_deref().filter(|name| !MECHANISMS.contains(name)) {
            let said = format!("mechanism {name:?} is not known; allowed: {}", MECHANISMS.join(", "));
            problems.push(("security", said));
        }
        if security.certificate_file.is_some() != security.key_file.is_some() {
            problems.push(("security", "certificate_file and key_file must both be set".into()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The problems of settings that are given as JSON beside the brokers.
    fn problems(more: serde_json::Value) -> Result<KafkaConfig, String> {
        let mut given = serde_json::json!({"brokers": "localhost:9092"});
        given.as_object_mut().unwrap().append(&mut more.as_object().unwrap().clone());
        let config: KafkaConfig = serde_json::from_value(given).map_err(|error| error.to_string())?;
        config.validate().map_err(|invalid| invalid.to_string())
    }

    #[test]
    fn what_is_given_is_taken_and_the_rest_is_the_default() {
        let plain = problems(serde_json::json!({})).unwrap();
        assert_eq!(plain, KafkaConfig::new("localhost:9092", "{tree}"));
        let given = serde_json::json!({
            "topic": "site.{tree}", "value": "json", "queue_bytes": "1MiB", "stall_after": "5s",
            "librdkafka": {"linger.ms": 20, "socket.keepalive.enable": true},
        });
        let config = problems(given).unwrap();
        assert_eq!((config.value, config.queue_bytes), (ValueFormat::Json, ByteSize::new(1 << 20)));
        assert_eq!(config.librdkafka["linger.ms"], "20");
        assert_eq!(config.client().unwrap().get("linger.ms"), Some("20"));
        assert_eq!(config.client().unwrap().get("message.timeout.ms"), Some("0"));
    }

    #[test]
    fn every_rule_names_its_key_and_what_is_allowed() {
        let json = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
        for (given, said) in [
            (r#"{"brokers": " , "}"#, "brokers: must be a comma-separated"),
            (r#"{"topic": "a b"}"#, "topic: "),
            (r#"{"delivery": "exactly"}"#, "exactly_once"),
            (r#"{"transaction_interval": "1ms"}"#, "allowed: 10ms to 10s"),
            (r#"{"progress_topic": "{sink}/{topic}"}"#, "progress_topic: "),
            (r#"{"partitions": 0}"#, "allowed: 1 to 10000"),
            (r#"{"replication": 0}"#, "allowed: 1 to 100"),
            (r#"{"queue_bytes": "1KiB"}"#, "allowed: 64KiB to 1GiB"),
            (r#"{"stall_after": "1ms"}"#, "allowed: 1s to 1h"),
            (r#"{"partition_check": "1ms"}"#, "allowed: 100ms to 1h"),
            (r#"{"unknown": 1}"#, "unknown field `unknown`"),
            (r#"{"librdkafka": {"no.such.setting": 1}}"#, "no.such.setting"),
            (r#"{"librdkafka": {"linger.ms": "soon"}}"#, "linger.ms"),
        ] {
            let problem = problems(json(given)).unwrap_err();
            assert!(problem.contains(said), "{given}: {problem}");
        }
    }

    #[test]
    fn what_the_promises_rest_on_cannot_be_overridden() {
        for key in
            ["enable.idempotence", "acks", "message.timeout.ms", "partitioner", "enable.gapless.guarantee"]
        {
            let problem = problems(serde_json::json!({"librdkafka": {key: "false"}})).unwrap_err();
            assert!(problem.contains(key) && problem.contains("managed by the sink"), "{problem}");
        }
    }

    #[test]
    fn tls_and_login_are_complete_or_refused_and_need_a_full_build() {
        let security = |given: serde_json::Value| problems(serde_json::json!({"security": given}));
        let whole = serde_json::json!({
            "protocol": "sasl_ssl", "mechanism": "SCRAM-SHA-512", "username": "tidewire", "password_file": "/secret",
        });
        if cfg!(feature = "kafka-full") {
            security(whole).unwrap();
            let problem = security(serde_json::json!({"protocol": "sasl_ssl"})).unwrap_err();
            assert!(problem.contains("mechanism, username and password_file"), "{problem}");
            let problem = security(serde_json::json!({"protocol": "ssl", "key_file": "/key"})).unwrap_err();
            assert!(problem.contains("must both be set"), "{problem}");
        } else {
            let problem = security(whole).unwrap_err();
            assert!(problem.contains("feature `full`"), "{problem}");
        }
    }
}
