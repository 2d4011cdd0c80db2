//! The schema of the settings that are specific to each built-in type of sink.
//!
//! Their structs, defaults and validation belong to the connectors crate. Each row here refers to a field of such a
//! struct, takes its name and type from it, and adds the description. A test checks that no field is left out.

use std::sync::LazyLock;

use super::SettingSchema;
#[cfg(any(feature = "jsonl", feature = "http"))]
use super::ValueKind;
#[cfg(any(feature = "http", feature = "kafka"))]
use crate::config::bounds::between;

/// The name of each type of sink, with the settings that it has in addition to those of every sink.
pub(crate) static SINK_TYPES: LazyLock<Vec<(&str, Vec<SettingSchema>)>> = LazyLock::new(|| {
    vec![
        #[cfg(feature = "jsonl")]
        ("jsonl", jsonl()),
        #[cfg(feature = "http")]
        ("http", http()),
        #[cfg(feature = "kafka")]
        ("kafka", kafka()),
        #[cfg(feature = "postgres")]
        ("postgres", postgres()),
    ]
});

/// The settings of a type of sink. The list is empty if the type is unknown.
pub(crate) fn sink_keys(kind: &str) -> &'static [SettingSchema] {
    SINK_TYPES.iter().find(|(name, _)| *name == kind).map_or(&[], |(_, keys)| keys)
}

/// The schema of one field of a connector's struct.
#[cfg(any(feature = "jsonl", feature = "http", feature = "kafka", feature = "postgres"))]
macro_rules! field {
    ($config:ty, $field:ident, $description:expr) => {
        super::connectors::of_field(stringify!($field), $description, |config: &$config| &config.$field)
    };
}
#[cfg(any(feature = "kafka", feature = "postgres"))]
pub(super) use field;

/// The accessor is never called. It lets the compiler check that the field exists and infer its type.
#[cfg(any(feature = "jsonl", feature = "http", feature = "kafka", feature = "postgres"))]
pub(super) fn of_field<C, T: super::setting_type::SettingType>(
    name: &'static str,
    description: &'static str,
    _accessor: fn(&C) -> &T,
) -> SettingSchema {
    SettingSchema::of::<T>(name, description)
}

/// The formats that produce JSON. Only Kafka can also carry raw values.
#[cfg(any(feature = "jsonl", feature = "http"))]
const ROW_FORMATS: ValueKind = ValueKind::Choice(&["json", "flat", "debezium"]);
#[cfg(any(feature = "jsonl", feature = "http"))]
const ROW_FORMAT: &str =
    "The format of a change: \"json\" (default), \"flat\" or \"debezium\". See docs/connect/formats.md.";
#[cfg(any(feature = "jsonl", feature = "http", feature = "kafka"))]
const SCHEMAS_ENABLE: &str =
    "Whether each message includes its schema. Default: true for debezium, false for flat.";
#[cfg(any(feature = "jsonl", feature = "http", feature = "kafka"))]
const COLUMNS: &str =
    "The fields of JSON values to turn into columns, such as { total = \"double\" }. Not for value and json.";
#[cfg(any(feature = "jsonl", feature = "http", feature = "kafka", feature = "postgres"))]
const EXCLUDE_FIELDS: &str =
    "JSON pointers to fields that are removed from values, such as [\"/customer/email\"].";
#[cfg(any(feature = "jsonl", feature = "http", feature = "kafka", feature = "postgres"))]
const MASK_FIELDS: &str =
    "JSON pointers to fields that are replaced with \"***\", such as [\"/cards/*/number\"].";
#[cfg(any(feature = "jsonl", feature = "http", feature = "kafka"))]
const SET_OP: &str =
    "For flat and debezium: the operation of a set, \"u\" (default) or \"c\", which Flink needs.";

#[cfg(any(feature = "jsonl", feature = "http"))]
const RESOLVED: &str = "Whether to add resolved marks, which say up to which time all changes have been delivered. Default: false.";

