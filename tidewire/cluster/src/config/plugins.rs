//! [`Types`]: the registry of the sinks, sources, log providers, transports and stores that a custom server adds.
//!
//! The registry is passed as an argument, so clusters in one process can have different plugins.

use std::path::PathBuf;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use tidewire_connectors::InvalidSettings;
#[cfg(feature = "server")]
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::sink::Sink;
use tidewire_core::transport::Transport;
use tidewire_core::wal::LogSource;
use tidewire_core::wal::file::FileSource;
use tidewire_source::Source;

#[cfg(feature = "server")]
use super::schema::did_you_mean;
use super::serde_names::field_names;
use super::sink_types::{ChangeEvents, ExactlyOnce, SinkType, settings_of};
use super::stores::CustomStores;
use super::{LogSettings, ProviderSettings, SinkConfig};

pub(super) type BuildResult<T> = Result<T, InvalidSettings>;

/// The settings that every sink has gained since version 0.2. Older plugins may use these names for their own settings.
#[cfg(feature = "server")]
const NEWER_SINK_KEYS: [&str; 5] = ["owner", "min_replicas", "failover_after", "expiry_deletes", "streams"];

/// A registered plugin, which creates a `T` from a table of settings.
pub(super) struct PluginType<T> {
    pub(super) name: &'static str,
    /// The names of the plugin's settings, or `None` if it accepts any keys.
    pub(super) keys: Option<&'static [&'static str]>,
    pub(super) make: Arc<dyn Fn(toml::Table) -> BuildResult<T> + Send + Sync>,
}

impl<T> Clone for PluginType<T> {
    fn clone(&self) -> Self {
        Self { make: self.make.clone(), ..*self }
    }
}

impl<T> PluginType<T> {
    pub(super) fn new<C: DeserializeOwned>(
        name: &'static str,
        make: impl Fn(C) -> BuildResult<T> + Send + Sync + 'static,
    ) -> Self {
        Self { name, keys: field_names::<C>(), make: Arc::new(move |table| make(settings(table)?)) }
    }
}

/// The plugins that one program has registered.
#[derive(Clone, Default)]
pub struct Types {
    sinks: Vec<PluginType<Box<dyn Sink>>>,
    pub(super) sources: Vec<PluginType<Box<dyn Source>>>,
    logs: Vec<PluginType<Arc<dyn LogSource>>>,
    transports: Vec<PluginType<Arc<dyn Transport>>>,
    /// A log provider that the program passed in directly. It is used unless the configuration names another one.
    log: Option<Arc<dyn LogSource>>,
    /// Log providers that the program passed in directly, for the trees that name them.
    named_logs: Vec<Arc<dyn LogSource>>,
    /// Whether the program has replaced gRPC with a transport that has its own form of addresses.
    pub(crate) replaces_grpc: bool,
    pub(super) stores: CustomStores,
    pub(super) mailboxes: super::mailboxes::CustomMailboxes,
}

impl Types {
    /// Registers a type of sink. It replaces a built-in type with the same name.
    #[cfg_attr(not(feature = "server"), allow(dead_code, reason = "for `Server`"))]
    pub fn add_sink<C: DeserializeOwned>(
        &mut self,
        name: &'static str,
        make: impl Fn(C) -> BuildResult<Box<dyn Sink>> + Send + Sync + 'static,
    ) {
        self.sinks.push(PluginType::new(name, make));
    }

    /// Adds a log provider.
    #[cfg_attr(not(feature = "server"), allow(dead_code, reason = "for `Server`"))]
    pub fn add_log_type<C: DeserializeOwned>(
        &mut self,
        name: &'static str,
        make: impl Fn(C) -> BuildResult<Arc<dyn LogSource>> + Send + Sync + 'static,
    ) {
        self.logs.push(PluginType::new(name, make));
    }

    /// Adds a transport.
    #[cfg_attr(not(feature = "server"), allow(dead_code, reason = "for `Server`"))]
    pub fn add_transport<C: DeserializeOwned>(
        &mut self,
        name: &'static str,
        make: impl Fn(C) -> BuildResult<Arc<dyn Transport>> + Send + Sync + 'static,
    ) {
        self.transports.push(PluginType::new(name, make));
    }

