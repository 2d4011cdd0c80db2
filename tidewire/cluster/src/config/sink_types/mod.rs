//! [`SinkType`]: everything that a site knows about a built-in type of sink, which `type` in `[[sinks]]` can name.
//!
//! Each type is declared in a file of its own. No field has a default, so a declaration that omits a fact does not compile.

/// Returns the [`Connector`] of a sink, or `None` if its Cargo feature is disabled.
macro_rules! connector {
    ($feature:literal, $config:ty, $sink:ty) => {{
        #[cfg(feature = $feature)]
        let connector = Some(super::Connector {
            build: |table| {
                Ok(Box::new(<$sink>::new(crate::config::plugins::deserialize::<$config>(table)?)?))
            },
            #[cfg(feature = "server")]
            schema: crate::config::schema::connectors::schema_of::<$config>,
        });
        #[cfg(not(feature = $feature))]
        let connector = None;
        connector
    }};
}

mod http;
mod jsonl;
mod kafka;
mod postgres;

use tidewire_connectors::InvalidSettings;
use tidewire_core::sink::Sink;
use toml::Table;

#[cfg(any(feature = "grpc", feature = "server"))]
use super::SinkFiles;
use super::{Delivery, SinkConfig};

/// All built-in types, in the order in which messages list them.
const DECLARED: &[SinkType] = &[jsonl::TYPE, http::TYPE, kafka::TYPE, postgres::TYPE];

/// A type of sink. A built-in source or mailbox of the same name has the same secrets and files.
pub(crate) struct SinkType {
    /// The value of `type` that selects this sink, which is also the name of its Cargo feature.
    pub(crate) name: &'static str,
    connector: Option<Connector>,
    pub(crate) exactly_once: ExactlyOnce,
    pub(crate) change_events: ChangeEvents,
    /// Whether the sink can list the keys of its destination, and so catch up on deletes that the tree has forgotten.
    pub(crate) lists_keys: bool,
    /// Whether the sink writes the local file that its setting `path` names, where `-` is standard output.
    pub(crate) writes_file: bool,
    /// Whether the setting `source` makes the sink copy a whole database, one transaction at a time.
    pub(crate) copies_databases: bool,
    /// The secrets that the sink sends over HTTP: the key of the URL, and the key of the secret's file.
    pub(crate) sent_secrets: &'static [(&'static str, &'static str)],
    /// Returns the certificate, secret and schema files that the settings name.
    #[cfg(any(feature = "grpc", feature = "server"))]
    pub(crate) files: fn(&Table) -> SinkFiles,
    /// Returns a setting whose value reaches this machine's files or sockets, and why a command may not set it. Keys that
    /// end in `_file`, and `librdkafka`, are checked for every type.
    #[cfg(feature = "server")]
    pub(crate) local_access: fn(&Table) -> Option<Conflict>,
    /// Returns the type's own settings that conflict with `streams`.
    pub(crate) stream_conflicts: fn(&Table) -> Vec<Conflict>,
}

/// The key of a setting, and the reason why it is refused.
type Conflict = (&'static str, &'static str);

/// The part of a declaration that needs the sink's code.
struct Connector {
    /// Validates the settings and creates the sink. This must not open a file or a connection, or start a thread.
    build: fn(Table) -> Result<Box<dyn Sink>, InvalidSettings>,
    #[cfg(feature = "server")]
    schema: fn() -> Vec<super::schema::SettingSchema>,
}

/// Whether a type of sink delivers exactly once.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExactlyOnce {
    Never,
    /// `delivery` is one of the sink's own settings.
    OnRequest,
    Always,
}

/// How a type of sink supports `mode = "changes"`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChangeEvents {
    Unsupported,
    /// An `EventSink` around the sink provides the mode and its settings.
    Wrapped,
    Native,
}

impl SinkType {
    /// Returns the declaration of a type, even if this build lacks its connector.
    pub(crate) fn of(name: &str) -> Option<&'static Self> {
        DECLARED.iter().find(|declared| declared.name == name)
    }

    /// Returns the types that this build can create.
    pub(crate) fn available() -> impl Iterator<Item = &'static Self> {
        DECLARED.iter().filter(|declared| declared.connector.is_some())
    }

    /// Creates the sink for a `[[sinks]]` section. This has no side effects, so validation also calls it.
    pub(crate) fn make(&self, sink: &SinkConfig) -> Result<Box<dyn Sink>, InvalidSettings> {
        let Some(connector) = &self.connector else {
            let what = format!("sinks of type {:?}", self.name);
            return Err(InvalidSettings::form(tidewire_connectors::missing_feature(&what, self.name)));
        };
        let mut settings = settings_of(sink, self.exactly_once)?;
        settings.retain(|key, _| !super::ignored_settings::is_ignored_in_sink(self.name, key));
        (connector.build)(settings)
    }

    /// Returns the settings that the type has in addition to those of every sink.
    #[cfg(feature = "server")]
    pub(super) fn schema(&self) -> Vec<super::schema::SettingSchema> {
        let own = self.connector.as_ref().map_or_else(Vec::new, |connector| (connector.schema)());
        if self.change_events == ChangeEvents::Wrapped {
            super::schema::connectors::with_event_keys(own)
        } else {
            own
        }
    }
}

impl SinkConfig {
    /// Returns whether the sink has a built-in type of which `fact` is true.
    pub(crate) fn has_type_that(&self, fact: impl FnOnce(&SinkType) -> bool) -> bool {
        SinkType::of(&self.kind).is_some_and(fact)
    }

    /// Returns the file that a built-in sink writes, if any.
    pub(crate) fn written_file(&self) -> Option<&str> {
        text_at(&self.settings, "path").filter(|_| self.has_type_that(|declared| declared.writes_file))
    }
}

/// Returns the settings that are specific to the sink's type, plus `delivery` if the type has to be asked for
/// exactly-once delivery.
///
/// # Errors
/// Fails if exactly-once delivery is requested and the type does not support it.
pub(super) fn settings_of(sink: &SinkConfig, exactly_once: ExactlyOnce) -> Result<Table, InvalidSettings> {
    let mut settings = sink.settings.clone();
    if sink.delivery == Delivery::ExactlyOnce && exactly_once == ExactlyOnce::Never {
        let message = format!(
            "a sink of type {:?} delivers at least once and does not support exactly_once; set delivery = \
             \"at_least_once\"",
            sink.kind
        );
        return Err(super::plugins::problem("delivery", &message));
    }
    if sink.delivery == Delivery::ExactlyOnce && exactly_once == ExactlyOnce::OnRequest {
        settings.insert("delivery".to_owned(), "exactly_once".into());
    }
    Ok(settings)
}

/// Returns the text of a setting whose key may have dots, such as `security.ca_file`.
pub(super) fn text_at<'a>(settings: &'a Table, key: &str) -> Option<&'a str> {
    match key.split_once('.') {
        Some((table, key)) => settings.get(table)?.get(key)?.as_str(),
        None => settings.get(key)?.as_str(),
    }
}

#[cfg(all(test, feature = "server"))]
mod tests {
    use super::*;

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
            let made = SinkType::of(name).expect(name).make(&SinkConfig::new("s", "t", name));
            assert_eq!(made.is_err_and(|error| error.to_string().contains(&feature)), !is_built, "{name}");
        }
    }
}
