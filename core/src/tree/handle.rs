//! [`Tree`]: the handle of an open tree, and the parts that its read, write and replication paths share.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use super::commit::state_applier::StateApplier;
use super::consumers::Consumers;
use super::lifecycle::closing::CloseState;
use super::lifecycle::eviction::Evictor;
use super::lifecycle::gc_metrics::GcMetrics;
use super::lifecycle::reaping::Reaper;
use super::merged::MergeContext;
use super::metrics::TreeGauges;
use super::replication::features::Features;
use super::replication::members::Members;
use super::replication::older_copy::RunFile;
use super::replication::partners::PartnerState;
use super::replication::seed::{RecoveredRows, SeedBook};
use super::replication::sink_host::SinkReports;
use super::replication::verify::ComparisonState;
use super::snapshot::Snapshots;
use super::sources::CollectorLink;
use super::store::Graves;
use super::streams::Streams;
use super::values::ValueUpkeep;
use super::write::applied_state::AppliedState;
use super::write::known_origins::KnownOrigins;
use super::write::observer::{Observer, Observing};
use crate::causal::VersionVector;
use crate::clock::HybridClock;
use crate::contract::TreeIdentity;
use crate::cursors::Readers;
use crate::dead_letters::TreeLetters;
use crate::error::Error;
use crate::limits::Limits;
use crate::metrics::BufferMetrics;
use crate::opaque::Opaque;
use crate::rarely_set::RarelySet;
use crate::record::Interest;
use crate::reports::ReportBoard;
use crate::tasks::Tasks;
use crate::wal::{Bounds, LogSaturation, LogState, Mirror, WalStorage, Writer};

/// The number of entries added to a digest each time the state is locked.
const DIGESTED_AT_ONCE: usize = 4_096;

/// A checksum of the contents of a tree.
///
/// Two sites have the same digest if they have the same live keys, values, versions and expiry times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Digest {
    /// The timestamp up to which each origin's writes had been applied when the digest was computed.
    pub frontier: VersionVector,
    /// The 128-bit checksum.
    pub digest: u128,
    /// The number of live keys.
    pub entries: u64,
}

/// The size of a tree in memory and on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TreeSize {
    /// The number of live keys. A merged value counts as one.
    pub entries: u64,
    /// The size of the keys and values in memory, in bytes, including tombstones.
    pub state_bytes: u64,
    /// The numbers of tombstones, expired entries and deleted ranges that have not been removed yet.
    pub graves: Graves,
    /// The first and next positions of the log, and its size.
    pub log: Bounds,
}

pub(super) struct TreeInner {
    pub(super) identity: TreeIdentity,
    /// The keys that this site stores, unless it stores all. Reported to peers, and local writes must stay within it.
    pub(super) partial_interest: RarelySet<Interest>,
    /// Whether keys outside the interest are being removed.
    pub(super) dropping: AtomicBool,
    /// Whether an operator has given up the later writes that only readers have, since the tree was opened.
    pub(super) has_accepted_lost_writes: AtomicBool,
    pub(super) gauges: TreeGauges,
    pub(super) gc_metrics: GcMetrics,
    pub(super) collector: CollectorLink,
    pub(super) limits: Limits,
    pub(super) clock: Arc<HybridClock>,
    pub(super) writer: Writer,
    pub(super) storage: Arc<dyn WalStorage>,
    /// Set if the site has several nodes.
    pub(super) mirror: Option<Arc<dyn Mirror>>,
    pub(super) known: Arc<KnownOrigins>,
    pub(super) applied: Arc<AppliedState>,
    pub(super) applier: Arc<StateApplier>,
    pub(super) snapshots: Arc<Snapshots>,
    pub(super) values: Arc<ValueUpkeep>,
    pub(super) seeds: Arc<SeedBook>,
    pub(super) runs: RunFile,
    pub(super) features: Features,
    pub(super) partners: PartnerState,
    /// `None` until the members have been declared.
    pub(super) members: Mutex<Option<Members>>,
    pub(super) reports: Arc<ReportBoard>,
    /// For each origin, the last time at which all its writes were found to be stable.
    pub(super) stable_at: Mutex<VersionVector>,
    pub(super) comparisons: ComparisonState,
    pub(super) reaper: Reaper,
    pub(super) evictor: Evictor,
    pub(super) sink_reports: SinkReports,
    pub(super) recovered_rows: RecoveredRows,
    pub(super) merging: Arc<MergeContext>,
    pub(super) streams: Arc<Streams>,
    pub(super) consumers: Arc<Consumers>,
    /// Named change readers. Set by the cluster after the tree opens.
    pub(super) readers: OnceLock<Weak<Readers>>,
    /// Starts the sink of a destination. Set by the cluster after the tree opens.
    pub(super) add_sink: OnceLock<super::typed::AddSink>,
    pub(super) feeds: Arc<super::typed::FeedRegistry>,
    pub(super) update_queues: super::typed::KeyQueues,
    pub(super) letters: Option<Arc<TreeLetters>>,
    pub(super) tasks: Tasks,
    pub(super) closed: CloseState,
}

