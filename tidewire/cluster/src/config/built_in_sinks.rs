//! The built-in types of sink, which `type` in `[[sinks]]` can name.
//!
//! To add a connector, add a row here and in `schema/connectors.rs`. A test compares the two.

use std::path::PathBuf;

use serde::de::DeserializeOwned;
use tidewire_connectors::InvalidSettings;
use tidewire_core::sink::Sink;

use super::{Delivery, SinkConfig, plugins};

/// A type of sink.
pub(crate) struct BuiltInSink {
    /// The value of `type` that selects this sink.
    pub(crate) name: &'static str,
    /// Parses and validates the settings and creates the sink. This must not open a file or a connection, or start a
    /// thread.
    build: fn(toml::Table) -> Result<Box<dyn Sink>, InvalidSettings>,
    /// Whether the sink supports exactly-once delivery. If so, `delivery` is one of its settings.
    pub(crate) exactly_once: bool,
    /// Returns the file that the sink writes (its `path`), which no other sink may write. `-` is standard output.
    /// Returns `None` if the sink writes no file or the settings are invalid.
    pub(crate) file: fn(&toml::Table) -> Option<PathBuf>,
}

impl BuiltInSink {
    /// Creates the sink for a `[[sinks]]` section. This has no side effects, so validation also calls it.
    pub(crate) fn make(&self, sink: &SinkConfig) -> Result<Box<dyn Sink>, InvalidSettings> {
        (self.build)(settings_of(sink, self.exactly_once)?)
    }
}

/// Returns the settings that are specific to the sink's type, plus `delivery` if exactly-once delivery is requested.
///
/// # Errors
/// Fails if exactly-once delivery is requested and the type does not support it.
pub(super) fn settings_of(sink: &SinkConfig, exactly_once: bool) -> Result<toml::Table, InvalidSettings> {
    let mut settings = sink.settings.clone();
    if sink.delivery == Delivery::ExactlyOnce {
        if !exactly_once {
            let kind = &sink.kind;
            let message = format!(
                "a sink of type {kind:?} delivers at least once and does not support exactly_once; set delivery \
                 = \"at_least_once\""
            );
            InvalidSettings::unless_empty(vec![("delivery".to_owned(), message)])?;
        }
        settings.insert("delivery".to_owned(), "exactly_once".into());
    }
    Ok(settings)
}

/// All built-in types, in the order in which messages list them.
pub(crate) const BUILT_IN: &[BuiltInSink] = &[
    #[cfg(feature = "jsonl")]
    BuiltInSink {
        name: "jsonl",
        build: |table| build(table, tidewire_connectors::jsonl::JsonlSink::new),
        exactly_once: false,
        file: |table| {
            let config: tidewire_connectors::jsonl::JsonlConfig = table.clone().try_into().ok()?;
            config.validate().ok().map(|config| config.path)
        },
    },
    #[cfg(feature = "http")]
    BuiltInSink {
        name: "http",
        build: |table| build(table, tidewire_connectors::http::HttpSink::new),
        exactly_once: false,
        file: |_| None,
    },
    #[cfg(feature = "kafka")]
    BuiltInSink {
        name: "kafka",
        build: |table| build(table, tidewire_connectors::kafka::KafkaSink::new),
        exactly_once: true,
        file: |_| None,
    },
    #[cfg(feature = "postgres")]
    BuiltInSink {
        name: "postgres",
        build: |mut table| {
            // It always delivers exactly once.
            table.remove("delivery");
            build(table, tidewire_connectors::postgres::PostgresSink::new)
        },
        exactly_once: true,
        file: |_| None,
    },
];

/// Returns an error message if `name` is a built-in type whose Cargo feature is disabled in this build.
pub(super) fn left_out(name: &str) -> Option<String> {
    let is_left_out = ["jsonl", "http", "kafka", "postgres"].contains(&name)
        && BUILT_IN.iter().all(|built| built.name != name);
    is_left_out.then(|| tidewire_connectors::missing_feature(&format!("sinks of type {name:?}"), name))
}

