//! The settings that no longer mean anything. `init` or the manual has put them into users' files, so the loader accepts
//! them, also from the environment.

use toml::{Table, Value};

/// Relative paths always start at the directory of the file.
pub(super) const RELATIVE_TO_FILE: (&str, &str) = ("paths", "relative_to_file");

/// The section and the key of each ignored setting. The section must be one that appears once.
const IGNORED: [(&str, &str); 1] = [RELATIVE_TO_FILE];

/// The type and the key of each ignored setting of a sink. A sink that was added by command may have stored one.
const IGNORED_IN_SINKS: [(&str, &str); 1] = [("kafka", "strict_schema")];

pub(super) fn is_ignored_in_sink(kind: &str, key: &str) -> bool {
    IGNORED_IN_SINKS.contains(&(kind, key))
}

pub(super) fn is_ignored(section: &str, key: &str) -> bool {
    IGNORED.contains(&(section, key))
}

/// Returns the ignored setting that an environment variable stands for.
#[cfg(feature = "server")]
pub(super) fn of_variable(variable: &str) -> Option<(&'static str, &'static str)> {
    IGNORED.into_iter().find(|(section, key)| super::file::variable_name(section, key) == variable)
}

/// Removes the ignored settings and the sections that have no others. Returns the settings that were `true`.
pub(super) fn remove_from(values: &mut Table) -> Vec<(&'static str, &'static str)> {
    let mut enabled = Vec::new();
    for (section, key) in IGNORED {
        let Some(Value::Table(table)) = values.get_mut(section) else { continue };
        if table.remove(key) == Some(Value::Boolean(true)) {
            enabled.push((section, key));
        }
        if table.is_empty() {
            values.remove(section);
        }
    }
    enabled
}

#[cfg(all(test, feature = "server", feature = "kafka", feature = "jsonl"))]
mod tests {
    #[test]
    fn only_a_kafka_sink_may_still_have_strict_schema() {
        for (sink, is_valid) in [("'kafka'\nbrokers = '127.0.0.1:1'", true), ("'jsonl'\npath = 'out'", false)]
        {
            let text = format!(
                "[cluster]\nid = 'a'\n[[trees]]\nname = 't'\n[[sinks]]\nname = 's'\ntree = 't'\ntype = {sink}\n\
                 strict_schema = true"
            );
            let parsed = crate::config::file::parse(&text, std::iter::empty());
            assert_eq!(parsed.is_ok(), is_valid, "{:?}", parsed.err());
        }
    }
}