/// A named, replicated set of keys and values, sorted by key.
///
/// A `Tree` is a handle that is cheap to clone. All clones refer to the same tree. Applications get one from
/// `Cluster::tree` in the `tidewire` crate.
///
/// # Everyday methods
///
/// | To | Use |
/// |---|---|
/// | write and read bytes | [`put`](Self::put), [`delete`](Self::delete), [`fetch`](Self::fetch), [`fetch_page`](Self::fetch_page) |
/// | store, follow and deliver values of your own types | `typed` |
/// | write several keys atomically | [`commit`](Self::commit) |
/// | read a write on another site | [`token`](Self::token), [`wait_for`](Self::wait_for) |
/// | count on several sites | [`increment`](Self::increment) |
/// | append items, and handle each once | [`stream`](Self::stream), [`consumer`](Self::consumer) |
///
/// # Closing
///
/// A tree closes when it is deleted, when its site is shut down or dropped, or when the Tokio runtime that opened it
/// ends. Writes, readers and waits then fail with the cause. Reads of keys return the last state, except that
/// [`fetch`](Self::fetch) and the other async reads return `NotFound` for a deleted tree.
///
/// # Cancellation
///
/// If the future of a write is dropped, the write either takes effect completely or not at all, on this site and
/// on every other. Futures that only read or wait can be dropped at any time.
///
/// # Examples
///
/// ```
/// # use std::{path::PathBuf, sync::Arc, time::Duration};
/// # use tidewire_core::{clock, disk, id, limits, meta, metrics, random, record, tasks, tree, wal};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let (disk, dir) = (Arc::new(disk::MemDisk::new()), PathBuf::from("/orders"));
/// # let (limits, metrics) = (limits::Limits::default(), metrics::Metrics::default());
/// # let tasks = tasks::Tasks::new(tasks::Threads::Inline);
/// # let ceiling = Arc::new(meta::StoredCeiling::new(Arc::new(meta::MemMeta::new())));
/// # let clock = clock::HybridClock::open(Arc::new(clock::SystemClock), ceiling, Duration::from_secs(30));
/// # let tree = tree::Tree::open(tree::TreeConfig {
/// #     cluster: id::ClusterId::new("eu-west")?, name: id::TreeName::new("orders")?, partitions: 8,
/// #     merge: record::MergeMode::LastWriterWins, consistency: tree::Consistency::Causal,
/// #     interest: record::Interest::all(), clock: Arc::new(clock.await?), letters: None,
/// #     log: Arc::new(wal::file::FileSource::new(disk.clone(), &dir, limits.clone(), tasks.clone())),
/// #     runner: wal::CommitRunner::new(tasks.clone()), random: random::Random::from_seed(1),
/// #     wal_metrics: wal::WalMetrics::new(&metrics), tree_metrics: tree::TreeMetrics::new(&metrics),
/// #     dir, limits, disk, tasks,
/// # }).await?;
/// // A write returns its version once it is durable and visible on this site.
/// let version = tree.put("order-17", "paid").await?;
/// tree.put("order-18", "open").await?;
///
/// // Reads are served from memory.
/// let found = tree.fetch("order-17").await?.expect("the key was just written");
/// assert_eq!(found.value, "paid");
/// assert_eq!(found.version, version);
/// assert_eq!(tree.fetch_page(b"order-", None, (10, 1 << 20)).await?.rows.len(), 2);
///
/// tree.delete("order-17").await?;
/// assert!(tree.fetch("order-17").await?.is_none());
/// # Ok(())
/// # }
/// ```
// Methods that only `Cluster` needs are hidden from the docs, but remain supported.
#[derive(Clone)]
pub struct Tree(pub(super) Arc<Opaque<TreeInner>>);

impl std::fmt::Debug for Tree {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tree").field("name", &self.0.identity.tree).finish_non_exhaustive()
    }
}