    /// Sets a log provider that the program has already created.
    pub(crate) fn add_log(&mut self, log: Arc<dyn LogSource>) {
        self.log = Some(log);
    }

    /// Adds a log provider that the program has already created, without making it the default.
    pub(crate) fn add_named_log(&mut self, log: Arc<dyn LogSource>) {
        self.named_logs.push(log);
    }

    /// Creates the sink for a `[[sinks]]` section. This has no side effects, so validation also calls it.
    ///
    /// # Errors
    /// Fails if the type is unknown or its settings are invalid.
    pub(crate) fn sink(&self, sink: &SinkConfig) -> BuildResult<Box<dyn Sink>> {
        #[cfg(any(feature = "server", feature = "jsonl", feature = "http"))]
        if self.can_wrap(&sink.kind) {
            return self.wrapped_sink(sink);
        }
        self.plain_sink(sink)
    }

    /// Returns whether a wrapper provides `mode = "changes"` for this type of sink. A plugin that has, or may have, its
    /// own `mode` or `source` keeps them.
    pub(crate) fn can_wrap(&self, kind: &str) -> bool {
        if !self.is_plugin_sink(kind) {
            return SinkType::available()
                .any(|built_in| built_in.name == kind && built_in.change_events == ChangeEvents::Wrapped);
        }
        self.plugin_sink_keys(kind).is_some_and(|keys| !keys.contains(&"mode") && !keys.contains(&"source"))
    }

