//! The types of source that `type` in `[[sources]]` can name: the built-in ones, and those of a custom server.
//!
//! To add a connector, add a row to [`BUILT_IN`] and to `schema/connectors.rs`. A test compares the two.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use tidewire_connectors::InvalidSettings;
use tidewire_core::id::TreeName;
use tidewire_core::latest::Latest;
use tidewire_source::{OpenTrees, Source, TreesSource};

use super::plugins::{BuildResult, PluginType, hint, quoted};
use super::sections::trees_source::TreesSourceConfig;
use super::{SourceConfig, Types};

/// Parses and validates the settings and creates the source. This must not open a file or a connection, or start a
/// thread.
type Build = fn(toml::Table) -> BuildResult<Box<dyn Source>>;

/// All built-in types, in the order in which messages list them.
const BUILT_IN: &[(&str, Build)] = &[
    #[cfg(feature = "kafka")]
    ("kafka", |table| {
        Ok(Box::new(tidewire_connectors::kafka::KafkaSource::new(super::plugins::deserialize(table)?)?))
    }),
    #[cfg(feature = "postgres")]
    ("postgres", |table| {
        Ok(Box::new(tidewire_connectors::postgres::PostgresSource::new(super::plugins::deserialize(table)?)?))
    }),
    (TREES, |table| trees_source(("", ""), table, Arc::new(Latest::new(Vec::new())))),
];

/// The type of source that collects other trees.
const TREES: &str = "trees";

fn trees_source(names: (&str, &str), table: toml::Table, open: OpenTrees) -> BuildResult<Box<dyn Source>> {
    let TreesSourceConfig { from, deletes } = super::plugins::deserialize(table)?;
    if TreeName::new(from.replace('*', "a")).is_err() {
        let message =
            format!("{from:?} can match no tree; use one name with `*` for any text, such as \"shop-*\"");
        InvalidSettings::unless_empty(vec![("from".to_owned(), message)])?;
    }
    Ok(Box::new(TreesSource::new(names, &from, deletes, open)))
}

/// The built-in types that a build can leave out. Each has a Cargo feature of the same name.
const OPTIONAL: [&str; 2] = ["kafka", "postgres"];

impl Types {
    /// Registers a type of source. It replaces a built-in type with the same name.
    #[cfg_attr(not(feature = "server"), allow(dead_code, reason = "for `Server`"))]
    pub fn add_source<C: DeserializeOwned>(
        &mut self,
        name: &'static str,
        make: impl Fn(C) -> BuildResult<Box<dyn Source>> + Send + Sync + 'static,
    ) {
        self.sources.push(PluginType::new(name, make));
    }

    /// Creates the source for a `[[sources]]` section. This has no side effects, so validation also calls it.
    ///
    /// # Errors
    /// Fails if the type is unknown or its settings are invalid.
    pub(crate) fn source(&self, source: &SourceConfig) -> BuildResult<Box<dyn Source>> {
        let (kind, settings) = (source.kind.as_str(), source.settings.clone());
        if let Some(plugin) = self.sources.iter().find(|plugin| plugin.name == kind) {
            return (plugin.make)(settings);
        }
        match BUILT_IN.iter().find(|(name, _)| *name == kind) {
            Some((_, build)) => build(settings),
            None => Err(InvalidSettings::form(self.unknown_source(kind))),
        }
    }

    /// Like [`source`](Self::source), for a site whose trees are `open`.
    pub(crate) fn source_on_site(
        &self,
        source: &SourceConfig,
        open: &OpenTrees,
    ) -> BuildResult<Box<dyn Source>> {
        match self.collected_by(source) {
            Some(_) => trees_source((&source.name, &source.tree), source.settings.clone(), open.clone()),
            None => self.source(source),
        }
    }

    /// Returns the pattern of the trees that a source collects, if it is of that type.
    pub(crate) fn collected_by<'s>(&self, source: &'s SourceConfig) -> Option<&'s str> {
        source
            .settings
            .get("from")?
            .as_str()
            .filter(|_| source.kind == TREES && !self.is_plugin_source(TREES))
    }

    fn unknown_source(&self, kind: &str) -> String {
        if OPTIONAL.contains(&kind) {
            return tidewire_connectors::missing_feature(&format!("sources of type {kind:?}"), kind);
        }
        let built_in = BUILT_IN.iter().map(|(name, _)| *name);
        let names: Vec<&str> = built_in.chain(self.sources.iter().map(|plugin| plugin.name)).collect();
        let hint = hint(kind, names.iter().copied());
        format!("{kind:?} is not known{hint}; allowed: {}", quoted(names.into_iter()))
    }

    /// Returns whether a plugin provides this type of source, in which case the meaning of its keys is unknown.
    pub(crate) fn is_plugin_source(&self, kind: &str) -> bool {
        self.sources.iter().any(|plugin| plugin.name == kind)
    }

    /// Returns the name and keys of each plugin source. The keys are `None` if it accepts any.
    #[cfg(feature = "server")]
    pub(super) fn plugin_sources(
        &self,
    ) -> impl Iterator<Item = (&'static str, Option<&'static [&'static str]>)> {
        self.sources.iter().map(|plugin| (plugin.name, plugin.keys))
    }
}

#[cfg(all(test, feature = "server"))]
mod tests {
    use super::*;
    use crate::config::schema::connectors::SOURCE_TYPES;

    #[test]
    fn every_type_of_source_that_can_be_built_has_its_keys_in_the_schema() {
        let built: Vec<&str> = BUILT_IN.iter().map(|(name, _)| *name).collect();
        let described: Vec<&str> = SOURCE_TYPES.iter().map(|(name, _)| *name).collect();
        assert_eq!(built, described);
    }
}
