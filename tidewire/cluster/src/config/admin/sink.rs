//! Builds or changes the settings of a sink from an admin command, and restricts the files that it can name.
//!
//! An admin client must not be able to write or read arbitrary files on the server. A sink that writes files
//! can therefore only come from the configuration file, and any file that a setting names must be in
//! `cluster.secrets_dir`.

use std::collections::BTreeMap;
use std::path::{Component, Path};

use serde_json::Value;
use toml::Table;

use super::changes::with_settings;
use crate::config::schema::connectors::sink_keys;
use crate::config::schema::{SectionSchema, SettingSchema};
use crate::config::{ConfigError, Problem, SinkConfig, SinkType};

/// The keys that identify a sink. A command cannot change them.
const IDENTITY: [&str; 3] = ["name", "tree", "type"];
/// The table that is passed unchecked to the Kafka client. Its properties can name files and programs.
pub(super) const UNCHECKED: &str = "librdkafka";

/// Builds a new sink from an admin command. `name`, `tree` and `type` are required, and other keys have defaults.
///
/// # Errors
/// Fails if a required key is missing, and in the same cases as [`sink_with`].
pub(crate) fn sink_of(mut given: BTreeMap<String, Value>) -> Result<SinkConfig, ConfigError> {
    let mut names = IDENTITY.map(|key| match given.remove(key) {
        Some(Value::String(text)) => Ok(text),
        _ => Err(Problem::new(key, "is missing")),
    });
    let [name, tree, kind] = names.each_mut().map(|name| std::mem::replace(name, Ok(String::new())));
    let sink = SinkConfig::new(name?, tree?, kind?);
    if SinkType::available().all(|built_in| built_in.name != sink.kind) {
        // A command cannot add a sink of this type, whatever its keys are. The next check reports why.
        return Ok(sink);
    }
    sink_with(&sink, given)
}

/// Returns a copy of `sink` with the `given` changes applied. A value may be a string in the form that environment
/// variables use. Null or an empty string restores the default.
///
/// # Errors
/// Returns one problem for each key that is unknown or has an invalid value.
pub(crate) fn sink_with(
    sink: &SinkConfig,
    given: BTreeMap<String, Value>,
) -> Result<SinkConfig, ConfigError> {
    let all = SectionSchema::named("sinks").map_or(&[][..], |section| &section.keys);
    let keys: Vec<&SettingSchema> =
        all.iter().chain(sink_keys(&sink.kind)).filter(|key| !IDENTITY.contains(&key.name)).collect();
    with_settings(sink, &keys, given)
}

/// Resolves the file names in a sink from an admin command to paths in the `secrets` directory.
///
/// # Errors
/// Returns one problem for each setting that is allowed only in the configuration file.
pub(crate) fn with_secrets(sink: &SinkConfig, secrets: Option<&Path>) -> Result<SinkConfig, ConfigError> {
    let mut problems = Vec::new();
    if sink.has_type_that(|built_in| built_in.writes_file) {
        let message = format!(
            "{:?} writes files on this machine, so a command cannot add it: list this sink under [[sinks]] in the \
             configuration file, and send SIGHUP",
            sink.kind
        );
        problems.push(Problem::new("type", message));
    }
    if sink.settings.contains_key(UNCHECKED) {
        let message =
            "can name any file or program on this machine, so it is allowed only in the configuration file";
        problems.push(Problem::new(UNCHECKED, message));
    }
    let local_access = SinkType::of(&sink.kind).and_then(|built_in| (built_in.local_access)(&sink.settings));
    problems.extend(local_access.map(|(key, reason)| Problem::new(key, reason)));
    let mut sink = sink.clone();
    resolve("", &mut sink.settings, secrets, &mut problems);
    ConfigError::unless_empty(problems).map(|()| sink)
}