#[cfg(feature = "jsonl")]
fn jsonl() -> Vec<SettingSchema> {
    use tidewire_connectors::jsonl::JsonlConfig;

    vec![
        field!(JsonlConfig, path, "The file that lines are appended to, or \"-\" for standard output.")
            .required(),
        SettingSchema { kind: ROW_FORMATS, ..field!(JsonlConfig, format, ROW_FORMAT) },
        field!(JsonlConfig, schemas_enable, SCHEMAS_ENABLE),
        field!(JsonlConfig, columns, COLUMNS),
        field!(JsonlConfig, exclude_fields, EXCLUDE_FIELDS),
        field!(JsonlConfig, mask_fields, MASK_FIELDS),
        field!(JsonlConfig, set_op, SET_OP),
        field!(JsonlConfig, resolved, RESOLVED),
    ]
}

#[cfg(feature = "http")]
fn http() -> Vec<SettingSchema> {
    use tidewire_connectors::http::HttpConfig;

    vec![
        field!(HttpConfig, url, "The http:// or https:// URL that changes are posted to.").required(),
        field!(HttpConfig, batch, "The maximum number of changes per request. Default: 100.")
            .bounded(&between(1_u32, 1_000)),
        field!(
            HttpConfig,
            secret_file,
            "A file with the signing secret: whsec_ followed by base64. Without it, requests are not signed."
        ),
        field!(
            HttpConfig,
            ca_file,
            "A PEM file with the CA certificates for verifying the receiver. Default: system and public CAs."
        ),
        field!(HttpConfig, timeout, "The time limit for a request. Default: \"30s\"."),
        SettingSchema { kind: ROW_FORMATS, ..field!(HttpConfig, format, ROW_FORMAT) },
        field!(HttpConfig, schemas_enable, SCHEMAS_ENABLE),
        field!(HttpConfig, columns, COLUMNS),
        field!(HttpConfig, exclude_fields, EXCLUDE_FIELDS),
        field!(HttpConfig, mask_fields, MASK_FIELDS),
        field!(HttpConfig, set_op, SET_OP),
        field!(HttpConfig, resolved, RESOLVED),
    ]
}

#[cfg(feature = "kafka")]
fn kafka() -> Vec<SettingSchema> {
    kafka_messages().into_iter().chain(kafka_delivery()).collect()
}

#[cfg(feature = "kafka")]
fn kafka_messages() -> Vec<SettingSchema> {
    use tidewire_connectors::kafka::KafkaConfig;

    vec![
        field!(KafkaConfig, brokers, "A comma-separated list of host:port addresses.").required(),
        field!(
            KafkaConfig,
            topic,
            "The topic to write to. {tree} is replaced by the name of the tree. Default: \"{tree}\"."
        ),
        field!(KafkaConfig, value, "Selects the format \"value\" or \"json\" if format is not set."),
        field!(
            KafkaConfig,
            format,
            "The message format: \"value\" (the bytes as written, default), \"json\", \"flat\", \"debezium\", \
             \"avro\" or \"json_schema\". See docs/connect/formats.md."
        ),
        field!(KafkaConfig, schemas_enable, SCHEMAS_ENABLE),
        field!(KafkaConfig, columns, COLUMNS),
        field!(
            KafkaConfig,
            schema_registry,
            "For avro and json_schema: url, username, password_file, ca_file."
        ),
        field!(
            KafkaConfig,
            schema_file,
            "For avro and json_schema: a file with the schema, instead of columns."
        ),
        field!(KafkaConfig, exclude_fields, EXCLUDE_FIELDS),
        field!(KafkaConfig, mask_fields, MASK_FIELDS),
        field!(KafkaConfig, set_op, SET_OP),
        field!(KafkaConfig, message_headers, "The headers to send, such as [\"dot\"]. Default: all."),
    ]
}

