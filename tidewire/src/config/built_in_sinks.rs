//! The built-in types of sink, which `type` in `[[sinks]]` can name.
//!
//! To add a connector, add a row here and list its settings in `schema/connectors.rs`. A test compares the two.

use std::path::PathBuf;

use serde::de::DeserializeOwned;
use tidewire_connectors::InvalidSettings;
use tidewire_core::sink::Sink;

use super::{Delivery, SinkConfig};

/// A type of sink.
pub(crate) struct BuiltInSink {
    /// Its name in a configuration.
    pub(crate) name: &'static str,
    /// Reads and checks its settings, and makes a sink of them that has touched nothing yet: no file, no connection, no
    /// thread.
    build: fn(toml::Table) -> Result<Box<dyn Sink>, InvalidSettings>,
    /// Whether it can deliver exactly once. Then `delivery` is among its settings.
    pub(crate) exactly_once: bool,
    /// The file under `path` that no second sink may write, if it has one; `-` is standard output. None for wrong settings.
    pub(crate) file: fn(&toml::Table) -> Option<PathBuf>,
}

impl BuiltInSink {
    /// The sink of a section, which has touched nothing yet. Also called only to check.
    pub(crate) fn make(&self, sink: &SinkConfig) -> Result<Box<dyn Sink>, InvalidSettings> {
        (self.build)(settings_of(sink, self.exactly_once)?)
    }
}

/// The settings of a sink's own type. One that can deliver exactly once finds `delivery` among them if it is to.
///
/// # Errors
/// It is to, and cannot.
pub(super) fn settings_of(sink: &SinkConfig, exactly_once: bool) -> Result<toml::Table, InvalidSettings> {
    let mut settings = sink.settings.clone();
    if sink.delivery == Delivery::ExactlyOnce {
        if !exactly_once {
            let kind = &sink.kind;
            let message =
                format!("a sink of type {kind:?} delivers at least once; write delivery = \"at_least_once\"");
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
];

/// What to do about a type that Tidewire has and this program was built without; None: there is no such type.
pub(super) fn left_out(name: &str) -> Option<String> {
    let is_left_out =
        ["jsonl", "http", "kafka"].contains(&name) && BUILT_IN.iter().all(|built| built.name != name);
    is_left_out.then(|| {
        format!("this program was built without {name:?}: build it with the feature {name:?} of the crate tidewire")
    })
}

/// The type of a name.
///
/// # Errors
/// A sentence that names those there are.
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

/// From a table to the connector's own struct, and from there to its sink.
#[cfg_attr(
    not(any(feature = "jsonl", feature = "http", feature = "kafka")),
    expect(dead_code, reason = "no connector is built in")
)]
fn build<C: DeserializeOwned, S: Sink + 'static>(
    table: toml::Table,
    make: impl FnOnce(C) -> Result<S, InvalidSettings>,
) -> Result<Box<dyn Sink>, InvalidSettings> {
    let config = table.try_into().map_err(|error: toml::de::Error| {
        InvalidSettings::form(error.message().lines().collect::<Vec<_>>().join(", "))
    })?;
    Ok(Box::new(make(config)?))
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
    fn a_type_that_this_program_was_built_without_names_the_feature() {
        for (name, is_built) in [
            ("jsonl", cfg!(feature = "jsonl")),
            ("http", cfg!(feature = "http")),
            ("kafka", cfg!(feature = "kafka")),
        ] {
            let feature = format!("with the feature {name:?}");
            assert_eq!(left_out(name).is_some_and(|message| message.contains(&feature)), !is_built, "{name}");
        }
        assert_eq!(left_out("other"), None);
    }
}