/// Looks up a built-in type by name.
///
/// # Errors
/// Returns a message that lists the available types.
pub(crate) fn named(name: &str) -> Result<&'static BuiltInSink, String> {
    if let Some(message) = left_out(name) {
        return Err(message);
    }
    let names: Vec<String> = BUILT_IN.iter().map(|built| format!("{:?}", built.name)).collect();
    BUILT_IN.iter().find(|built| built.name == name).ok_or_else(|| match names.as_slice() {
        [] => format!("{name:?} is not known: no sink type is built in; remove this [[sinks]] entry"),
        names => format!("{name:?} is not known; allowed: {}", names.join(", ")),
    })
}

/// Deserializes a table into the connector's settings struct, and creates the sink from it.
#[cfg_attr(
    not(any(feature = "jsonl", feature = "http", feature = "kafka", feature = "postgres")),
    expect(dead_code, reason = "no connector is built in")
)]
fn build<C: DeserializeOwned, S: Sink + 'static>(
    table: toml::Table,
    make: impl FnOnce(C) -> Result<S, InvalidSettings>,
) -> Result<Box<dyn Sink>, InvalidSettings> {
    Ok(Box::new(make(plugins::deserialize(table)?)?))
}

#[cfg(all(test, feature = "server"))]
mod tests {
    use super::*;
    use crate::config::schema::connectors::SINK_TYPES;

    #[test]
    fn every_type_that_can_be_built_has_its_keys_in_the_schema() {
        let built: Vec<&str> = BUILT_IN.iter().map(|built| built.name).collect();
        let described: Vec<&str> = SINK_TYPES.iter().map(|(name, _)| *name).collect();
        assert_eq!(built, described);
    }

    #[test]
    #[cfg(all(feature = "jsonl", feature = "http", feature = "kafka"))]
    fn a_mistake_within_a_table_or_list_is_reported_with_its_line_and_key() {
        const FILE: &str = "type = \"jsonl\"\npath = \"out\"";
        const HOOK: &str = "type = \"http\"\nurl = \"http://127.0.0.1:1\"";
        const KAFKA: &str = "type = \"kafka\"\nbrokers = \"127.0.0.1:1\"";
        for (sink, mistake, line, key, part) in [
            (FILE, "columns = { at = \"time\" }", 11, "columns.at", "allowed: \"string\", \"long\""),
            (HOOK, "columns = { at = 5 }", 11, "columns.at", "expected a string"),
            (KAFKA, "columns = { \"a.b\" = \"int\" }", 11, "columns.a.b", "\"int\""),
            (FILE, "[sinks.columns]\na = \"long\"\nb = \"int\"", 13, "columns.b", "\"int\""),
            (KAFKA, "message_headers = [\"dots\"]", 11, "message_headers", "`dots`"),
            (KAFKA, "[sinks.security]\n\nprotocol = \"tls\"", 13, "security.protocol", "`sasl_ssl`"),
            (KAFKA, "security = { protocol = \"ssl\", ca = \"x\" }", 11, "security", "`ca_file`"),
            (KAFKA, "librdkafka = { \"linger.ms\" = 0.5 }", 11, "librdkafka.linger.ms", "whole number"),
        ] {
            let text = format!(
                "[cluster]\nid = \"a\"\n[[trees]]\nname = \"t\"\n[[sinks]]\nname = \"s\"\ntree = \"t\"\n{sink}\n\
                 format = \"flat\"\n{mistake}\n"
            );
            let error = crate::config::file::parse(&text, std::iter::empty()).expect_err(mistake);
            let [problem] = error.problems() else { panic!("{error}") };
            assert_eq!((problem.line, &problem.key), (Some(line), &format!("sinks[0].{key}")), "{error}");
            assert!(problem.message.contains(part), "{error}");
        }
    }

    #[test]
    fn a_type_that_this_program_was_built_without_names_the_feature() {
        for (name, is_built) in [
            ("jsonl", cfg!(feature = "jsonl")),
            ("http", cfg!(feature = "http")),
            ("kafka", cfg!(feature = "kafka")),
            ("postgres", cfg!(feature = "postgres")),
        ] {
            let feature = format!("the Cargo feature `{name}`");
            assert_eq!(left_out(name).is_some_and(|message| message.contains(&feature)), !is_built, "{name}");
        }
        assert_eq!(left_out("other"), None);
    }
}