/// Prepends the secrets directory to the value of each setting whose key ends in `_file`.
pub(super) fn resolve(at: &str, settings: &mut Table, secrets: Option<&Path>, problems: &mut Vec<Problem>) {
    for (key, value) in settings {
        let place = format!("{at}{key}");
        match value {
            // The user names the columns, so `invoice_file` there is not a file.
            toml::Value::Table(_) if place == "columns" => {}
            toml::Value::Table(inner) => resolve(&format!("{place}."), inner, secrets, problems),
            toml::Value::String(name) if key.ends_with("_file") => {
                let mut parts = Path::new(name.as_str()).components();
                let is_name = matches!((parts.next(), parts.next()), (Some(Component::Normal(_)), None))
                    && !name.contains('/');
                match secrets.filter(|_| is_name).map(|secrets| secrets.join(name.as_str())) {
                    Some(path) => *name = path.to_string_lossy().into_owned(),
                    None if is_name => {
                        let message =
                            "names a file in cluster.secrets_dir, which is not set in the configuration file";
                        problems.push(Problem::new(place, message));
                    }
                    None => {
                        let message = "must be the name of a file in cluster.secrets_dir, without a path";
                        problems.push(Problem::new(place, message));
                    }
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn object(given: &Value) -> BTreeMap<String, Value> {
        given.as_object().expect("an object").clone().into_iter().collect()
    }

    #[test]
    #[cfg(feature = "postgres")]
    fn a_command_cannot_name_files_in_a_postgres_url() {
        for (query, is_allowed) in [
            ("sslmode=verify-ca", true),
            ("sslmode=verify-ca&host=/sockets", false),
            ("sslrootcert=ca.pem", false),
            ("ssl%63ert=a&sslkey=b", false),
        ] {
            let settings = format!("url = 'postgres://u@localhost/d?{query}'\nca_file = 'ca.pem'");
            let sink =
                SinkConfig { settings: settings.parse().unwrap(), ..SinkConfig::new("out", "t", "postgres") };
            assert_eq!(with_secrets(&sink, Some(Path::new("/secrets"))).is_ok(), is_allowed, "{query}");
        }
    }

    #[test]
    fn a_sink_that_writes_files_is_taken_from_the_configuration_alone() {
        let given = json!({"name": "out", "tree": "t", "type": "jsonl", "path": "/etc/cron.d/x"});
        let sink = sink_of(object(&given)).expect("well-formed");
        let error = with_secrets(&sink, Some(Path::new("/secrets"))).expect_err("refused").to_string();
        assert!(error.contains("type") && error.contains("configuration file"), "{error}");
        for (wrong, expected) in [
            (json!({"name": "out", "type": "jsonl"}), "tree: is missing"),
            (json!({"name": "out", "tree": "t", "type": "jsonl", "paht": "x"}), "did you mean \"path\""),
        ] {
            let error = sink_of(object(&wrong)).expect_err("wrong").to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn an_order_names_files_of_one_directory_and_nothing_that_is_not_checked() {
        let sink = |settings: &str| SinkConfig {
            settings: settings.parse().expect("a table"),
            ..SinkConfig::new("out", "t", "custom")
        };
        let secrets = Some(Path::new("/secrets"));
        let whole = with_secrets(&sink("topic = \"a/b\"\n[security]\npassword_file = \"kafka\""), secrets);
        let settings = whole.expect("fine").settings;
        assert_eq!(settings["security"]["password_file"].as_str(), Some("/secrets/kafka"));
        assert_eq!(settings["topic"].as_str(), Some("a/b"));
        let columns = sink("columns = { invoice_file = \"string\" }");
        assert_eq!(with_secrets(&columns, secrets).expect("not a file"), columns);
        let named = "[security]\npassword_file = \"kafka\"";
        let error = with_secrets(&sink(named), None).expect_err("no directory").to_string();
        assert!(error.contains("security.password_file") && error.contains("not set"), "{error}");
        for outside in ["/etc/shadow", "../key", "a/b", ".", "..", "", "./a", "a/"] {
            let error = with_secrets(&sink(&format!("key_file = {outside:?}")), secrets);
            assert!(error.expect_err(outside).to_string().contains("without a path"), "{outside}");
        }
        let error = with_secrets(&sink("[librdkafka]\n\"plugin.library.paths\" = \"x\""), secrets);
        assert!(error.expect_err("refused").to_string().contains("librdkafka"));
    }
}
