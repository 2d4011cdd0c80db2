//! [`SeedStatus`]: what a transaction has to know about seeds. Replication sets it.

mod merge;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::error::{Error, ErrorKind};
use crate::id::SeedNumber;
use crate::latest::Latest;
use crate::tree::gate::Gate;

/// Which seed the state in memory holds, and whether a seed or a restore keeps callers from writing.
pub(in crate::tree) struct SeedStatus {
    /// A seed is being joined with the state in memory.
    joining: AtomicBool,
    /// Incremented when the merge of a seed's rows begins and when it ends, so it is odd in between.
    merges: AtomicU64,
    pub(super) merge_ended: Latest<()>,
    /// The last seed or replayed dead letter that the state in memory holds.
    joined: AtomicU64,
    pub(in crate::tree) gate: Gate,
    /// Set while range deletes or recovered writes are repeated. They would undo a concurrent write, so local writes
    /// are rejected.
    pub(in crate::tree) repeating_writes: AtomicBool,
}

impl SeedStatus {
    pub(in crate::tree) fn new(joined: SeedNumber, gate: Gate) -> Self {
        Self {
            joining: AtomicBool::new(false),
            merges: AtomicU64::new(0),
            merge_ended: Latest::new(()),
            joined: AtomicU64::new(joined.get()),
            gate,
            repeating_writes: AtomicBool::new(false),
        }
    }

    pub(in crate::tree) fn set_joined(&self, joined: SeedNumber) {
        self.joined.store(joined.get(), Ordering::SeqCst);
    }

    /// The last seed or replayed dead letter that the state in memory holds.
    pub(in crate::tree) fn joined(&self) -> SeedNumber {
        SeedNumber::new(self.joined.load(Ordering::SeqCst))
    }

    pub(in crate::tree) fn set_joining(&self, joining: bool) {
        self.joining.store(joining, Ordering::SeqCst);
    }

    /// Returns whether a seed is partly merged into the in-memory state, which then cannot be used to seed others.
    pub(in crate::tree) fn is_joining(&self) -> bool {
        self.joining.load(Ordering::SeqCst)
    }

    /// Makes reads and decisions wait. Call this before the first row of a seed changes the state.
    pub(in crate::tree) fn begin_merge(&self) {
        self.merges.fetch_add(1, Ordering::SeqCst);
    }

    /// Lets them continue. Call this after the last change.
    pub(in crate::tree) fn end_merge(&self) {
        self.merges.fetch_add(1, Ordering::SeqCst);
        self.merge_ended.set(());
    }

    /// Returns a number that identifies the time between two merges, or `None` during a merge.
    pub(super) fn between_merges(&self) -> Option<u64> {
        let merges = self.merges.load(Ordering::SeqCst);
        merges.is_multiple_of(2).then_some(merges)
    }

    /// Checks that callers may write.
    pub(in crate::tree) fn check_writable(&self) -> Result<(), Error> {
        if self.repeating_writes.load(Ordering::SeqCst) {
            let message = "a reseed is repeating this site's earlier writes; retry in a moment";
            return Err(Error::new(ErrorKind::Unavailable, message));
        }
        self.gate.check_writable()
    }
}
