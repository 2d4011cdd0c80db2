//! [`Status`] and its parts: the state of a site, as reported by the library, the HTTP API and the command line.
//!
//! In JSON, positions, timestamps and ids are strings, because a JSON number cannot represent them exactly. Counts,
//! bytes and seconds are numbers.

mod batches;
#[doc(hidden)]
pub mod causes;
mod comparisons;
mod consumers;
mod edges;
mod homes;
mod listen;
mod mailbox;
mod node;
#[doc(hidden)]
pub mod problem_starts;
mod problems;
mod retention;
mod shared_settings;
mod shutdown;
mod sink_owners;
mod site_link;
mod sources;
mod stable;
mod tombstones;
mod values;
mod vitals;
mod waiting;

use std::collections::BTreeMap;

pub use batches::{HeldPartStatus, SagaStatus};
pub use comparisons::ComparisonStatus;
pub use consumers::UnattendedConsumerStatus;
pub use edges::{EdgeProblem, EdgeState, EdgeStatus, EdgeSummary};
pub(crate) use edges::{links_with, sort_edges};
pub use homes::{HomeMove, HomeStatus};
pub use listen::{ListenStatus, RefusedStatus};
pub use mailbox::MailboxStatus;
pub use node::{NodeList, NodeOwner, NodeRole, NodeStatus, StandbyStatus, TakeoverPhase};
pub use problems::{Readiness, Status};
pub use retention::FallOffStatus;
use serde::{Deserialize, Serialize};
pub use shared_settings::SharedSettings;
pub use shutdown::{AbandonedWork, ShutdownReport};
pub use sink_owners::{OwnedSink, SinkTakeover};
pub use site_link::SiteLink;
pub use sources::{SourceEventCounts, SourceStatus, SourceTableStatus, SourceTakeover};
pub use stable::StableStatus;
pub use tidewire_core::gc::{Claim, ConsumerReport, GcInputs, GcReport, Holder};
pub use tidewire_core::health::{
    Cause, CauseId, Ending, Facts, HealthProblem, ProblemKind, ProblemSeverity, ProblemSubject, problem_kinds,
};
pub use tidewire_core::metrics::Metrics;
pub use tidewire_core::tree::{Graves, OriginStability, ReapHold, ReapReport, SnapshotInfo, SnapshotReport};
pub use tidewire_core::wal::{Bounds, LogSaturation};
pub use tombstones::DeadStatus;
pub use values::ValueStatus;
pub use vitals::{BackupStatus, LatencyStatus, MemoryStatus};
pub use waiting::{ComesFrom, WaitingPins, WaitingStatus, WaitsFor};

use crate::config::{Peer, TreeConfig};

/// The state of a sink or source that is no longer configured, but still holds the log or a replication slot.
#[doc(hidden)]
pub const REMOVED: &str = "removed";

/// The source of a peer's settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PeerSource {
    /// The peer is listed in the configuration file or by the embedding program.
    Listed,
    /// The peer was added at run time and is stored in the data directory.
    Kept,
    /// The site has no peer settings. Only its state, such as a seal, is stored.
    None,
}

/// The source of a tree's settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum TreeSource {
    /// The tree is listed in the configuration file or by the embedding program.
    #[default]
    Listed,
    /// The tree was created at run time, and its settings are stored in the data directory.
    Kept,
    /// The tree has no listed or stored settings. A program has opened it with the defaults, or it was removed from the
    /// configuration.
    None,
}

/// A tree that is open or has files on this site.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct TreeMember {
    /// The tree's name.
    pub name: String,
    /// The source of the tree's settings.
    pub source: TreeSource,
    /// Whether the tree is open.
    pub open: bool,
    /// The tree's settings, or `None` if it has no source.
    pub settings: Option<TreeConfig>,
}

/// A site that is or was a peer.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Member {
    /// The site's id.
    pub id: String,
    /// The source of the peer's settings.
    pub source: PeerSource,
    /// Whether replication with the site is paused.
    pub paused: bool,
    /// Whether the site is sealed, so that no log is retained for it and its writes are refused.
    pub sealed: bool,
    /// The replication settings, or `None` if the site is not a peer.
    pub peer: Option<Peer>,
}

/// The overall health of a site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum HealthState {
    /// Everything works.
    Ok,
    /// The site is serving, but something needs attention.
    Degraded,
    /// The site cannot accept writes.
    Failing,
}