    /// Returns the keys of a plugin sink, unless it accepts any.
    pub(super) fn plugin_sink_keys(&self, kind: &str) -> Option<&'static [&'static str]> {
        self.sinks.iter().find(|plugin| plugin.name == kind)?.keys
    }

    /// Like [`sink`](Self::sink), without a wrapper.
    pub(super) fn plain_sink(&self, sink: &SinkConfig) -> BuildResult<Box<dyn Sink>> {
        if let Some(own) = self.sinks.iter().find(|own| own.name == sink.kind) {
            let has_delivery = own.keys.is_some_and(|keys| keys.contains(&"delivery"));
            let exactly_once = if has_delivery { ExactlyOnce::OnRequest } else { ExactlyOnce::Never };
            return (own.make)(settings_of(sink, exactly_once)?);
        }
        SinkType::of(&sink.kind).ok_or_else(|| self.unknown_sink(&sink.kind))?.make(sink)
    }

    /// Returns whether a plugin provides this type of sink, in which case the meaning of its keys is unknown.
    pub(crate) fn is_plugin_sink(&self, kind: &str) -> bool {
        self.sinks.iter().any(|plugin| plugin.name == kind)
    }

    /// Refuses an admin command for a plugin sink. The server cannot tell whether a plugin writes files, or which of
    /// its settings name files.
    ///
    /// # Errors
    /// Returns `Invalid`, with advice to use the configuration file.
    #[cfg(feature = "server")]
    pub(crate) fn check_order(&self, sink: &SinkConfig) -> Result<(), Error> {
        if !self.is_plugin_sink(&sink.kind) {
            return Ok(());
        }
        let message = format!(
            "sink {}: type: {:?} is a plugin and may use files on this machine, so a command cannot add it: list this \
             sink under [[sinks]] in the configuration file, and send SIGHUP",
            sink.name, sink.kind
        );
        Err(Error::new(ErrorKind::Invalid, message))
    }

    fn unknown_sink(&self, kind: &str) -> InvalidSettings {
        let built_in = SinkType::available().map(|built_in| built_in.name);
        let names = quoted(built_in.chain(self.sinks.iter().map(|own| own.name)));
        InvalidSettings::form(if names.is_empty() {
            format!("{kind:?} is not known: no sink type is built in; remove this [[sinks]] entry")
        } else {
            format!("{kind:?} is not known; allowed: {names}")
        })
    }

    /// Returns the file that a built-in sink writes, if any. No other sink may write it.
    pub(crate) fn file_of(&self, sink: &SinkConfig) -> Option<PathBuf> {
        sink.written_file().filter(|_| !self.is_plugin_sink(&sink.kind)).map(PathBuf::from)
    }

    /// Returns the name of the log provider for trees that name none.
    pub(crate) fn default_log<'a>(&'a self, log: &'a LogSettings) -> &'a str {
        match &self.log {
            Some(given) if log.provider == FileSource::NAME => given.name(),
            _ => &log.provider,
        }
    }

    /// Returns whether the program has passed in a default log provider.
    pub(super) fn has_given_log(&self) -> bool {
        self.log.is_some()
    }

    /// Checks that there is a log provider called `name`. The error says which names are allowed.
    pub(crate) fn check_log_name(&self, name: &str) -> Result<(), String> {
        let given = self.log.iter().chain(&self.named_logs).map(|log| log.name());
        let mut names = vec![FileSource::NAME];
        names.extend(given);
        for own in &self.logs {
            names.push(own.name);
        }
        if names.contains(&name) {
            return Ok(());
        }
        Err(format!("{name:?} is not known; allowed: {}", quoted(names.into_iter())))
    }

    /// Creates the log provider called `name`, or returns `None` for the built-in file log. This has no side effects,
    /// so validation also calls it.
    ///
    /// # Errors
    /// Fails with the key `provider` if the name is unknown, or with keys such as `table.url` if the provider's
    /// settings are invalid.
    pub(crate) fn log_source(
        &self,
        name: &str,
        log: &LogSettings,
    ) -> BuildResult<Option<Arc<dyn LogSource>>> {
        self.check_log_name(name).map_err(|message| problem("provider", &message))?;
        if let Some(given) = self.log.iter().chain(&self.named_logs).find(|given| given.name() == name) {
            return Ok(Some(given.clone()));
        }
        let Some(own) = self.logs.iter().find(|own| own.name == name && name != FileSource::NAME) else {
            return Ok(None);
        };
        let table = log.providers.get(name).map(|settings| settings.0.clone()).unwrap_or_default();
        let made = (own.make)(table).map_err(|invalid| {
            let located = invalid.problems().iter().map(|(key, message)| {
                (if key.is_empty() { name.to_owned() } else { format!("{name}.{key}") }, message.clone())
            });
            InvalidSettings::unless_empty(located.collect()).err().unwrap_or(invalid)
        })?;
        if made.name() != name {
            let message = format!(
                "the provider calls itself {:?}, but it must be registered under the same name",
                made.name()
            );
            return Err(problem("provider", &message));
        }
        Ok(Some(made))
    }

    /// Creates the transport with this name. This has no side effects, so validation also calls it.
    ///
    /// # Errors
    /// Fails with an empty key if the name is unknown, or if the transport's settings are invalid.
    pub(crate) fn transport(
        &self,
        name: &str,
        settings: &ProviderSettings,
    ) -> BuildResult<Arc<dyn Transport>> {
        if let Some(own) = self.transports.iter().find(|own| own.name == name) {
            return (own.make)(settings.0.clone());
        }
        let names = || self.transports.iter().map(|own| own.name);
        if names().next().is_none() {
            let message = "is not known: this program has no custom transports; remove the setting to use the \
                built-in one";
            return Err(InvalidSettings::form(format!("{name:?} {message}")));
        }
        let (hint, names) = (hint(name, names()), quoted(names()));
        let message = format!(
            "{name:?} is not known{hint}; allowed: {names}; remove the setting to use the built-in one"
        );
        Err(InvalidSettings::form(message))
    }

    /// Whether there is a transport of this name.
    pub(super) fn has_transport(&self, name: &str) -> bool {
        self.transports.iter().any(|own| own.name == name)
    }

    /// Whether any custom transport is registered.
    pub(crate) fn has_transports(&self) -> bool {
        !self.transports.is_empty()
    }

    /// Returns the name and keys of each plugin sink. The keys are `None` if it accepts any.
    #[cfg(feature = "server")]
    pub(super) fn plugin_sinks(
        &self,
    ) -> impl Iterator<Item = (&'static str, Option<&'static [&'static str]>)> {
        self.sinks.iter().map(|own| (own.name, own.keys))
    }

    /// Returns the keys of a `[[sinks]]` table that go to its plugin, although every sink has a setting of that name.
    #[cfg(feature = "server")]
    pub(super) fn keys_kept_by_plugin(&self, sink: &toml::Table) -> Vec<&'static str> {
        let kind = sink.get("type").and_then(toml::Value::as_str);
        let Some(plugin) = self.sinks.iter().find(|own| Some(own.name) == kind) else { return Vec::new() };
        NEWER_SINK_KEYS.into_iter().filter(|key| plugin.keys.is_none_or(|keys| keys.contains(key))).collect()
    }

    /// Returns the name and keys of each plugin log provider.
    #[cfg(feature = "server")]
    pub(super) fn plugin_logs(
        &self,
    ) -> impl Iterator<Item = (&'static str, Option<&'static [&'static str]>)> {
        self.logs.iter().map(|own| (own.name, own.keys))
    }

    /// Returns the name and keys of each plugin transport.
    #[cfg(feature = "server")]
    pub(super) fn plugin_transports(
        &self,
    ) -> impl Iterator<Item = (&'static str, Option<&'static [&'static str]>)> {
        self.transports.iter().map(|own| (own.name, own.keys))
    }
}

/// Returns a suggestion such as `; did you mean "x"?`. It is empty without the `server` feature.
pub(super) fn hint<'a>(given: &str, names: impl Iterator<Item = &'a str>) -> String {
    #[cfg(feature = "server")]
    return did_you_mean(given, names);
    #[cfg(not(feature = "server"))]
    {
        let _ = (given, names);
        String::new()
    }
}

