//! [`KafkaConfig`]: the settings of a Kafka sink, and their rules.

mod events;
pub(crate) mod oauth;
pub(crate) mod registry;
pub(crate) mod source;
pub(crate) mod table_names;
pub(crate) mod topic_names;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize};
use tidewire_connectors_base::format::{
    ColumnType, FormatName, FormatSettings, HeaderName, OnNewColumn, SetOp, TableRules,
};
use tidewire_connectors_base::internal::{DecimalEncoding, OutboxConfig, TimeEncoding, UnwrapConfig};
use tidewire_connectors_base::settings::bounds::{between, mib, millis, seconds};
use tidewire_connectors_base::{format_option, settings};
use tidewire_core::units::{ByteSize, HumanDuration};

pub(crate) use self::events::ROUTE;
use self::oauth::KafkaOAuth;
use self::registry::SchemaRegistryConfig;

/// The librdkafka properties that users cannot override, because the sink sets them or has its own setting for them.
pub(crate) const OWNED: &[&str] = &[
    "acks",
    "allow.auto.create.topics",
    "bootstrap.servers",
    "compression.codec",
    "compression.type",
    "delivery.timeout.ms",
    "enable.gapless.guarantee",
    "enable.idempotence",
    "message.send.max.retries",
    "message.timeout.ms",
    "metadata.broker.list",
    "partitioner",
    "queue.buffering.max.kbytes",
    "queue.buffering.max.messages",
    "request.required.acks",
    "retries",
    "sasl.mechanism",
    "sasl.mechanisms",
    "sasl.password",
    "sasl.username",
    "security.protocol",
    "ssl.ca.location",
    "ssl.certificate.location",
    "ssl.key.location",
    "ssl.key.password",
    "transactional.id",
];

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
    pub(crate) const fn name(self) -> &'static str {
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

/// The kind of data that a Kafka sink delivers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum KafkaMode {
    /// The keys or stream items that the tree stores.
    #[default]
    Rows,
    /// The change events of a source with the same mode.
    Changes,
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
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
    /// The SASL mechanism: `PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512` or `OAUTHBEARER`, which needs [`KafkaOAuth`].
    #[serde(default)]
    pub mechanism: Option<String>,
    /// The user name.
    #[serde(default)]
    pub username: Option<String>,
    /// The file that holds the password.
    #[serde(default)]
    pub password_file: Option<PathBuf>,
}

