//! The schemas of the built-in types of sink and source, which follow from the declarations in the connector crates.

use std::sync::LazyLock;

use serde::de::DeserializeOwned;
use tidewire_connectors::settings::{ConnectorSettings, SettingDeclaration, SettingVisitor};

use super::kind_probe::kind_of;
use super::{SettingSchema, ValueKind};

/// The name of each type of sink, with the settings that it has in addition to those of every sink.
pub(crate) static SINK_TYPES: LazyLock<Vec<(&str, Vec<SettingSchema>)>> = LazyLock::new(|| {
    vec![
        #[cfg(feature = "jsonl")]
        ("jsonl", schema_of::<tidewire_connectors::jsonl::JsonlConfig>()),
        #[cfg(feature = "http")]
        ("http", schema_of::<tidewire_connectors::http::HttpConfig>()),
        #[cfg(feature = "kafka")]
        ("kafka", schema_of::<tidewire_connectors::kafka::KafkaConfig>()),
        #[cfg(feature = "postgres")]
        ("postgres", schema_of::<tidewire_connectors::postgres::PostgresSinkConfig>()),
    ]
});

/// The name of each type of source, with the settings that it has in addition to those of every source.
pub(crate) static SOURCE_TYPES: LazyLock<Vec<(&str, Vec<SettingSchema>)>> = LazyLock::new(|| {
    vec![
        #[cfg(feature = "kafka")]
        ("kafka", schema_of::<tidewire_connectors::kafka::KafkaSourceConfig>()),
        #[cfg(feature = "postgres")]
        ("postgres", schema_of::<tidewire_connectors::postgres::PostgresSourceConfig>()),
    ]
});

/// The settings of a type of sink. The list is empty if the type is unknown.
pub(crate) fn sink_keys(kind: &str) -> &'static [SettingSchema] {
    SINK_TYPES.iter().find(|(name, _)| *name == kind).map_or(&[], |(_, keys)| keys)
}

/// The settings of a type of source. The list is empty if the type is unknown.
pub(crate) fn source_keys(kind: &str) -> &'static [SettingSchema] {
    SOURCE_TYPES.iter().find(|(name, _)| *name == kind).map_or(&[], |(_, keys)| keys)
}

#[allow(dead_code, reason = "a build may have no connector")]
fn schema_of<C: ConnectorSettings>() -> Vec<SettingSchema> {
    let mut schema = ConnectorSchema(Vec::new());
    C::declare(&mut schema);
    // Every sink has this setting, so it is declared in `SinkConfig`.
    schema.0.retain(|setting| setting.name != "delivery");
    schema.0
}

struct ConnectorSchema(Vec<SettingSchema>);

impl SettingVisitor for ConnectorSchema {
    fn visit<T: DeserializeOwned + 'static>(&mut self, setting: SettingDeclaration) {
        let SettingDeclaration { name, doc, is_required, range, choices } = setting;
        let count = range.map(|(min, max)| ValueKind::Count { min, max });
        let kind = count.or(choices.map(ValueKind::Choice)).unwrap_or_else(kind_of::<T>);
        self.0.push(SettingSchema { required: is_required, doc, ..SettingSchema::of_plugin(name, kind) });
    }
}
