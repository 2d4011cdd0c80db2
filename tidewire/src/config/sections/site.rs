//! `[site]`: runs the site on several nodes that share a store.

use crate::config::HumanDuration;
use crate::config::bounds::{between, millis, minutes, seconds};
use crate::config::declaration::settings;

settings! {
    /// The `[site]` section: keeps the data in a store, so that another node can take over.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct SiteSettings {
        #[required]
        /// The store that holds the descriptor and the journal: a NAME of [stores.NAME].
        pub store: String,
        #[required]
        /// The name of this node, which must be unique in the site. Must match `[a-z0-9][a-z0-9_.-]{0,62}`.
        pub node: String,
        /// The URL at which the other nodes reach this node's HTTP API. Without it, they cannot forward requests.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub url: Option<String> = None,
        /// The store that holds checkpoints, which are large. Default: the same as store.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub files: Option<String> = None,
        /// How long a standby waits for a silent owner before it takes over.
        #[bounds(between(millis(500), minutes(10)))]
        pub lease: HumanDuration = seconds(5),
        /// How long writes are collected before they are sent to the store. Default: 100ms, or 0ms on PostgreSQL.
        #[bounds(between(seconds(0), seconds(1)))]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub linger: Option<HumanDuration> = None,
        /// The ids of other clusters in the same store. Requests for their trees are forwarded to them.
        pub clusters: Vec<String> = Vec::new(),
    }
}

impl SiteSettings {
    /// Creates the default settings for the node `node` of a site that is kept in the store `store`.
    pub fn new(store: impl Into<String>, node: impl Into<String>) -> Self {
        Self::with_defaults(store.into(), node.into())
    }

    /// Returns the name of the store that holds checkpoints.
    pub fn files_store(&self) -> &str {
        self.files.as_deref().unwrap_or(&self.store)
    }
}
