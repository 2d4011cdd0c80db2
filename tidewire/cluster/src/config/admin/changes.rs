//! Applies the `key=value` pairs of an admin command to a section, checking each against the schema.

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::config::file::value_of_variable;
use crate::config::schema::{SettingSchema, ValueKind, did_you_mean};
use crate::config::{ConfigError, Problem};

/// Returns a copy of `settings` with the `given` changes applied. A value may be a string in the form that environment
/// variables use, or a list or table as in TOML. Null or an empty string restores the default.
///
/// # Errors
/// Returns one problem for each key that is unknown or has an invalid value.
pub(super) fn with_settings<T: Serialize + DeserializeOwned>(
    settings: &T,
    keys: &[&SettingSchema],
    given: BTreeMap<String, Value>,
) -> Result<T, ConfigError> {
    let unfit = |error: &dyn std::fmt::Display| ConfigError::from(Problem::new("", error.to_string()));
    let mut table = toml::Table::try_from(settings).map_err(|error| unfit(&error))?;
    let mut problems = Vec::new();
    for (name, value) in given {
        let Some(key) = keys.iter().find(|key| key.name == name) else {
            let hint = did_you_mean(&name, keys.iter().map(|key| key.name));
            let all: Vec<&str> = keys.iter().map(|key| key.name).collect();
            problems.push(Problem::new(name, format!("unknown key{hint}; allowed: {}", all.join(", "))));
            continue;
        };
        if value.is_null() || value == "" {
            table.remove(key.name);
            continue;
        }
        let value = match value {
            Value::String(text) => Ok(match text.parse() {
                Ok(table @ toml::Value::Table(_)) if matches!(key.kind, ValueKind::Table) => table,
                Ok(list @ toml::Value::Array(_))
                    if matches!(key.kind, ValueKind::TextList | ValueKind::Flags(..)) =>
                {
                    list
                }
                _ => value_of_variable(key.kind, text),
            }),
            other => toml::Value::try_from(other).map_err(|error| error.to_string()),
        };
        match value.and_then(|value| key.check(&value).map(|()| value)) {
            Ok(value) => _ = table.insert(key.name.to_owned(), value),
            Err(message) => problems.push(Problem::new(key.name, message)),
        }
    }
    ConfigError::unless_empty(problems)?;
    table.try_into().map_err(|error: toml::de::Error| unfit(&error.message()))
}