/// The health of a site, with the reasons for any problems.
///
/// The reasons are meant for people. A program should use [`Cluster::problems`](crate::Cluster::problems).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Health {
    /// The overall state.
    pub state: HealthState,
    /// One message per problem, which says what is wrong, where, and what to do.
    pub reasons: Vec<String>,
}

/// The status of a tree.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct TreeStatus {
    /// The tree's name.
    pub name: String,
    /// The source of the tree's settings.
    #[serde(default)]
    pub source: TreeSource,
    /// The number of partitions.
    pub partitions: u16,
    /// The key prefixes that this site stores. Empty (omitted in JSON) if it stores all keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub interest: Vec<String>,
    /// The features that the tree uses and older versions do not support, such as `merge` and `cross-tree`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub features: Vec<String>,
    /// The number of live entries.
    pub entries: u64,
    /// The number of those that are keys of users, which leaves out the entries of streams and consumers. `None` in the
    /// status of a release before 0.7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    /// For each origin, the HLC timestamp up to which its writes are applied here.
    pub frontier: BTreeMap<String, String>,
    /// For each origin, how far its writes have reached every site.
    #[serde(default)]
    pub stable: BTreeMap<String, StableStatus>,
    /// The sites that have not reported since this site started. They hold the stable frontier at zero.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sites_without_report: Vec<String>,
    /// The status of the tree's log.
    pub log: LogStatus,
    /// The newest snapshot, if there is one.
    #[serde(default)]
    pub snapshot: Option<SnapshotStatus>,
    /// The tombstones that have not been removed yet.
    #[serde(default)]
    pub dead: DeadStatus,
    /// The writes from other sites that are waiting for their dependencies, by origin.
    #[serde(default)]
    pub waiting: Vec<WaitingStatus>,
    /// The writes from other sites that are waiting for another tree of their batch, by origin.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held_parts: Vec<HeldPartStatus>,
    /// For each origin, the HLC timestamp up to which the tree may show its part of a batch before the other trees do.
    /// Empty (omitted in JSON) unless the tree is partially seeded.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub partially_seeded: BTreeMap<String, String>,
    /// Why the tree accepts no writes, if a batch across trees cannot be finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stuck_batch: Option<String>,
    /// The number of open sagas that concern the tree, including those of other sites.
    #[serde(default)]
    pub open_sagas: u64,
    /// The first 20 of those sagas, by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sagas: Vec<SagaStatus>,
    /// The tree's named readers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub readers: Vec<ReaderStatus>,
    /// Up to 100 consumers that have pending items but no worker, and whose home is this site.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consumers_without_worker: Vec<UnattendedConsumerStatus>,
    /// The number of dead letters from each origin that has any, whether or not it is a peer.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub dead_letters: BTreeMap<String, u64>,
    /// The health reason about these dead letters, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dead_letters_reason: Option<String>,
    /// The links between other sites, according to their reports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remote_links: Vec<SiteLink>,
    /// The last scheduled comparison with each peer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub comparisons: Vec<ComparisonStatus>,
}

/// The status of a named reader, and the amount of log retained for it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct ReaderStatus {
    /// The reader's name.
    pub name: String,
    /// The tree that it reads.
    pub tree: String,
    /// The reader's state: `reading`, `silent` or `fell_off`.
    pub state: String,
    /// How long the log is retained while the reader is idle, in seconds.
    pub ttl_seconds: u64,
    /// How long the reader has been idle, in seconds.
    pub silent_seconds: u64,
    /// The number of records retained for the reader. This is 0 in the state `fell_off`.
    pub held_entries: u64,
    /// The size of the retained records, in bytes.
    pub held_bytes: u64,
    /// The age of the oldest retained record, in seconds.
    pub held_seconds: u64,
}

/// The newest snapshot of a tree. Opening the tree replays only the log after it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct SnapshotStatus {
    /// The log position up to which the snapshot covers the tree.
    pub covered: String,
    /// The number of entries, including tombstones.
    pub entries: u64,
    /// The size of the snapshot file, in bytes.
    pub bytes: u64,
    /// The number of seconds since the snapshot was started.
    pub age_seconds: u64,
}