settings! {
    /// The settings of a Kafka sink.
    ///
    /// Later versions may add fields, so create it with [`new`](Self::new).
    #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct KafkaConfig {
        #[required]
        /// A comma-separated list of `host:port` broker addresses.
        pub brokers: String,
        /// The topic to write to. `{tree}` is replaced by the name of the tree. Defaults to `{tree}`. With `source`,
        /// it must contain `{table}`, and may contain `{schema}`.
        pub topic: String = "{tree}".to_owned(),
        /// The name of a PostgreSQL source of the tree. Each of its tables then gets its own topic and schema. See
        /// docs/connect/kafka-tables.md.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub source: Option<String> = None,
        /// "rows" (default), or "changes" for the events of a `source` with that mode, which are delivered exactly once.
        /// See docs/connect/change-events.md.
        #[serde(skip_serializing_if = "is_default")]
        pub mode: KafkaMode = KafkaMode::default(),
        /// Whether the format "debezium" sends an event for `TRUNCATE` in the mode "changes". Off by default.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub send_truncates: Option<bool> = None,
        /// In the mode "changes", Debezium's `topic.prefix`, which names the source and the schemas. Defaults to the
        /// start of `topic`. With it, `topic` needs no `{schema}` or `{table}`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub topic_prefix: Option<String> = None,
        /// How the format "debezium" encodes `numeric` and `money` in the mode "changes": "precise" (bytes, default),
        /// "string" or "double".
        #[serde(skip_serializing_if = "Option::is_none")]
        pub decimals: Option<DecimalEncoding> = None,
        /// How the format "debezium" encodes dates and times in the mode "changes": "adaptive" (default), or "connect"
        /// for Kafka Connect's types.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub times: Option<TimeEncoding> = None,
        /// Whether a null value follows each delete in the mode "changes". On by default only in the format "debezium".
        #[serde(skip_serializing_if = "Option::is_none")]
        pub tombstones: Option<bool> = None,
        /// Whether the format "debezium" sends a column's default in place of a null in the mode "changes". On by default.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub replace_null_with_default: Option<bool> = None,
        /// Whether JSON keys contain their schema in the mode "changes". Defaults to `schemas_enable`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub key_schemas_enable: Option<bool> = None,
        /// Sends rows without their envelope in the mode "changes": `deletes`, `add_fields`, `json_null`. See
        /// docs/reference/change-events.md.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub unwrap: Option<UnwrapConfig> = None,
        /// Sends the rows of an outbox as messages in the mode "changes". A column then fills `{route}` in `topic`. See
        /// docs/reference/change-events.md.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub outbox: Option<OutboxConfig> = None,
        /// Selects the format "value" (default) or "json" if `format` is not set.
        pub value: ValueFormat = ValueFormat::default(),
        /// The message format: "value" (the bytes as written, default), "json", "flat", "debezium", "avro" or
        /// `"json_schema"`. The mode "changes" has "exact" (default) and "debezium". See docs/connect/formats.md.
        pub format: Option<FormatName> = None,
        #[doc = format_option!(schemas_enable)]
        pub schemas_enable: Option<bool> = None,
        #[doc = format_option!(columns)]
        pub columns: BTreeMap<String, ColumnType> = BTreeMap::new(),
        /// The registry for `avro` and `json_schema`: `url`, `username`, `password_file`, `ca_file`. In the mode
        /// "changes", it selects Avro.
        pub schema_registry: Option<SchemaRegistryConfig> = None,
        /// A file with the schema of the values, for those formats. Without it, the schema is derived from `columns`.
        pub schema_file: Option<PathBuf> = None,
        #[doc = format_option!(exclude_fields)]
        pub exclude_fields: Vec<String> = Vec::new(),
        #[doc = format_option!(mask_fields)]
        pub mask_fields: Vec<String> = Vec::new(),
        #[doc = format_option!(tables)]
        pub tables: BTreeMap<String, TableRules> = BTreeMap::new(),
        #[doc = format_option!(on_new_column)]
        pub on_new_column: OnNewColumn = OnNewColumn::default(),
        #[doc = format_option!(set_op)]
        pub set_op: Option<SetOp> = None,
        /// The headers to send, such as `["dot"]`. Defaults to all. The sink always needs `hlc` to recognize its
        /// topic.
        pub message_headers: Option<Vec<HeaderName>> = None,
        /// Whether to create the topic if it is missing. Defaults to `true`.
        pub create_topic: bool = true,
        /// The partition count of a topic that the sink creates, 1 to 10,000. Defaults to the brokers' setting.
        #[bounds(between(1_u32, 10_000))]
        pub partitions: Option<u32> = None,
        /// The replication factor of a topic that the sink creates, 1 to 100. Defaults to the brokers' setting, but at
        /// least 3, or their number if there are fewer.
        #[bounds(between(1_u16, 100))]
        pub replication: Option<u16> = None,
        /// Kafka's settings for a topic that the sink creates, such as `cleanup.policy`. By default, a topic of keys is
        /// compacted. An existing topic is not changed.
        #[serde(deserialize_with = "plain_values")]
        pub topic_config: BTreeMap<String, String> = BTreeMap::new(),
        /// The compression of batches: "none" (default), "lz4", "snappy" or "zstd".
        pub compression: Compression = Compression::default(),
        /// The delivery guarantee. Defaults to `at_least_once`.
        pub delivery: KafkaDelivery = KafkaDelivery::default(),
        /// How long a transaction stays open with `exactly_once`, 10 ms to 10 s. Defaults to 250 ms. It is committed
        /// earlier if no change arrives for 5 ms, and later if the changes span many partitions.
        pub transaction_interval: HumanDuration = millis(250),
        /// The topic that records the sink's position. `{cluster}`, `{tree}` and `{sink}` are replaced by the names.
        /// With `exactly_once` it is also the transactional ID and defaults to `tidewire.{cluster}.{tree}.{sink}`.
        /// Otherwise there is none by default.
        pub progress_topic: Option<String> = None,
        /// Whether to write progress records even when there are no messages, so that their `resolved` timestamps
        /// keep advancing. Off by default.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub resolved: bool = false,
        /// The client's buffer for keys and values, 64 KiB to 1 GiB. The sink waits while it is full. Defaults to 32
        /// MiB.
        pub queue_bytes: ByteSize = mib(32),
        /// If messages are pending and none is acknowledged for this long, the sink reports an error and retries.
        /// From 1 s to 1 h. Defaults to 60 s.
        pub stall_after: HumanDuration = seconds(60),
        /// How long the sink waits for the brokers and the topic when it starts, 1 s to 10 min. Defaults to 30 s.
        pub connect_timeout: HumanDuration = seconds(30),
        /// How often the sink checks the partition count, 100 ms to 1 h. Defaults to 30 s.
        pub partition_check: HumanDuration = seconds(30),
        /// TLS and authentication. Requires a full build. See docs/connect/kafka.md.
        pub security: Option<KafkaSecurity> = None,
        /// The token endpoint or token file for OAUTHBEARER. See docs/connect/kafka.md.
        pub oauth: Option<KafkaOAuth> = None,
        /// Additional librdkafka properties. Those that the sink's guarantees depend on are rejected.
        #[serde(deserialize_with = "plain_values")]
        pub librdkafka: BTreeMap<String, String> = BTreeMap::new(),
    }
}

