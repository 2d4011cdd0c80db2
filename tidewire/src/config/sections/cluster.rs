//! [`ClusterConfig`] and its sections, as plain data.
//!
//! A setting has the same name in Rust, in the file and in the environment. Nothing is checked here:
//! [`ClusterConfig::validate`] does that once, before anything is opened.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_core::limits::{DEFAULT_PARTITIONS, Limits, MemoryBound};
use tidewire_core::record::{Interest, InterestError};
use tidewire_shipper::Compression;

use super::peer_rights::{is_yes, yes};
use crate::config::{
    ByteSize, Forward, HumanDuration, LogSettings, ProviderSettings, SinkConfig, StreamRuleConfig,
    StreamSettings, TlsSettings, TokenConfig, TreeRight,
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
            cluster: Identity { id: id.into(), data_dir: data_dir.into(), secrets_dir: None },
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

/// `[backup]`: backups of the running server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct BackupSettings {
    /// The directory below which they are written; None: there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dir: Option<PathBuf>,
}

/// `[cluster]`: who this cluster is.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// The cluster's name, the same for ever.
    pub id: String,
    /// The directory of everything that is kept.
    #[serde(default = "Identity::default_data_dir")]
    pub data_dir: PathBuf,
    /// The directory of the files that orders about sinks may name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secrets_dir: Option<PathBuf>,
}

impl Identity {
    fn default_data_dir() -> PathBuf {
        PathBuf::from("./data")
    }
}

/// `[listen]`: addresses. Port 0 picks a free one.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Listen {
    /// The HTTP API.
    pub http: SocketAddr,
    /// Links from other clusters.
    pub replication: SocketAddr,
    /// Whether the HTTP API is served under TLS, and not without it.
    pub http_tls: bool,
    /// The certificate that HTTP clients are shown, in PEM; None: that of `[tls]`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<PathBuf>,
    /// Its private key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<PathBuf>,
    /// Allows addresses that other machines can reach without TLS, and callers without TLS where `[tls]` is set.
    pub insecure_plaintext: bool,
    /// The file with the token that requests under `/v1` have to present; None: no token is needed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_file: Option<PathBuf>,
    /// Whether `/metrics` asks for a token too.
    pub metrics_token: bool,
    /// Names by which HTTP clients may call a server on a loopback address without a token, beside `localhost`.
    pub names: Vec<String>,
    /// Origins whose pages may use the HTTP API from a browser; `*`: every page.
    pub cors_origins: Vec<String>,
}

impl Default for Listen {
    fn default() -> Self {
        Self {
            http: (Ipv4Addr::LOCALHOST, 7401).into(),
            replication: (Ipv4Addr::LOCALHOST, 7400).into(),
            http_tls: false,
            certificate: None,
            key: None,
            insecure_plaintext: false,
            token_file: None,
            metrics_token: false,
            names: Vec::new(),
            cors_origins: Vec::new(),
        }
    }
}

/// `[limits]`: bounds that a user may meet.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct LimitSettings {
    /// Key, value and header of one record together.
    pub max_record_bytes: ByteSize,
    /// How far ahead of the wall clock a remote write may be.
    pub max_clock_skew: HumanDuration,
    /// How long a write may take to become durable.
    pub commit_deadline: HumanDuration,
    /// How long a stop may take to finish what is pending.
    pub drain_budget: HumanDuration,
    /// How long a write may wait for another cluster's before peers that forward on demand are asked; zero: never.
    pub relay_after: HumanDuration,
    /// Most keys that one range delete removes.
    pub range_delete_keys: u32,
    /// How long the runner of a sink may show no sign of life before it stops to deliver.
    pub lease_ttl: HumanDuration,
    /// Memory of the process at which writes of values are refused; zero: none. None: the server takes nine tenths of
    /// what its control group or the machine has, and a program that embeds a cluster has no bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_memory_bytes: Option<ByteSize>,
}

impl Default for LimitSettings {
    fn default() -> Self {
        let limits = Limits::default();
        Self {
            max_record_bytes: ByteSize::new(limits.max_record_bytes as u64),
            max_clock_skew: limits.max_clock_skew.into(),
            commit_deadline: limits.commit_deadline.into(),
            drain_budget: limits.drain_budget.into(),
            relay_after: limits.relay_after.into(),
            range_delete_keys: u32::try_from(limits.range_delete_keys).unwrap_or(u32::MAX),
            lease_ttl: limits.lease_ttl.into(),
            max_memory_bytes: None,
        }
    }
}

/// How concurrent writes of one key become one value. Pinned when the tree is created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Merge {
    /// The write with the greatest version wins.
    #[default]
    Lww,
}

/// Which dependencies a write of another cluster waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Consistency {
    /// It becomes visible after everything that its writer had seen.
    #[default]
    Causal,
    /// It becomes visible when it arrives, in its origin's order.
    Eventual,
}

/// How to handle a write of another cluster whose dependencies do not arrive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum OnStall {
    /// It waits for them, however long.
    #[default]
    Wait,
    /// After `apply_after` it becomes visible without them, counted and shown.
    ApplyAfter,
}

