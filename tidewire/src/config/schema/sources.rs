//! The schema of the settings that are specific to each built-in type of source. It works like that of the sinks in
//! [`connectors`](super::connectors).

use std::sync::LazyLock;

use super::SettingSchema;

/// The name of each type of source, with the settings that it has in addition to those of every source.
pub(crate) static SOURCE_TYPES: LazyLock<Vec<(&str, Vec<SettingSchema>)>> = LazyLock::new(Vec::new);

/// The settings of a type of source. The list is empty if the type is unknown.
pub(crate) fn source_keys(kind: &str) -> &'static [SettingSchema] {
    SOURCE_TYPES.iter().find(|(name, _)| *name == kind).map_or(&[], |(_, keys)| keys)
}
