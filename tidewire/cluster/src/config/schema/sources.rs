//! The schema of the settings that are specific to each built-in type of source. It works like that of the sinks in
//! [`connectors`](super::connectors).

use std::sync::LazyLock;

use super::SettingSchema;
#[cfg(any(feature = "kafka", feature = "postgres"))]
use super::connectors::field;

/// The name of each type of source, with the settings that it has in addition to those of every source.
pub(crate) static SOURCE_TYPES: LazyLock<Vec<(&str, Vec<SettingSchema>)>> = LazyLock::new(|| {
    vec![
        #[cfg(feature = "kafka")]
        ("kafka", kafka()),
        #[cfg(feature = "postgres")]
        ("postgres", postgres()),
    ]
});

/// The settings of a type of source. The list is empty if the type is unknown.
pub(crate) fn source_keys(kind: &str) -> &'static [SettingSchema] {
    SOURCE_TYPES.iter().find(|(name, _)| *name == kind).map_or(&[], |(_, keys)| keys)
}

#[cfg(feature = "kafka")]
fn kafka() -> Vec<SettingSchema> {
    use tidewire_connectors::kafka::KafkaSourceConfig as Config;

    vec![
        field!(Config, brokers, "A comma-separated list of host:port addresses.").required(),
        field!(
            Config,
            topic,
            "The topic to read. {tree} is replaced by the name of the tree. Default: \"{tree}\"."
        ),
        field!(Config, start, "Where to start without a position: \"earliest\" (default) or \"latest\"."),
        field!(
            Config,
            on_invalid,
            "For a message that the tree cannot store: \"halt\" (default) or \"skip\"."
        ),
        field!(
            Config,
            on_missing_key,
            "For keys that a compacted topic lacks: \"report\" (default), \"delete\" or \"keep\"."
        ),
        field!(
            Config,
            skip_own_messages,
            "Whether to skip what a sink of this tree has sent. Default: true."
        ),
        field!(Config, queue_bytes, "The client's buffer for prefetched messages. Default: \"32MiB\"."),
        field!(Config, connect_timeout, "How long the source waits for the brokers. Default: \"30s\"."),
        field!(Config, security, "TLS and authentication. Requires a full build. See docs/connect/kafka.md."),
        field!(Config, oauth, "The token endpoint or token file for OAUTHBEARER. See docs/connect/kafka.md."),
        field!(Config, librdkafka, "A table of additional librdkafka properties, such as client.rack."),
    ]
}

#[cfg(feature = "postgres")]
fn postgres() -> Vec<SettingSchema> {
    use tidewire_connectors::postgres::PostgresSourceConfig as Config;

    vec![
        field!(Config, url, "The database, as postgres://USER@HOST:PORT/DATABASE.").required(),
        field!(Config, publication, "The publication that lists the tables to read.").required(),
        field!(Config, slot, "The replication slot. It is created if it is missing.").required(),
        field!(Config, password_file, "A file with the user's password."),
        field!(Config, ca_file, "A PEM file with the CA certificates to trust. Default: system CAs."),
        field!(Config, key_prefix, "Text to put in front of every key. Default: none."),
        field!(
            Config,
            on_transient_row,
            "For rows that one transaction inserts and deletes: \"report\" (default), \"deliver\" or \"skip\"."
        ),
        field!(Config, timeout, "How long the server may stay silent, 3s to 10m. Default: \"30s\"."),
    ]
}

#[cfg(all(test, feature = "kafka", feature = "postgres"))]
mod tests {
    use super::*;
    use crate::config::serde_names::field_names;

    #[test]
    fn every_field_of_the_kafka_source_is_in_the_schema() {
        let names: Vec<&str> = source_keys("kafka").iter().map(|key| key.name).collect();
        assert_eq!(Some(&names[..]), field_names::<tidewire_connectors::kafka::KafkaSourceConfig>());
    }

    #[test]
    fn every_field_of_the_postgres_source_is_in_the_schema() {
        let names: Vec<&str> = source_keys("postgres").iter().map(|key| key.name).collect();
        assert_eq!(Some(&names[..]), field_names::<tidewire_connectors::postgres::PostgresSourceConfig>());
    }
}
