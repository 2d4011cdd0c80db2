//! The schema of the settings that are specific to each built-in type of sink.

use super::SettingSchema;
#[cfg(any(feature = "jsonl", feature = "http", feature = "kafka"))]
use super::{ValueKind, key, required};

/// The keys of each type of sink, beside those of every sink.
pub(crate) const SINK_TYPES: &[(&str, &[SettingSchema])] = &[
    #[cfg(feature = "jsonl")]
    (
        "jsonl",
        &[
            required(
                "path",
                ValueKind::Text,
                "Required: the file that lines are appended to; \"-\": standard output.",
            ),
            ROW_FORMAT,
            SCHEMAS_ENABLE,
            COLUMNS,
        ],
    ),
    #[cfg(feature = "http")]
    ("http", HTTP),
    #[cfg(feature = "kafka")]
    ("kafka", KAFKA),
];

#[cfg(any(feature = "jsonl", feature = "http"))]
const ROW_FORMAT: SettingSchema = key(
    "format",
    ValueKind::Choice(&["json", "flat", "debezium"]),
    "What a change looks like; default \"json\". See docs/formats.md.",
);
#[cfg(any(feature = "jsonl", feature = "http", feature = "kafka"))]
const SCHEMAS_ENABLE: SettingSchema = key(
    "schemas_enable",
    ValueKind::Bool,
    "Of flat and debezium: each message has its schema. Default: only debezium.",
);
#[cfg(any(feature = "jsonl", feature = "http", feature = "kafka"))]
const COLUMNS: SettingSchema = key(
    "columns",
    ValueKind::Table,
    "Of flat and debezium: { total = \"double\" } makes columns of fields of the value.",
);

#[cfg(feature = "http")]
const HTTP: &[SettingSchema] = &[
    required("url", ValueKind::Text, "Required: where changes are sent to, http:// or https://."),
    key("batch", ValueKind::Count { most: 1_000 }, "Changes in one request. Default 100."),
    key("secret_file", ValueKind::Text, "The file with the secret that signs requests; whsec_ and base64."),
    key("ca_file", ValueKind::Text, "Who signs the receiver's certificate; default: whom browsers trust."),
    key("timeout", ValueKind::Duration, "How long a request may take. Default \"30s\"."),
    ROW_FORMAT,
    SCHEMAS_ENABLE,
    COLUMNS,
];

#[cfg(feature = "kafka")]
const KAFKA: &[SettingSchema] = &[
    required("brokers", ValueKind::Text, "Required: host:port, several with commas."),
    key("topic", ValueKind::Text, "The topic; {tree} stands for the name of the tree. Default \"{tree}\"."),
    key(
        "value",
        ValueKind::Choice(&["value", "json"]),
        "\"value\": the bytes as written; \"json\": the change.",
    ),
    key(
        "format",
        ValueKind::Choice(&["value", "json", "flat", "debezium"]),
        "The same with more choices; default: as value says. See docs/formats.md.",
    ),
    SCHEMAS_ENABLE,
    COLUMNS,
    key(
        "message_headers",
        ValueKind::TextList,
        "The headers that messages have, as [\"dot\"]; default: all.",
    ),
    key("create_topic", ValueKind::Bool, "Whether a missing topic is created. Default true."),
    key(
        "partitions",
        ValueKind::Count { most: 10_000 },
        "Of a topic that is created; default: as the brokers are set.",
    ),
    key(
        "replication",
        ValueKind::Count { most: 100 },
        "Of a topic that is created; default: as the brokers are set.",
    ),
    key(
        "compression",
        ValueKind::Choice(&["none", "lz4", "snappy", "zstd"]),
        "Of batches; zstd needs a full build.",
    ),
    key("queue_bytes", ValueKind::Size, "Keys and values that may wait in the client. Default \"32MiB\"."),
    key(
        "stall_after",
        ValueKind::Duration,
        "Nothing arrived for so long though something waits. Default \"1m\".",
    ),
    key(
        "connect_timeout",
        ValueKind::Duration,
        "How long a start waits for brokers and topic. Default \"30s\".",
    ),
    key("partition_check", ValueKind::Duration, "How often the partitions are counted. Default \"30s\"."),
    key(
        "transaction_interval",
        ValueKind::Duration,
        "How long a transaction lasts with exactly_once, 10ms to 10s. Default \"250ms\".",
    ),
    key(
        "progress_topic",
        ValueKind::Text,
        "Gets the position. Default with exactly_once \"tidewire.{cluster}.{tree}.{sink}\", else none.",
    ),
    key("security", ValueKind::Table, "TLS and login; needs a full build. See docs/kafka.md."),
    key("librdkafka", ValueKind::Table, "Further settings of the client, by their names in librdkafka."),
];

/// The keys of a type of sink; none for one that is not known.
pub(crate) fn sink_keys(kind: &str) -> &'static [SettingSchema] {
    SINK_TYPES.iter().find(|(name, _)| *name == kind).map_or(&[], |(_, keys)| keys)
}
