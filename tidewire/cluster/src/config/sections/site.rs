//! `[site]`: runs the site on several nodes that share a store.

use crate::config::bounds::{between, millis, minutes, seconds};
use crate::config::declaration::settings;
use crate::config::ignored_settings::OLDEST_RELEASE;
use crate::config::{ClusterConfig, HumanDuration, Listen, Types};

settings! {
    /// The `[site]` section: keeps the data in a store, so that another node can take over.
    ///
    /// Later versions may add fields, so create it with [`new`](Self::new).
    #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct SiteSettings {
        #[required]
        /// The store that holds the descriptor and the journal: a NAME of [stores.NAME].
        pub store: String,
        #[required]
        /// The name of this node, which must be unique in the site. Must match `[a-z0-9][a-z0-9_.-]{0,62}`.
        pub node: String,
        /// The URL at which the other nodes reach this node's HTTP API. Without it, they cannot forward requests.
        ///
        /// The form is `https://HOST:PORT`. Plain HTTP needs a loopback address or `listen.insecure_plaintext`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub url: Option<String> = None,
        /// The store that holds checkpoints, which are large. Default: the same as store.
        ///
        /// It takes effect at `site init`; afterwards, use `stores move --files`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub files: Option<String> = None,
        /// How long a standby waits for a silent owner before it takes over. At least 2s on a bucket.
        #[bounds(between(millis(100), minutes(10)))]
        pub lease: HumanDuration = seconds(5),
        /// How long writes are collected before they are sent to the store. Default: 100ms, or 0ms on PostgreSQL.
        ///
        /// Only a busy owner waits.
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

impl ClusterConfig {
    /// Returns a checksum of the settings that should be equal on all nodes of a site.
    ///
    /// It leaves out the stores, because nodes change those settings one at a time after a move.
    pub(crate) fn shared_checksum(&self) -> u64 {
        let mut shared = self.clone();
        shared.cluster.data_dir.clear();
        shared.listen = Listen::default();
        shared.stores.clear();
        shared.site = shared.site.map(|site| SiteSettings {
            store: String::new(),
            node: String::new(),
            url: None,
            files: None,
            ..site
        });
        let mut table = toml::Table::try_from(&shared).unwrap_or_default();
        self.relative_paths.restore_in(&mut table);
        // Release 0.6 must get the same checksum from the same file, or an upgrade would count as a change of the settings.
        if let Some(release) = &self.ignored_release {
            let (section, key) = OLDEST_RELEASE;
            let settings = toml::Table::from_iter([(key.to_owned(), release.as_str().into())]);
            table.insert(section.to_owned(), settings.into());
        }
        xxhash_rust::xxh3::xxh3_64(table.to_string().as_bytes())
    }

    /// Returns the warnings about settings that are unsuitable for several nodes.
    pub(super) fn site_warnings(&self) -> Vec<String> {
        let Some(site) = &self.site else { return Vec::new() };
        let mut warnings = Vec::new();
        if site.url.is_none() {
            warnings
                .push("site.url is not set, so other nodes cannot forward requests to this one".to_owned());
        }
        for sink in &self.sinks {
            warnings.extend(Types::default().file_of(sink).map(|path| {
                format!(
                    "sink {} writes the local file {}, so after a takeover its output is spread over several \
                     machines; use a sink that delivers over the network, or a file on shared storage",
                    sink.name,
                    path.display()
                )
            }));
        }
        warnings
    }
}