/// The status of a tree's log.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct LogStatus {
    /// The position of the oldest retained record.
    pub first: String,
    /// The position of the next record.
    pub next: String,
    /// The size of the retained records, in bytes.
    pub retained_bytes: u64,
    /// The size of the log's files, in bytes.
    pub physical_bytes: u64,
    /// How full the write buffer is.
    #[serde(default)]
    pub saturation: LogSaturation,
    /// The name of the log provider. `None` (omitted in JSON) if the log is stored in files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<String>,
    /// The peer, sink or reader that retains the most of the log, if any.
    pub pinned_by: Option<PinnedBy>,
    /// The lagging peers, sinks and readers that `wal_retention` will cut off, the soonest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub falls_off: Vec<FallOffStatus>,
    /// Whether automatic runs of the collector are turned off.
    #[serde(default)]
    pub collector_off: bool,
}

/// The peer, sink or reader that prevents a log from being trimmed.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct PinnedBy {
    /// The name under which it holds the log, such as `peer us-east`, or `site us-east` for writes of other origins.
    pub consumer: String,
    /// The number of bytes retained for it.
    pub bytes: u64,
    /// The oldest position that it needs.
    pub since: String,
}

/// The direction of a link, as seen from this site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// This site sends writes to the peer.
    Send,
    /// This site receives writes from the peer.
    Receive,
}

/// The state of a link, in either direction.
pub use tidewire_shipper::ShipperState as PeerState;

/// The status of the link for one peer, tree and direction.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct PeerStatus {
    /// The peer's id.
    pub id: String,
    /// The tree's name.
    pub tree: String,
    /// The direction of the link.
    pub direction: Direction,
    /// The named transport used to dial the peer, or `None` for the built-in transport and for incoming links.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transport: Option<String>,
    /// The progress through the mailbox, if the peer is reached through one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mailbox: Option<MailboxStatus>,
    /// The state of the link.
    pub state: PeerState,
    /// An explanation of the state, if it needs one.
    pub reason: Option<String>,
    /// How far the receiving side is behind.
    pub lag: Lag,
    /// The time at which the last acknowledgement was sent or received, in milliseconds since 1970.
    pub last_ack: Option<u64>,
    /// The number of records from the peer that could not be applied and became dead letters.
    #[serde(default)]
    pub dead_letters: u64,
    /// The number of records from the peer that `on_stall` applied without all their dependencies, since the start.
    #[serde(default)]
    pub applied_without_dependencies: u64,
}

/// The status of a sink.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct SinkStatus {
    /// The sink's name.
    pub name: String,
    /// The tree whose changes the sink delivers.
    pub tree: String,
    /// The sink's type, such as `kafka`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Where the sink writes, such as a file, a host or a topic. Absent if the sink does not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination: Option<String>,
    /// The sink's state: `starting`, `running`, `caught_up`, `backing_off`, `stalled`, `halted`, `paused` or `stopped`.
    /// It is `removed` if the sink holds the log without being configured, or a program has yet to add it again.
    /// A sink with an owner can also be `standby` or `taking_over`.
    pub state: String,
    /// An explanation of the state, if it needs one.
    pub reason: Option<String>,
    /// The site that delivers, if the sink has an `owner`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The owner's epoch, which rises with each takeover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner_epoch: Option<u64>,
    /// The other sites that have the sink, and can take it over.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub standbys: Vec<String>,
    /// The number of sites that must have a write before it is delivered. 0 if an older server sent the status.
    #[serde(default)]
    pub min_replicas: usize,
    /// How far the destination is behind the log.
    pub lag: Lag,
    /// The stored position.
    pub checkpoint: Option<String>,
    /// The number of records that became durable at the destination during this run.
    pub delivered: u64,
    /// The number of consecutive failed attempts.
    pub failures: u32,
    /// Whether the destination has failed, or has not responded for several seconds.
    #[serde(default)]
    pub unresponsive: bool,
    /// The time of the next automatic retry, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_try_ms: Option<u64>,
    /// The number of records that the destination rejected and that are stored as dead letters.
    pub dead_letters: u64,
    /// The health reason about these dead letters, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dead_letters_reason: Option<String>,
}

/// How far a peer or a destination is behind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize, Serialize)]
pub struct Lag {
    /// The number of records that have not been delivered yet.
    pub entries: u64,
    /// The size of those records, in bytes.
    pub bytes: u64,
    /// The age of the data on the receiving side, in seconds.
    pub seconds: f64,
}
