//! The schemas of the built-in types of sink and source, which follow from the declarations in the connector crates.

use std::sync::LazyLock;

use super::SettingSchema;
use super::setting::settings_of;
use crate::config::SinkType;
use crate::config::declaration::DeclaredSettings;
use crate::config::sections::trees_source::TreesSourceConfig;

/// The name of each type of sink, with the settings that it has in addition to those of every sink.
pub(crate) static SINK_TYPES: LazyLock<Vec<(&str, Vec<SettingSchema>)>> =
    LazyLock::new(|| SinkType::available().map(|built_in| (built_in.name, built_in.schema())).collect());

/// The name of each type of source, with the settings that it has in addition to those of every source.
pub(crate) static SOURCE_TYPES: LazyLock<Vec<(&str, Vec<SettingSchema>)>> = LazyLock::new(|| {
    vec![
        #[cfg(feature = "kafka")]
        ("kafka", schema_of::<tidewire_connectors::kafka::KafkaSourceConfig>()),
        #[cfg(feature = "postgres")]
        ("postgres", schema_of::<tidewire_connectors::postgres::PostgresSourceConfig>()),
        ("trees", schema_of::<TreesSourceConfig>()),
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

/// Adds the settings of `mode = "changes"` that a sink does not have itself.
pub(in crate::config) fn with_event_keys(mut keys: Vec<SettingSchema>) -> Vec<SettingSchema> {
    let mut added = settings_of::<tidewire_connectors::event_sink::EventSinkConfig>();
    added.retain(|setting| keys.iter().all(|own| own.name != setting.name));
    keys.extend(added);
    keys
}

pub(in crate::config) fn schema_of<C: DeclaredSettings>() -> Vec<SettingSchema> {
    let mut schema = settings_of::<C>();
    // Every sink has this setting, so it is declared in `SinkConfig`.
    schema.retain(|setting| setting.name != "delivery");
    schema
}