pub(super) fn quoted<'a>(names: impl Iterator<Item = &'a str>) -> String {
    names.map(|name| format!("{name:?}")).collect::<Vec<_>>().join(", ")
}

pub(super) fn problem(key: &str, message: &str) -> InvalidSettings {
    let problems = vec![(key.to_owned(), message.to_owned())];
    InvalidSettings::unless_empty(problems).err().unwrap_or_else(|| InvalidSettings::form(message))
}

/// Deserializes a plugin's settings into its struct. A key that the struct does not have is an error.
pub(super) fn settings<C: DeserializeOwned>(table: toml::Table) -> BuildResult<C> {
    if let Some(known) = field_names::<C>() {
        let strange = table.keys().filter(|key| !known.contains(&key.as_str()));
        let message = |key: &String| {
            format!("unknown key{}; allowed: {}", hint(key, known.iter().copied()), known.join(", "))
        };
        InvalidSettings::unless_empty(strange.map(|key| (key.clone(), message(key))).collect())?;
    }
    deserialize(table)
}

/// Deserializes settings into their struct. An error has the path of the wrong key, such as `columns.total`.
pub(super) fn deserialize<C: DeserializeOwned>(table: toml::Table) -> BuildResult<C> {
    table.try_into().map_err(|error: toml::de::Error| {
        let message = error.message().lines().collect::<Vec<_>>().join(", ");
        // The key appears only in the last line of the full error text.
        let whole = error.to_string();
        let key = whole.trim_end().rsplit_once("\nin `").and_then(|(_, key)| key.strip_suffix('`'));
        problem(key.unwrap_or_default(), &message)
    })
}

#[cfg(all(test, feature = "server"))]
mod tests {
    use serde::Deserialize;
    use tidewire_core::sink::MemDestination;
    use tidewire_core::wal::MemSource;

    use super::*;
    use crate::config::ClusterConfig;
    use crate::config::file::parse_with;
    use crate::config::print::example_with;

    #[derive(Deserialize)]
    struct Place {
        url: String,
    }

