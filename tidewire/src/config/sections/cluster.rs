//! [`ClusterConfig`], which holds all sections, and the two small sections `[cluster]` and `[backup]`.
//!
//! A setting has the same name in Rust, in the file and in the environment. Nothing is checked here:
//! [`ClusterConfig::validate`] does that once, before anything is opened.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_core::limits::{Limits, MemoryBound};

use crate::config::declaration::settings;
use crate::config::{
    LimitSettings, Listen, LogSettings, Peer, ProviderSettings, SinkConfig, StreamRuleConfig, StreamSettings,
    TlsSettings, TokenConfig, TreeConfig,
};
use crate::memory::used_bytes;

/// All settings of one cluster.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterConfig {
    /// The name of this cluster, and its data directory.
    pub cluster: Identity,
    /// Where it listens.
    #[serde(default)]
    pub listen: Listen,
    /// How the ends of a link prove who they are.
    #[serde(default)]
    pub tls: TlsSettings,
    /// Tokens that allow a part of the HTTP API.
    #[serde(default)]
    pub tokens: Vec<TokenConfig>,
    /// Bounds.
    #[serde(default)]
    pub limits: LimitSettings,
    /// The write-ahead log.
    #[serde(default)]
    pub log: LogSettings,
    /// Streams over HTTP.
    #[serde(default)]
    pub streams: StreamSettings,
    /// Backups.
    #[serde(default)]
    pub backup: BackupSettings,
    /// What streams keep.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stream_rules: Vec<StreamRuleConfig>,
    /// The trees that are created at start.
    #[serde(default)]
    pub trees: Vec<TreeConfig>,
    /// The settings of transports of the program, by name. Each of them listens, and peers can name it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub transports: BTreeMap<String, ProviderSettings>,
    /// The clusters that it exchanges writes with.
    #[serde(default)]
    pub peers: Vec<Peer>,
    /// Destinations that are fed from a tree.
    #[serde(default)]
    pub sinks: Vec<SinkConfig>,
}

impl ClusterConfig {
    /// The defaults for a cluster of this name with its data in this directory; no trees, no peers.
    pub fn new(id: impl Into<String>, data_dir: impl Into<PathBuf>) -> Self {
        Self {
            cluster: Identity { data_dir: data_dir.into(), ..Identity::with_defaults(id.into()) },
            listen: Listen::default(),
            tls: TlsSettings::default(),
            tokens: Vec::new(),
            limits: LimitSettings::default(),
            log: LogSettings::default(),
            streams: StreamSettings::default(),
            backup: BackupSettings::default(),
            stream_rules: Vec::new(),
            trees: Vec::new(),
            transports: BTreeMap::new(),
            peers: Vec::new(),
            sinks: Vec::new(),
        }
    }

    /// The bounds that the library works within: the defaults with what is set here.
    pub fn limits(&self) -> Limits {
        Limits {
            max_record_bytes: self.limits.max_record_bytes.as_len(),
            max_clock_skew: self.limits.max_clock_skew.get(),
            commit_deadline: self.limits.commit_deadline.get(),
            drain_budget: self.limits.drain_budget.get(),
            relay_after: self.limits.relay_after.get(),
            range_delete_keys: usize::try_from(self.limits.range_delete_keys).unwrap_or(usize::MAX),
            lease_ttl: self.limits.lease_ttl.get(),
            pending_bytes: self.log.pending_bytes.as_len(),
            recent_bytes: self.log.recent_bytes.as_len(),
            segment_bytes_min: self.log.segment_bytes_min.get(),
            segment_bytes_max: self.log.segment_bytes_max.get(),
            linger: self.log.linger.get(),
            wal_retention: self.log.wal_retention.get(),
            wal_max_bytes: self.log.wal_max_bytes.get(),
            stream_bytes: self.streams.max_bytes.get(),
            stream_rules: self.stream_rules.iter().map(StreamRuleConfig::rule).collect(),
            memory: Arc::new(MemoryBound::new(
                self.limits.max_memory_bytes.unwrap_or_default().get(),
                used_bytes,
            )),
            ..Limits::default()
        }
    }
}

settings! {
    /// `[backup]`: backups of the running server.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct BackupSettings {
        /// The directory below which `tidewire backup` writes; default: none.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub dir: Option<PathBuf> = None,
    }
}

impl Default for BackupSettings {
    fn default() -> Self {
        Self::with_defaults()
    }
}

settings! {
    /// `[cluster]`: who this cluster is.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct Identity {
        #[required]
        /// Required; never changes. [a-z0-9][a-z0-9_.-]{0,62}
        pub id: String,
        /// Everything that is kept; relative to where the server is started.
        pub data_dir: PathBuf = PathBuf::from("./data"),
        /// The files that sinks added by command may name.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub secrets_dir: Option<PathBuf> = None,
    }
}
