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
    ]
});

/// The settings of a type of sink. The list is empty if the type is unknown.
pub(crate) fn sink_keys(kind: &str) -> &'static [SettingSchema] {
    SINK_TYPES.iter().find(|(name, _)| *name == kind).map_or(&[], |(_, keys)| keys)
}

/// The schema of one field of a connector's struct.
#[cfg(any(feature = "jsonl", feature = "http", feature = "kafka"))]
macro_rules! field {
    ($config:ty, $field:ident, $description:expr) => {
        of_field(stringify!($field), $description, |config: &$config| &config.$field)
    };
}

/// The accessor is never called. It lets the compiler check that the field exists and infer its type.
#[cfg(any(feature = "jsonl", feature = "http", feature = "kafka"))]
fn of_field<C, T: super::setting_type::SettingType>(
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
const ROW_FORMAT: &str = "What a change looks like; default \"json\". See docs/formats.md.";
#[cfg(any(feature = "jsonl", feature = "http", feature = "kafka"))]
const SCHEMAS_ENABLE: &str = "Of flat and debezium: each message has its schema. Default: only debezium.";
#[cfg(any(feature = "jsonl", feature = "http", feature = "kafka"))]
const COLUMNS: &str = "Of flat and debezium: { total = \"double\" } makes columns of fields of the value.";

#[cfg(feature = "jsonl")]
fn jsonl() -> Vec<SettingSchema> {
    use tidewire_connectors::jsonl::JsonlConfig;

    vec![
        field!(JsonlConfig, path, "Required: the file that lines are appended to; \"-\": standard output.")
            .required(),
        SettingSchema { kind: ROW_FORMATS, ..field!(JsonlConfig, format, ROW_FORMAT) },
        field!(JsonlConfig, schemas_enable, SCHEMAS_ENABLE),
        field!(JsonlConfig, columns, COLUMNS),
    ]
}

#[cfg(feature = "http")]
fn http() -> Vec<SettingSchema> {
    use tidewire_connectors::http::HttpConfig;

    vec![
        field!(HttpConfig, url, "Required: where changes are sent to, http:// or https://.").required(),
        field!(HttpConfig, batch, "Changes in one request. Default 100.").bounded(&between(1_u32, 1_000)),
        field!(HttpConfig, secret_file, "The file with the secret that signs requests; whsec_ and base64."),
        field!(HttpConfig, ca_file, "Who signs the receiver's certificate; default: whom browsers trust."),
        field!(HttpConfig, timeout, "How long a request may take. Default \"30s\"."),
        SettingSchema { kind: ROW_FORMATS, ..field!(HttpConfig, format, ROW_FORMAT) },
        field!(HttpConfig, schemas_enable, SCHEMAS_ENABLE),
        field!(HttpConfig, columns, COLUMNS),
    ]
}

#[cfg(feature = "kafka")]
fn kafka() -> Vec<SettingSchema> {
    use tidewire_connectors::kafka::KafkaConfig;

    vec![
        field!(KafkaConfig, brokers, "Required: host:port, several with commas.").required(),
        field!(KafkaConfig, topic, "The topic; {tree} stands for the name of the tree. Default \"{tree}\"."),
        field!(KafkaConfig, value, "\"value\": the bytes as written; \"json\": the change."),
        field!(
            KafkaConfig,
            format,
            "The same with more choices; default: as value says. See docs/formats.md."
        ),
        field!(KafkaConfig, schemas_enable, SCHEMAS_ENABLE),
        field!(KafkaConfig, columns, COLUMNS),
        field!(KafkaConfig, message_headers, "The headers that messages have, as [\"dot\"]; default: all."),
        field!(KafkaConfig, create_topic, "Whether a missing topic is created. Default true."),
        field!(KafkaConfig, partitions, "Of a topic that is created; default: as the brokers are set.")
            .bounded(&between(1_u32, 10_000)),
        field!(KafkaConfig, replication, "Of a topic that is created; default: as the brokers are set.")
            .bounded(&between(1_u16, 100)),
        field!(KafkaConfig, compression, "Of batches; zstd needs a full build."),
        field!(KafkaConfig, queue_bytes, "Keys and values that may wait in the client. Default \"32MiB\"."),
        field!(
            KafkaConfig,
            stall_after,
            "Nothing arrived for so long though something waits. Default \"1m\"."
        ),
        field!(
            KafkaConfig,
            connect_timeout,
            "How long a start waits for brokers and topic. Default \"30s\"."
        ),
        field!(KafkaConfig, partition_check, "How often the partitions are counted. Default \"30s\"."),
        field!(
            KafkaConfig,
            transaction_interval,
            "How long a transaction lasts with exactly_once, 10ms to 10s. Default \"250ms\"."
        ),
        field!(
            KafkaConfig,
            progress_topic,
            "Gets the position. Default with exactly_once \"tidewire.{cluster}.{tree}.{sink}\", else none."
        ),
        field!(KafkaConfig, security, "TLS and login; needs a full build. See docs/kafka.md."),
        field!(KafkaConfig, librdkafka, "Further settings of the client, by their names in librdkafka."),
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