    fn types() -> Types {
        let mut types = Types::default();
        types.add_sink("shelf", |Place { url }| {
            if url.is_empty() {
                return Err(problem("url", "is empty"));
            }
            Ok(Box::new(MemDestination::new().sink()) as Box<dyn Sink>)
        });
        types.add_log_type("memory", |Place { .. }| Ok(Arc::new(MemSource::new(1)) as Arc<dyn LogSource>));
        types
    }

    fn problems(more: &str) -> Vec<String> {
        let text = format!("[cluster]\nid = \"a\"\n[[trees]]\nname = \"t\"\n{more}");
        let parsed = parse_with(&text, std::iter::empty(), &types());
        parsed.err().map_or_else(Vec::new, |error| error.problems().iter().map(ToString::to_string).collect())
    }

    #[test]
    fn a_configuration_can_name_types_of_the_program_and_their_keys_are_checked() {
        let sink = "[[sinks]]\nname = \"s\"\ntree = \"t\"\ntype = \"shelf\"\n";
        assert_eq!(problems(&format!("{sink}url = \"x\"\n")), [""; 0]);
        for (more, parts) in [
            (format!("{sink}url = \"\"\n"), ["url", "is empty"]),
            (format!("{sink}url = \"x\"\nurk = 1\n"), ["urk", "did you mean \"url\""]),
            (sink.to_owned(), ["type", "missing field `url`"]),
            (format!("{sink}url = 5\n"), ["sinks[0].url: ", "expected a string"]),
            ("[[sinks]]\nname = \"s\"\ntree = \"t\"\ntype = \"self\"\n".to_owned(), ["type", "\"shelf\""]),
        ] {
            let message = problems(&more).join("\n");
            assert!(parts.iter().all(|part| message.contains(part)), "{more}: {message}");
        }
    }

    #[test]
    fn an_order_cannot_make_a_sink_that_may_use_files() {
        let given = [("name", "s"), ("tree", "t"), ("type", "shelf"), ("url", "x")];
        let given = given.map(|(key, value)| (key.to_owned(), value.into()));
        let order = crate::config::sink_of(given.into()).expect("its keys are not known here");
        let refused = types().check_order(&order).expect_err("refused");
        assert!(refused.to_string().contains("configuration file"), "{refused}");
        types().check_order(&SinkConfig::new("s", "t", "http")).expect("others have a check of their own");
    }

    #[test]
    fn a_log_provider_is_named_and_has_a_section_of_its_own() {
        assert_eq!(problems("[log]\nprovider = \"memory\"\n[log.memory]\nurl = \"x\"\n"), [""; 0]);
        for (more, parts) in [
            ("[log]\nprovider = \"memory\"\n", ["log.memory", "missing field `url`"]),
            ("[log]\nprovider = \"memory\"\n[log.memory]\nurl = \"x\"\nurk = 1\n", ["log.memory.urk", "url"]),
            ("[log]\nprovider = \"memry\"\n", ["log.provider", "\"memory\""]),
            ("[log.memory]\nurk = 1\n", ["log.memory", "url"]),
            ("[[trees]]\nname = 'u'\nlog_provider = 'memory'\n", ["log.memory", "missing field `url`"]),
            ("[[trees]]\nname = 'u'\nlog_provider = 'memry'\n", ["].log_provider", "\"memory\""]),
            ("[log.other]\nurl = \"x\"\n", ["log.other", "unknown key"]),
        ] {
            let message = problems(more).join("\n");
            assert!(parts.iter().all(|part| message.contains(part)), "{more}: {message}");
        }
        assert_eq!(problems("[log.memory]\nurl = \"x\"\n"), [""; 0], "for trees that a command creates");
        let alone = ClusterConfig::new("a", "./data").validate().expect("the defaults");
        assert!(types().log_source("files", &alone.log).expect("valid").is_none(), "files");
    }

    #[test]
    fn the_example_names_the_keys_of_types_from_outside() {
        let text = example_with(&types());
        assert!(
            text.contains("# Keys for type = \"shelf\": url") && text.contains("provider = \"memory\": url"),
            "{text}"
        );
    }
}
