//! [`ClusterConfig`], which holds all sections, and the two small sections `[cluster]` and `[backup]`.
//!
//! A setting has the same name in Rust, in the file and in the environment. Nothing is checked here:
//! [`ClusterConfig::validate`] does that once, before anything is opened.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_core::limits::Limits;

use super::paths::RelativePaths;
use crate::config::declaration::settings;
use crate::config::members::UnlistedTrees;
use crate::config::{
    LimitSettings, Listen, LogSettings, Peer, ProviderSettings, RedisSettings, SinkConfig, SiteSettings,
    SourceConfig, StreamRuleConfig, StreamSettings, TlsSettings, TokenConfig, TreeConfig,
};
use crate::memory::process_bound;

/// All settings of one site. Each field corresponds to a section of the configuration file.
///
/// Later versions may add fields, so create it with [`new`](Self::new).
///
/// # Examples
///
/// ```
/// # extern crate tidewire_cluster as tidewire;
/// use tidewire::config::{ClusterConfig, Peer, TreeConfig};
///
/// let mut config = ClusterConfig::new("eu-west", "./data");
/// config.trees.push(TreeConfig::new("orders"));
/// config.peers.push(Peer::new("us-east", "http://127.0.0.1:7410"));
/// assert!(config.clone().validate().is_ok());
///
/// // Validation reports each invalid setting under its key.
/// config.trees[0].partitions = 65;
/// let error = config.validate().unwrap_err();
/// assert_eq!(error.problems()[0].key, "trees[0].partitions");
/// ```
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterConfig {
    /// The name of this site, and its directories.
    pub cluster: Identity,
    /// The addresses to listen on, and access to the HTTP API.
    #[serde(default)]
    pub listen: Listen,
    /// The certificates for replication links.
    #[serde(default)]
    pub tls: TlsSettings,
    /// Tokens with limited access to the HTTP API.
    #[serde(default)]
    pub tokens: Vec<TokenConfig>,
    /// Limits on sizes, durations and memory.
    #[serde(default)]
    pub limits: LimitSettings,
    /// The write-ahead log.
    #[serde(default)]
    pub log: LogSettings,
    /// Streams over HTTP.
    #[serde(default)]
    pub streams: StreamSettings,
    /// The databases of the Redis port.
    #[serde(default)]
    pub redis: RedisSettings,
    /// The settings of stores, by name. A store is a bucket or a database that holds backups or the site's data.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub stores: BTreeMap<String, ProviderSettings>,
    /// Where online backups are written.
    #[serde(default)]
    pub backup: BackupSettings,
    /// The store that keeps the data, if the site runs on several nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<SiteSettings>,
    /// The rules that trim old items from streams.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stream_rules: Vec<StreamRuleConfig>,
    /// The trees to serve. Missing ones are created at startup.
    #[serde(default)]
    pub trees: Vec<TreeConfig>,
    /// The settings of custom transports, by name. Each of these transports listens, and peers can refer to it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub transports: BTreeMap<String, ProviderSettings>,
    /// The other sites to replicate with.
    #[serde(default)]
    pub peers: Vec<Peer>,
    /// The sinks, which deliver the changes of a tree to other systems.
    #[serde(default)]
    pub sinks: Vec<SinkConfig>,
    /// The sources, which bring the changes of other systems into a tree.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sources: Vec<SourceConfig>,
    /// Not a section. It is filled in when a file is loaded.
    #[doc(hidden)]
    #[serde(skip)]
    pub unlisted: UnlistedTrees,
    /// Not a section either.
    #[doc(hidden)]
    #[serde(skip)]
    pub relative_paths: RelativePaths,
    /// The ignored `compatibility.oldest_release` of the file. It still counts in the checksum that nodes compare.
    #[doc(hidden)]
    #[serde(skip)]
    pub ignored_release: Option<String>,
}