impl Tree {
    /// Computes the digest of all live entries at a single point in time.
    ///
    /// This reads the whole state and blocks the calling thread. It works in steps, so writes continue in the meantime.
    pub fn digest(&self) -> Digest {
        let applied = &self.0.applied;
        let _one = applied.digesting.lock();
        let now = self.0.clock.shown_millis();
        applied.read().begin_digest(now);
        loop {
            let state = applied.read();
            if let Some(digest) = state.digest_some(DIGESTED_AT_ONCE) {
                return Digest { frontier: state.claimed().frontier, digest, entries: state.live(now) };
            }
        }
    }

    /// Returns the size of the tree, and updates the gauges that report it.
    pub fn size(&self) -> TreeSize {
        let log = self.0.storage.bounds();
        self.0.gauges.retained.set(log.retained_bytes);
        self.0.gauges.physical.set(log.physical_bytes);
        let now = self.0.clock.shown_millis();
        let state = self.0.applied.read();
        let graves = state.graves(now);
        self.0.gauges.show_graves(graves);
        self.0.gauges.show_contributions(state.contribution_counts());
        self.0.streams.set_bytes(state.stream_bytes());
        TreeSize { entries: state.live(now), state_bytes: state.bytes(), graves, log }
    }

    /// Returns how full the tree's write buffer is, so that a producer can slow down before its writes have to wait.
    ///
    /// This does no I/O and does not allocate, so you can call it before every write. It reserves nothing, and it does
    /// not reflect the memory limit.
    pub fn saturation(&self) -> LogSaturation {
        self.0.writer.saturation()
    }

    /// Returns the number of records that were not durable yet when [`drain`](Self::drain) ran out of time.
    #[doc(hidden)]
    pub fn abandoned_records(&self) -> u64 {
        self.0.writer.abandoned_records()
    }

    /// Updates the metrics of the tree's buffers, and of its failing writes.
    #[doc(hidden)]
    pub fn show_buffers(&self, buffers: &BufferMetrics) {
        let TreeInner { limits, writer, applied, identity, .. } = &**self.0;
        let tree = identity.tree.as_str();
        writer.show_failing();
        // A single record, or a single group from another site, may exceed the limit.
        let pending = limits.pending_bytes.max(limits.max_record_bytes) as u64;
        buffers.show(tree, "pending", writer.pending_bytes(), pending);
        buffers.show(tree, "recent", applied.log.recent_bytes(), limits.recent_bytes() as u64);
    }

    /// Applies a reloaded size to the cache of recent commits. The tree reads its other limits when it uses them.
    #[doc(hidden)]
    pub fn resize_cache(&self) {
        self.0.applied.log.resize_cache(self.0.limits.recent_bytes());
    }

    /// Returns the timestamp up to which each origin's writes have been applied on this site.
    pub fn frontier(&self) -> VersionVector {
        self.0.applied.shown().claimed.frontier.clone()
    }

    /// Returns the identity of the tree, which includes its name, site and incarnation.
    pub fn identity(&self) -> &TreeIdentity {
        &self.0.identity
    }

    /// Returns the error that currently makes writes fail, if there is one.
    #[doc(hidden)]
    pub fn failure(&self) -> Option<Error> {
        self.0.writer.failure()
    }

    /// Returns whether the log accepts writes and, if it does not, the cause and the progress of its repair.
    #[doc(hidden)]
    pub fn log_state(&self) -> LogState {
        self.0.writer.log_state()
    }

    /// Registers an observer that is called for every write that takes effect, until the returned guard is dropped.
    pub fn observe(&self, observer: Arc<dyn Observer>) -> Observing {
        self.0.applied.observers.add(observer)
    }

    /// Returns whether an observer has panicked whose guard still exists.
    #[doc(hidden)]
    pub fn has_panicked_observer(&self) -> bool {
        self.0.applied.observers.any_panicked()
    }

    /// Stops accepting writes and makes the pending writes durable. Abandons any that remain after `budget`.
    #[doc(hidden)]
    pub async fn drain(&self, budget: Duration) {
        self.0.writer.drain(budget).await;
    }

    /// Stops the writer immediately. As in a crash, writes in flight may or may not become durable.
    #[doc(hidden)]
    pub async fn kill(&self) {
        self.0.writer.kill().await;
    }

    /// Stops accepting writes and fails the pending writes, without waiting.
    #[doc(hidden)]
    pub fn abandon(&self) {
        self.0.writer.abandon();
    }
}
