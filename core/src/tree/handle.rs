//! [`Tree`]: the handle of an open tree, and the parts that its read, write and replication paths share.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use tokio_util::sync::CancellationToken;

use super::consumers::Consumers;
use super::lifecycle::reaping::{Graves, Reaper};
use super::lifecycle::snapshot::Snapshots;
use super::metrics::TreeGauges;
use super::replication::members::Members;
use super::replication::seed::SeedBook;
use super::streams::Streams;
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
use crate::record::Interest;
use crate::tasks::Tasks;
use crate::wal::{Bounds, LogState, WalStorage, Writer};

/// Entries of the state that a digest takes in under one lock.
const DIGESTED_AT_ONCE: usize = 4_096;

/// A digest of the state. Two clusters have the same one when they hold the same live keys, values, versions and
/// deadlines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Digest {
    /// How far every origin was applied at that moment.
    pub frontier: VersionVector,
    /// The digest, 128 bits.
    pub digest: u128,
    /// How many keys are live.
    pub entries: u64,
}

/// How large a tree is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TreeSize {
    /// Live keys.
    pub entries: u64,
    /// Bytes of keys and values in memory, tombstones included.
    pub state_bytes: u64,
    /// Tombstones, expired entries and deleted ranges that are not reaped yet.
    pub graves: Graves,
    /// The bounds of the log.
    pub log: Bounds,
}

pub(super) struct TreeInner {
    pub(super) identity: TreeIdentity,
    /// Which keys are held here: reported to peers, and required of local writes.
    pub(super) interest: RwLock<Interest>,
    /// Keys that are not held any more are being removed.
    pub(super) dropping: AtomicBool,
    pub(super) gauges: TreeGauges,
    pub(super) limits: Limits,
    pub(super) clock: Arc<HybridClock>,
    pub(super) writer: Writer,
    pub(super) storage: Arc<dyn WalStorage>,
    pub(super) known: Arc<KnownOrigins>,
    pub(super) applied: Arc<AppliedState>,
    pub(super) snapshots: Arc<Snapshots>,
    pub(super) seeds: Arc<SeedBook>,
    /// None: not declared yet.
    pub(super) members: Mutex<Option<Members>>,
    pub(super) reaper: Reaper,
    pub(super) streams: Arc<Streams>,
    pub(super) consumers: Arc<Consumers>,
    /// Named change readers. Set by the cluster after the tree opens.
    pub(super) readers: OnceLock<Weak<Readers>>,
    pub(super) letters: Option<Arc<TreeLetters>>,
    pub(super) tasks: Tasks,
    /// Fires when the tree is deleted: who follows it learns that nothing more will come.
    pub(super) deleted: CancellationToken,
}

/// A replicated key space. Cheap to clone; all clones are the same tree.
///
/// **Cancellation.** A write whose future is dropped happens wholly or not at all, here and on every other cluster. What
/// only reads or waits can be dropped at any time.
// Calls that the cluster makes are hidden from the docs. They go on working.
#[derive(Clone)]
pub struct Tree(pub(super) Arc<TreeInner>);

impl std::fmt::Debug for Tree {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tree").field("name", &self.0.identity.tree).finish_non_exhaustive()
    }
}

impl Tree {
    /// The digest of everything live, of one moment. Reads the whole state, in steps between which writes go on. Blocks.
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

    /// How large it is. Also brings the gauges of its log up to date.
    pub fn size(&self) -> TreeSize {
        let log = self.0.storage.bounds();
        self.0.gauges.retained.set(i64::try_from(log.retained_bytes).unwrap_or(i64::MAX));
        self.0.gauges.physical.set(i64::try_from(log.physical_bytes).unwrap_or(i64::MAX));
        let now = self.0.clock.shown_millis();
        let state = self.0.applied.read();
        let graves = state.graves(now);
        self.0.gauges.show_graves(graves);
        TreeSize { entries: state.live(now), state_bytes: state.bytes(), graves, log }
    }

    /// Updates the metrics of its buffers.
    #[doc(hidden)]
    pub fn show_buffers(&self, buffers: &BufferMetrics) {
        let TreeInner { limits, writer, applied, identity, .. } = &*self.0;
        let tree = identity.tree.as_str();
        // A record or a group of another cluster may be larger than the bound, alone.
        let pending = limits.pending_bytes.max(limits.max_record_bytes) as u64;
        buffers.show(tree, "pending", writer.pending_bytes(), pending);
        buffers.show(tree, "recent", applied.log.recent_bytes(), limits.recent_bytes as u64);
    }

    /// How far every origin is applied here.
    pub fn frontier(&self) -> VersionVector {
        self.0.applied.shown().claimed.frontier.clone()
    }

    /// The identity of the tree.
    pub fn identity(&self) -> &TreeIdentity {
        &self.0.identity
    }

    /// Why writes fail at present, if they do.
    #[doc(hidden)]
    pub fn failure(&self) -> Option<Error> {
        self.0.writer.failure()
    }

    /// Whether the log takes writes; if not, the cause and the state of its repair.
    #[doc(hidden)]
    pub fn log_state(&self) -> LogState {
        self.0.writer.log_state()
    }

    /// Shows an observer every effective write from now on, until what is returned is dropped.
    pub fn observe(&self, observer: Arc<dyn Observer>) -> Observing {
        self.0.applied.observers.add(observer)
    }

    /// Makes durable what is pending and takes no more writes; gives up on what is left after `budget`.
    #[doc(hidden)]
    pub async fn drain(&self, budget: Duration) {
        self.0.writer.drain(budget).await;
    }

    /// Stops where it stands; what is in flight may or may not become durable, as in a crash.
    #[doc(hidden)]
    pub async fn kill(&self) {
        self.0.writer.kill().await;
    }

    /// Takes no more writes and fails what is pending, without waiting.
    #[doc(hidden)]
    pub fn abandon(&self) {
        self.0.writer.abandon();
    }
}