impl ClusterConfig {
    /// Creates a configuration for the site `id` with default settings, no trees and no peers.
    pub fn new(id: impl Into<String>, data_dir: impl Into<PathBuf>) -> Self {
        Self {
            cluster: Identity { data_dir: data_dir.into(), ..Identity::with_defaults(id.into()) },
            listen: Listen::default(),
            tls: TlsSettings::default(),
            tokens: Vec::new(),
            limits: LimitSettings::default(),
            log: LogSettings::default(),
            streams: StreamSettings::default(),
            redis: RedisSettings::default(),
            stores: BTreeMap::new(),
            backup: BackupSettings::default(),
            site: None,
            stream_rules: Vec::new(),
            trees: Vec::new(),
            transports: BTreeMap::new(),
            peers: Vec::new(),
            sinks: Vec::new(),
            sources: Vec::new(),
            unlisted: UnlistedTrees::default(),
            relative_paths: RelativePaths::default(),
            ignored_release: None,
        }
    }

    /// Returns the default [`Limits`], overridden by the settings of this configuration.
    pub fn limits(&self) -> Limits {
        Limits {
            max_record_bytes: self.limits.max_record_bytes.as_len(),
            max_clock_skew: self.limits.max_clock_skew.get(),
            commit_deadline: self.limits.commit_deadline.get(),
            drain_budget: self.limits.drain_budget.get(),
            relay_after: self.limits.relay_after.get(),
            range_delete_keys: usize::try_from(self.limits.range_delete_keys).unwrap_or(usize::MAX),
            lease_ttl: self.limits.lease_ttl.get(),
            pending_bytes: self.log.pending_bytes.max(self.limits.max_record_bytes).as_len(),
            recent_bytes: self.log.recent_bytes.as_len(),
            segment_bytes_min: self.log.segment_bytes_min.get(),
            segment_bytes_max: self.log.segment_bytes_max.get(),
            linger: self.log.linger.get(),
            wal_retention: self.log.wal_retention.get(),
            wal_max_bytes: self.log.wal_max_bytes.get(),
            gc_floor: self.log.gc_interval.get(),
            gc_ceiling: self.log.gc_idle_interval.get(),
            snapshot_interval: self.log.snapshot_interval.get(),
            snapshot_records: self.log.snapshot_records.into(),
            replay_save_interval: self.log.replay_save_interval.get(),
            stream_bytes: self.streams.max_bytes.get(),
            stream_rules: self.stream_rules.iter().map(StreamRuleConfig::rule).collect(),
            memory: Arc::new(process_bound(
                self.limits.max_memory_bytes.unwrap_or_default().get(),
                self.listen.redis.is_some(),
            )),
            ..Limits::default()
        }
    }
}

settings! {
    /// The `[backup]` section: backups of a running node.
    ///
    /// Later versions may add fields, so create it with `..Default::default()`.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct BackupSettings {
        /// The directory under which `tidewire backup` writes backups. Default: none.
        ///
        /// A request cannot choose another location. See docs/operate/backups.md#backup-and-restore.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub dir: Option<PathBuf> = None,
        /// The store that `tidewire backup` writes to instead of a directory: a NAME of [stores.NAME]. Default: none.
        ///
        /// It cannot be combined with `dir`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub store: Option<String> = None,
    }
}

impl Default for BackupSettings {
    fn default() -> Self {
        Self::with_defaults()
    }
}

settings! {
    /// The `[cluster]` section: the name of this site, and its directories.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct Identity {
        #[required]
        /// The name of this site, which cannot be changed later. Must match `[a-z0-9][a-z0-9_.-]{0,62}`.
        ///
        /// The node refuses a data directory that has another name.
        pub id: String,
        /// The directory for all stored data. A relative path starts at the directory of this file.
        ///
        /// See docs/operate/running.md#files.
        pub data_dir: PathBuf = PathBuf::from("./data"),
        /// The directory of files, such as password files, that sinks added by command may refer to.
        ///
        /// See docs/connect/sinks.md#sinks-by-command.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub secrets_dir: Option<PathBuf> = None,
    }
}