#[cfg(feature = "kafka")]
fn kafka_delivery() -> Vec<SettingSchema> {
    use tidewire_connectors::kafka::KafkaConfig;
    const COMPRESSION: &str =
        "The compression of batches: \"none\" (default), \"lz4\", \"snappy\" or \"zstd\".";

    vec![
        field!(KafkaConfig, create_topic, "Whether to create the topic if it is missing. Default: true."),
        field!(
            KafkaConfig,
            partitions,
            "The partition count of a topic that the sink creates. Default: the brokers' setting."
        )
        .bounded(&between(1_u32, 10_000)),
        field!(
            KafkaConfig,
            replication,
            "The replication factor of a topic that the sink creates. Default: the brokers' setting."
        )
        .bounded(&between(1_u16, 100)),
        field!(KafkaConfig, topic_config, "Settings of a new topic, such as cleanup.policy."),
        field!(KafkaConfig, compression, COMPRESSION),
        field!(KafkaConfig, queue_bytes, "The client's buffer for keys and values. Default: \"32MiB\"."),
        field!(
            KafkaConfig,
            stall_after,
            "The sink reports an error and retries if no pending message is acknowledged for this long. \
             Default: \"1m\"."
        ),
        field!(
            KafkaConfig,
            connect_timeout,
            "How long the sink waits for the brokers and the topic when it starts. Default: \"30s\"."
        ),
        field!(
            KafkaConfig,
            partition_check,
            "How often the sink checks the topic's partition count and identity. Default: \"30s\"."
        ),
        field!(
            KafkaConfig,
            transaction_interval,
            "How long a transaction stays open with exactly_once, 10ms to 10s. Default: \"250ms\"."
        ),
        field!(
            KafkaConfig,
            progress_topic,
            "A topic that records the sink's position. Default: none, or \"tidewire.{cluster}.{tree}.{sink}\" with \
             exactly_once."
        ),
        field!(
            KafkaConfig,
            resolved,
            "Whether to write progress records while the tree is idle too. Default: false."
        ),
        field!(
            KafkaConfig,
            security,
            "TLS and authentication. Requires a full build. See docs/connect/kafka.md."
        ),
        field!(
            KafkaConfig,
            oauth,
            "The token endpoint or token file for OAUTHBEARER. See docs/connect/kafka.md."
        ),
        field!(KafkaConfig, librdkafka, "A table of additional librdkafka properties, such as linger.ms."),
    ]
}

#[cfg(feature = "postgres")]
fn postgres() -> Vec<SettingSchema> {
    use tidewire_connectors::postgres::PostgresSinkConfig as Config;

    vec![
        field!(Config, url, "The database, as postgres://USER@HOST:PORT/DATABASE.").required(),
        field!(Config, table, "The table, as TABLE or SCHEMA.TABLE. It is created if it is missing.")
            .required(),
        field!(Config, password_file, "A file with the user's password."),
        field!(
            Config,
            ca_file,
            "A PEM file with the CA certificates for verifying the server. Default: system CAs."
        ),
        field!(Config, key_column, "The column for the key. Default: \"key\"."),
        field!(Config, version_column, "The column for the key's version. Default: \"version\"."),
        field!(
            Config,
            columns,
            "The fields of JSON values to turn into columns, such as { total = \"double\" }."
        ),
        field!(
            Config,
            match_columns,
            "Whether to fill each column from the field with the same name. Default: false."
        ),
        field!(Config, exclude_fields, EXCLUDE_FIELDS),
        field!(Config, mask_fields, MASK_FIELDS),
        field!(
            Config,
            progress_table,
            "The table that records the sink's position. Default: \"tidewire_sinks\"."
        ),
        field!(
            Config,
            mark_transactions,
            "Whether to mark transactions, so that a PostgreSQL source can detect a loop. Default: true."
        ),
        field!(Config, timeout, "The time limit for a statement, 1s to 10m. Default: \"30s\"."),
    ]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::config::serde_names::field_names;

    #[test]
    fn every_field_of_a_connector_is_in_the_schema() {
        let connectors: &[(&str, Option<&[&str]>)] = &[
            #[cfg(feature = "jsonl")]
            ("jsonl", field_names::<tidewire_connectors::jsonl::JsonlConfig>()),
            #[cfg(feature = "http")]
            ("http", field_names::<tidewire_connectors::http::HttpConfig>()),
            #[cfg(feature = "kafka")]
            ("kafka", field_names::<tidewire_connectors::kafka::KafkaConfig>()),
            #[cfg(feature = "postgres")]
            ("postgres", field_names::<tidewire_connectors::postgres::PostgresSinkConfig>()),
        ];
        assert_eq!(connectors.len(), SINK_TYPES.len());
        for (kind, fields) in connectors {
            let mut fields: BTreeSet<&str> = fields.expect("a struct").iter().copied().collect();
            // Every sink has this setting, so it is declared in `SinkConfig`.
            fields.remove("delivery");
            assert_eq!(sink_keys(kind).iter().map(|key| key.name).collect::<BTreeSet<_>>(), fields, "{kind}");
        }
    }
}
