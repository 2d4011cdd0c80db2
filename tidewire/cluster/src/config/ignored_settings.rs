//! The settings that no longer mean anything. `init` or the manual has put them into users' files, so the loader accepts
//! them, also from the environment.

use std::collections::BTreeMap;

use toml::{Table, Value};

/// Relative paths always start at the directory of the file.
pub(super) const RELATIVE_TO_FILE: (&str, &str) = ("paths", "relative_to_file");

/// Every release that a site links with supports all features.
pub(super) const OLDEST_RELEASE: (&str, &str) = ("compatibility", "oldest_release");

/// The section and the key of each ignored setting. The section must be one that appears once.
const IGNORED: [(&str, &str); 2] = [RELATIVE_TO_FILE, OLDEST_RELEASE];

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

/// The values of the ignored settings, by section and key.
pub(super) type IgnoredValues = BTreeMap<(&'static str, &'static str), Value>;

/// Removes and returns the ignored settings. Also removes the sections that have no others.
pub(super) fn remove_from(values: &mut Table) -> IgnoredValues {
    let mut ignored = IgnoredValues::new();
    for (section, key) in IGNORED {
        let Some(Value::Table(table)) = values.get_mut(section) else { continue };
        ignored.extend(table.remove(key).map(|value| ((section, key), value)));
        if table.is_empty() {
            values.remove(section);
        }
    }
    ignored
}

#[cfg(all(test, feature = "server", feature = "kafka", feature = "jsonl"))]
mod tests {
    use crate::config::file::parse;

    const SITE: &str = "[cluster]\nid = 'a'\n[[trees]]\nname = 't'\n";

    #[test]
    fn oldest_release_is_ignored_in_the_file_and_in_the_environment() {
        let plain = parse(SITE, std::iter::empty()).expect("valid").config;
        let variable = ("TIDEWIRE__COMPATIBILITY__OLDEST_RELEASE".to_owned(), "0.5".to_owned());
        for (section, variable) in [
            ("[compatibility]\noldest_release = '0.5'", None),
            ("[compatibility]\noldest_release = '0.2'", Some(variable.clone())),
            ("[compatibility]", Some(variable.clone())),
            ("", Some(variable)),
        ] {
            let config = parse(&format!("{SITE}{section}"), variable.into_iter()).expect(section).config;
            let mut shown = toml::Table::try_from(&config).expect("a table");
            assert_eq!(shown, toml::Table::try_from(&plain).expect("a table"));

            // Release 0.6 had the section in the checksum that nodes compare, if the setting was there.
            shown["cluster"]["data_dir"] = "".into();
            shown.extend("[paths]\nrelative_to_file = false".parse::<toml::Table>().expect("a table"));
            shown.extend("[compatibility]\noldest_release = '0.5'".parse::<toml::Table>().expect("a table"));
            assert_eq!(config.shared_checksum(), xxhash_rust::xxh3::xxh3_64(shown.to_string().as_bytes()));
        }
        parse(&format!("{SITE}[compatibility]\nother = 1"), std::iter::empty()).expect_err("an unknown key");
    }

    #[test]
    fn only_a_kafka_sink_may_still_have_strict_schema() {
        for (sink, is_valid) in [("'kafka'\nbrokers = '127.0.0.1:1'", true), ("'jsonl'\npath = 'out'", false)]
        {
            let text = format!(
                "[cluster]\nid = 'a'\n[[trees]]\nname = 't'\n[[sinks]]\nname = 's'\ntree = 't'\ntype = {sink}\n\
                 strict_schema = true"
            );
            let parsed = parse(&text, std::iter::empty());
            assert_eq!(parsed.is_ok(), is_valid, "{:?}", parsed.err());
        }
    }
}
