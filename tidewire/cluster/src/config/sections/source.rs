//! `[[sources]]`: the settings that all types of source have in common.

use crate::config::bounds::between;
use crate::config::declaration::settings;

settings! {
    /// A `[[sources]]` section: the settings that all sources have, and those that are specific to the source's type.
    ///
    /// Later versions may add fields, so create it with [`new`](Self::new).
    ///
    /// # Examples
    ///
    /// ```
    /// # extern crate tidewire_cluster as tidewire;
    /// use tidewire::config::SourceConfig;
    ///
    /// let mut source = SourceConfig::new("shop", "orders", "kafka");
    /// source.owner = Some("eu-west".to_owned());
    /// // `brokers` is specific to the type "kafka", so it goes in `settings`.
    /// source.settings.insert("brokers".to_owned(), "127.0.0.1:9092".into());
    /// assert_eq!(source.min_replicas, None);
    /// ```
    #[derive(Clone, Debug, PartialEq, serde::Serialize)]
    pub struct SourceConfig {
        #[required]
        /// The name under which the source's position is stored. Must match `[a-z0-9][a-z0-9_.-]{0,62}`.
        ///
        /// It must be unique within the tree. With another name, it is a new source.
        pub name: String,
        #[required]
        /// The tree that the source writes to.
        pub tree: String,
        #[required]
        /// The kind of system to read from: "kafka", "postgres", "trees" for other trees of this site, or a type from a plugin.
        ///
        /// Each type has additional keys. See docs/reference/connectors.md.
        #[serde(rename = "type")]
        pub kind: String,
        /// For a source that several sites have: the site that reads first. The others are standbys. Default: none.
        ///
        /// Once that site has started the source, only a takeover changes the owner.
        /// See docs/connect/sources.md#sources-on-several-sites.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub owner: Option<String> = None,
        /// A position is confirmed to the other system only when this many sites have it, including this one.
        /// Default: 2 if the source has standbys, otherwise 1.
        ///
        /// See docs/connect/sources.md#waiting-for-replicas.
        #[bounds(between(1_u16, 256))]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub min_replicas: Option<u16> = None,
        #[other_keys]
        /// The settings that are specific to the source's type. The connector parses and validates them.
        pub settings: toml::Table,
    }
}

impl SourceConfig {
    /// Creates a source of the type `kind` with default settings. Add the keys of that type to `settings`.
    pub fn new(name: impl Into<String>, tree: impl Into<String>, kind: impl Into<String>) -> Self {
        Self::with_defaults(name.into(), tree.into(), kind.into())
    }

    /// Returns whether both sections describe the same source, whatever their other settings are.
    pub(crate) fn is_same_source(&self, other: &Self) -> bool {
        (&self.tree, &self.name) == (&other.tree, &other.name)
    }
}