/// Takes numbers and booleans too, because `linger.ms = 20` is how people write it.
pub(crate) fn plain_values<'de, D: Deserializer<'de>, T: From<BTreeMap<String, String>>>(
    from: D,
) -> Result<T, D::Error> {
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
    Ok(T::from(values.into_iter().map(|(key, value)| (key, text(value))).collect()))
}

impl KafkaConfig {
    /// Creates the default settings for `brokers` and `topic`.
    pub fn new(brokers: impl Into<String>, topic: impl Into<String>) -> Self {
        Self { topic: topic.into(), ..Self::with_defaults(brokers.into()) }
    }

    /// Returns the format settings.
    pub(crate) fn format(&self) -> FormatSettings {
        let of_value = match self.value {
            ValueFormat::Value if self.has_events() => FormatName::Exact,
            ValueFormat::Value => FormatName::Value,
            ValueFormat::Json => FormatName::Json,
        };
        FormatSettings {
            format: self.format.unwrap_or(of_value),
            schemas_enable: self.schemas_enable,
            columns: self.columns.clone(),
            exclude_fields: self.exclude_fields.clone(),
            mask_fields: self.mask_fields.clone(),
            tables: self.tables.clone(),
            on_new_column: self.on_new_column,
            set_op: self.set_op,
            message_headers: self.message_headers.clone(),
        }
    }

    /// Whether each change is to arrive once.
    pub(crate) fn is_exactly_once(&self) -> bool {
        self.delivery == KafkaDelivery::ExactlyOnce || self.has_events()
    }

    /// Whether the sink has a topic for each table of a source.
    pub(crate) fn has_tables(&self) -> bool {
        self.source.is_some()
    }

    /// Whether the sink delivers the change events of a source.
    pub(crate) fn has_events(&self) -> bool {
        self.mode == KafkaMode::Changes
    }

