//! Removes collections that do not fit into one write.
//!
//! If a step is too large because of such a collection, its round removes a part of the elements instead, and the step is
//! decided again in the next round. The key keeps its deadline and at least one element, so the step gives the same answer
//! when it finally fits.
//!
//! A script may depend on the elements, so it uses a *bulk removal* instead. That hides each collection with one record, a
//! deadline in the past, and leaves the elements to the cleanup of expired values.

use bytes::Bytes;

use super::error::OperationError;
use super::overlay::{OpenKey, WriteSize};
use super::transaction::Transaction;
use crate::error::Error;
use crate::limits::MAX_BATCH_OPERATIONS;
use crate::record::merged::{Part, contributions};
use crate::tree::store::KeyParts;

/// A removal fails after this many rounds in which other writers have added as many elements as it has removed.
const MAX_STALLS: u32 = 64;
/// The size of a bulk removal, as a multiple of a batch.
const BULK_FACTOR: usize = 6;
/// The most that this factor allows. Peers refuse a page of more than 32 MiB.
const MAX_BULK_BYTES: usize = 24 * 1024 * 1024;
/// The deadline of a collection whose removal is deferred. It has passed on every site, whatever its clock says.
const DEFERRED_DEADLINE_MS: u64 = 1;

/// A collection that a step removes, and that may be shrunk beforehand.
#[derive(Clone, Debug)]
pub(super) struct LargeRemoval {
    pub(super) key: Bytes,
    elements: usize,
}

/// The progress of the removal that the current step of a pipeline is waiting for.
#[derive(Debug, Default)]
pub(super) struct RemovalProgress {
    last: Option<LargeRemoval>,
    stalls: u32,
}

impl RemovalProgress {
    pub(super) fn is_hopeless(&self) -> bool {
        self.stalls >= MAX_STALLS
    }

    /// Records that a round has shrunk a collection.
    pub(super) fn note(&mut self, removal: LargeRemoval) {
        let has_stalled = |last: &LargeRemoval| last.key == removal.key && last.elements <= removal.elements;
        self.stalls += u32::from(self.last.as_ref().is_some_and(has_stalled));
        self.last = Some(removal);
    }
}

impl Transaction<'_> {
    /// Lets this transaction delete or replace collections that exceed the limits of a batch.
    ///
    /// Such a collection first shrinks in several writes, and the transaction is decided again after each of them.
    /// Readers may see it shrink, and a crash or an error may leave a part of it. The transaction must therefore not depend
    /// on the elements. An expired collection is always removed in this way.
    pub fn allow_removal_in_steps(&mut self) {
        if let Some(decision) = &mut self.decision {
            decision.removes_in_steps = true;
        }
    }

    /// Lets this transaction delete far more than a batch can. It remains atomic, and limited in bytes.
    #[doc(hidden)]
    pub fn allow_bulk_removal(&mut self) {
        if let Some(decision) = &mut self.decision {
            decision.removes_in_bulk = true;
        }
    }

    /// Returns the limit that this transaction has exceeded, unless it will be decided again on a smaller collection.
    #[doc(hidden)]
    pub fn exceeded_limit(&self) -> Option<&Error> {
        self.decision.as_ref().filter(|decision| decision.shrinkable.is_none())?.oversized.as_ref()
    }

    pub(super) fn removes_in_bulk(&self) -> bool {
        self.decision.as_ref().is_some_and(|decision| decision.removes_in_bulk)
    }

    /// Returns the limit for the records of this transaction, in bytes.
    pub(super) fn max_bytes(&self) -> usize {
        let factor = if self.removes_in_bulk() { BULK_FACTOR } else { 1 };
        let batch = self.context.max_batch_bytes;
        batch.saturating_mul(factor).min(MAX_BULK_BYTES).max(batch)
    }

    /// Returns whether a delete leaves the elements of a key to the cleanup. That needs a single writer, because a deadline
    /// would also hide the elements that another site adds at the same time.
    pub(super) fn should_defer_removal(&self, parts: &KeyParts<'_>) -> bool {
        if !self.removes_in_bulk()
            || !self.is_single_writer()
            || parts.plain.is_some()
            || !parts.has_elements()
        {
            return false;
        }
        let WriteSize { bytes, records } = self.overlay.size();
        records + parts.counts.iter().sum::<usize>() > MAX_BATCH_OPERATIONS
            || bytes > self.context.max_batch_bytes
    }

    pub(super) fn defer_removal(&mut self, key: &[u8], open: OpenKey) -> Result<(), OperationError> {
        self.change_deadline(key, open, DEFERRED_DEADLINE_MS)
    }

    /// Remembers the largest collection that the transaction removes, of those that may be shrunk beforehand.
    pub(super) fn note_removal(&mut self, key: &[u8], open: OpenKey) {
        let parts = self.parts(open.place);
        let elements = parts.counts.iter().sum::<usize>();
        // A collection that this transaction has hidden is visible again once the transaction is rolled back.
        let has_expired = parts.merged_until <= self.now_ms
            && contributions(parts.own).live().all(|live| live.version() != self.version);
        if let Some(decision) = &mut self.decision
            && (has_expired || decision.removes_in_steps)
            && elements > decision.shrinkable.as_ref().map_or(1, |largest| largest.elements)
        {
            decision.shrinkable = Some(LargeRemoval { key: Bytes::copy_from_slice(key), elements });
        }
    }

    /// Removes as many elements of a key as fit into one write, except for the first visible one.
    pub(super) fn shrink(&mut self, key: &[u8]) -> Result<(), OperationError> {
        let open = self.open(key)?;
        let collections: Vec<_> = self.parts(open.place).collections().collect();
        for (at, (part, count)) in collections.into_iter().enumerate().rev() {
            // A Redis stream loses its oldest entries. Its head and its newest entry stay, because they hold its last ID.
            let is_stream = at == 0 && part == Part::Stream;
            for rank in (usize::from(at == 0) + usize::from(is_stream)..count).rev() {
                let WriteSize { bytes, records } = self.overlay.size();
                if records >= MAX_BATCH_OPERATIONS || bytes >= self.context.max_batch_bytes / 2 {
                    return Ok(());
                }
                self.remove_at(open, part, if is_stream { 1 } else { rank })?;
            }
        }
        Ok(())
    }
}