/// One of `[[trees]]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct TreeConfig {
    /// The tree's name.
    pub name: String,
    /// Its number of partitions, pinned when it is created.
    #[serde(default = "TreeConfig::default_partitions")]
    pub partitions: u16,
    /// How concurrent writes become one value.
    #[serde(default)]
    pub merge: Merge,
    /// Which dependencies a write of another cluster waits for.
    #[serde(default)]
    pub consistency: Consistency,
    /// How to handle a write of another cluster whose dependencies do not arrive.
    #[serde(default)]
    pub on_stall: OnStall,
    /// How long it waits for them where `on_stall` is to apply it then.
    #[serde(default = "TreeConfig::default_apply_after")]
    pub apply_after: HumanDuration,
    /// Bytes of records that can never be applied here and are parked; zero: they are refused instead.
    #[serde(default = "TreeConfig::default_dead_letter_bytes")]
    pub dead_letter_bytes: ByteSize,
    /// Key prefixes that this cluster wants to hold; empty: all.
    #[serde(default)]
    pub interest: Vec<String>,
    /// How often peers are asked to measure how long the way to them is, also while nothing is written; zero: never.
    #[serde(default = "TreeConfig::default_canary")]
    pub canary: HumanDuration,
    /// Older entries of its log may be trimmed though a consumer needs them; None: as `[log]` says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wal_retention: Option<HumanDuration>,
    /// Its log raises an alarm when it retains more; None: as `[log]` says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wal_max_bytes: Option<ByteSize>,
}

impl TreeConfig {
    /// A tree with the defaults.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            partitions: DEFAULT_PARTITIONS,
            merge: Merge::default(),
            consistency: Consistency::default(),
            on_stall: OnStall::default(),
            apply_after: Self::default_apply_after(),
            dead_letter_bytes: Self::default_dead_letter_bytes(),
            interest: Vec::new(),
            canary: Self::default_canary(),
            wal_retention: None,
            wal_max_bytes: None,
        }
    }

    /// Which keys are held.
    ///
    /// # Errors
    /// When a prefix cannot be, or there are too many.
    pub fn interest(&self) -> Result<Interest, InterestError> {
        Interest::new(self.interest.iter().cloned())
    }

    fn default_canary() -> HumanDuration {
        Duration::ZERO.into()
    }

    fn default_partitions() -> u16 {
        DEFAULT_PARTITIONS
    }

    fn default_apply_after() -> HumanDuration {
        Duration::from_secs(30).into()
    }

    fn default_dead_letter_bytes() -> ByteSize {
        ByteSize::new(16 * 1024 * 1024)
    }
}

/// One of `[[peers]]`: a cluster that this one exchanges writes with. A cluster that is not listed is refused.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Peer {
    /// The other cluster's name.
    pub id: String,
    /// Where it takes links; needed to send to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The transport of the program over which it is reached, and may call without a certificate. None: the built-in one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transport: Option<String>,
    /// The name that its certificate has to have, a URI or a DNS name. None: `tidewire://cluster/ID`, or the host of `url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// Whether this cluster sends to it.
    #[serde(default = "yes")]
    pub send: bool,
    /// Whether it sends its own writes here. If not, it is not let in, and nothing waits for writes of it.
    #[serde(default = "yes")]
    pub receive: bool,
    /// The trees that are exchanged; empty: all.
    #[serde(default)]
    pub trees: Vec<String>,
    /// Whether writes of other clusters are sent on to it too, as a relay does; never its own.
    #[serde(default)]
    pub forward: Forward,
    /// Whether it may bring what others wrote. If not, it seeds no tree here.
    #[serde(default = "yes", skip_serializing_if = "is_yes")]
    pub accept_forwarded: bool,
    /// What it may do with each tree; a tree that is not named: nothing. Empty: everything.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rights: Vec<TreeRight>,
    /// Bytes of pages a second that are sent to it, over all trees; zero: no limit.
    #[serde(default = "Peer::default_rate_limit")]
    pub rate_limit: ByteSize,
    /// Whether what is sent to it is packed.
    #[serde(default)]
    pub compression: Compression,
}

impl Peer {
    /// A peer with which all trees are exchanged, both ways.
    pub fn new(id: impl Into<String>, url: impl Into<String>) -> Self {
        Self {
            id: id.into(),
            url: Some(url.into()),
            transport: None,
            certificate: None,
            send: true,
            receive: true,
            trees: Vec::new(),
            forward: Forward::Never,
            accept_forwarded: true,
            rights: Vec::new(),
            rate_limit: Self::default_rate_limit(),
            compression: Compression::default(),
        }
    }

    /// Whether it is reached with TLS: then it is let in with a certificate alone.
    pub(crate) fn uses_tls(&self) -> bool {
        self.transport.is_none() && self.url.as_deref().is_some_and(|url| url.starts_with("https://"))
    }

    fn default_rate_limit() -> ByteSize {
        ByteSize::new(0)
    }

    /// The same peer, with writes of other clusters sent on to it, or not.
    #[must_use]
    pub fn forward(self, forward: impl Into<Forward>) -> Self {
        Self { forward: forward.into(), ..self }
    }
}