    /// Returns the problems of the settings, apart from those that only the client library can find.
    pub(crate) fn problems(&self) -> Vec<(&'static str, String)> {
        let mut problems = Vec::new();
        self.check_destination(&mut problems);
        events::check(self, &mut problems);
        self.check_ranges(&mut problems);
        self.check_security(&mut problems);
        registry::check(self, &mut problems);
        if self.value == ValueFormat::Json && self.format.is_some_and(|format| format != FormatName::Json) {
            problems.push(("value", "\"json\" conflicts with format; remove value".into()));
        }
        problems
    }

    fn check_destination(&self, problems: &mut Vec<(&str, String)>) {
        if self.brokers.split(',').any(|broker| broker.trim().is_empty()) {
            problems.push(("brokers", "must be a comma-separated list of host:port addresses".into()));
        }
        table_names::check(self, problems);
        if let Some(Err(said)) = self.progress_topic.as_deref().map(topic_names::check_progress) {
            problems.push(("progress_topic", said));
        }
        if self.resolved && self.progress_topic.is_none() && !self.is_exactly_once() {
            problems.push(("resolved", "needs a progress topic; set progress_topic".to_owned()));
        }
        self.check_topic_config(problems);
        let owned = self.librdkafka.keys().filter(|key| OWNED.contains(&key.as_str()));
        problems.extend(owned.map(|key| {
            let said = format!("{key:?} is managed by the sink or has a dedicated setting; remove it here");
            ("librdkafka", said)
        }));
    }

    fn check_topic_config(&self, problems: &mut Vec<(&str, String)>) {
        let mut refuse = |message: &str| problems.push(("topic_config", message.to_owned()));
        if !self.create_topic && !self.topic_config.is_empty() {
            refuse(
                "applies only to a topic that the sink creates; remove it, or remove create_topic = false",
            );
        }
        if self
            .topic_config
            .iter()
            .any(|(name, value)| name.is_empty() || name.contains('\0') || value.contains('\0'))
        {
            refuse("a name must not be empty, and names and values must not contain NUL");
        }
        let is_compacted =
            self.topic_config.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"));
        if is_compacted && self.send_truncates == Some(true) && self.format == Some(FormatName::Debezium) {
            refuse(
                "a compacted topic rejects truncations, which have no key; remove send_truncates or cleanup.policy",
            );
        }
        if is_compacted && self.format().format == FormatName::Json {
            refuse(
                "a compacted topic rejects the format \"json\", whose range deletes have no key; use another format \
                 or cleanup.policy",
            );
        }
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
        const MECHANISMS: &[&str] = &["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", oauth::MECHANISM];
        let uses_tokens = self
            .security
            .as_ref()
            .is_some_and(|security| security.mechanism.as_deref() == Some(oauth::MECHANISM));
        match (&self.oauth, uses_tokens) {
            (Some(oauth), true) => problems.extend(oauth.problems().into_iter().map(|text| ("oauth", text))),
            (Some(_), false) => {
                problems.push(("oauth", "requires security.mechanism = \"OAUTHBEARER\"".into()))
            }
            (None, true) => problems.push(("oauth", "is missing; set token_url or token_file in it".into())),
            (None, false) => {}
        }
        let Some(security) = &self.security else { return };
        if !cfg!(feature = "kafka-full") {
            let said = "this build has neither TLS nor SASL for Kafka; build with the feature `full`";
            problems.push(("security", said.into()));
        }
        let logs_in = security.protocol != SecurityProtocol::Ssl;
        let complete =
            security.mechanism.is_some() && security.username.is_some() && security.password_file.is_some();
        if uses_tokens && (!logs_in || security.username.is_some() || security.password_file.is_some()) {
            let message =
                "OAUTHBEARER requires sasl_ssl or sasl_plaintext, and takes no username or password_file";
            problems.push(("security", message.into()));
        }
        if logs_in && !complete && !uses_tokens {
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
