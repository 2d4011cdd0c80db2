//! The feature `merge` of a tree, and [`MergeContext`], the settings and flags that transactions depend on.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::key_watch::KeyWatchers;
use crate::contract::TreeIdentity;
use crate::error::Error;
use crate::id::{Hlc, OriginTag};
use crate::limits::{Limits, MemoryBound};
use crate::tree::Tree;
use crate::tree::replication::seed::SeedBook;
use crate::tree::store::State;

/// The parts of a tree that its transactions need in addition to the state.
pub(in crate::tree) struct MergeContext {
    pub(super) identity: TreeIdentity,
    pub(super) origin: OriginTag,
    pub(super) max_record_bytes: usize,
    pub(super) max_batch_bytes: usize,
    pub(super) memory: Arc<MemoryBound>,
    pub(super) seeds: Arc<SeedBook>,
    /// The number of random numbers that read-only views have drawn.
    pub(super) draws: AtomicU64,
    pub(in crate::tree) watchers: KeyWatchers,
    /// The reading of the clock when the tree was opened.
    opened: Hlc,
    has_heard_peers: AtomicBool,
    /// The reading of the clock when a dead letter was last parked.
    parked: AtomicU64,
}

impl MergeContext {
    pub(in crate::tree) fn new(
        identity: TreeIdentity,
        limits: &Limits,
        seeds: Arc<SeedBook>,
        opened: Hlc,
    ) -> Self {
        Self {
            origin: identity.origin(),
            identity,
            max_record_bytes: limits.max_record_bytes,
            max_batch_bytes: limits.pending_bytes.max(limits.max_record_bytes),
            memory: limits.memory.clone(),
            seeds,
            draws: AtomicU64::new(0),
            watchers: KeyWatchers::default(),
            opened,
            has_heard_peers: AtomicBool::new(false),
            parked: AtomicU64::new(opened.get()),
        }
    }

    /// Records that a dead letter is about to be parked at the time `now`.
    pub(in crate::tree) fn note_parking(&self, now: Hlc) {
        self.parked.fetch_max(now.get(), Ordering::AcqRel);
    }

    /// Returns the HLC up to which this site's instances of totals must not be continued.
    ///
    /// Until all peers have been heard, the log may be an older copy that lacks the end of an instance. While a dead
    /// letter is parked, this site may lack a removal although its writes claim to have seen it.
    pub(super) fn instance_floor(&self, state: &State) -> Hlc {
        if state.parked().holds() {
            Hlc::new(self.parked.load(Ordering::Acquire))
        } else if self.has_heard_peers.load(Ordering::Acquire) {
            Hlc::ZERO
        } else {
            self.opened
        }
    }
}

impl Tree {
    /// Returns whether the tree has the feature `merge`, which it gains with its first counter, collection or extended
    /// deadline. From then on, puts and deletes are decided in rounds too.
    pub fn has_merge_feature(&self) -> bool {
        self.0.applied.has_merge.load(Ordering::Acquire)
    }

    /// Gives the tree the feature `merge`. Runs before the first local write of a merged value, which fails if this does.
    pub(in crate::tree) async fn enable_merge(&self) -> Result<(), Error> {
        self.check_writable()?;
        self.0.applied.has_merge.store(true, Ordering::Release);
        Ok(())
    }

    /// Records that every peer has been heard since the tree was opened, and that none has writes of this site that the
    /// log lacks. Increments then continue the totals from before the opening.
    #[doc(hidden)]
    pub fn note_all_peers_heard(&self) {
        self.0.merging.has_heard_peers.store(true, Ordering::Release);
    }
}
