//! [`FreedValues`]: notices when the deadline of a value is extended that a full site has already freed.
//!
//! A full tree without merged values frees its expired values without waiting for the writes of its peers. If one of
//! those writes extends a deadline, the value is missing here, and the tree notes that as a loss.

use crate::id::Version;
use crate::record::merged::{Deadline, contributions};
use crate::tree::Tree;
use crate::tree::write::loss_notes::LossKind;

/// The filter has this power of two of bits, which take 128 KiB. It cannot grow, because memory is full.
const FILTER_BITS: u32 = 20;

/// A filter of the versions that were freed early. It tells them from values that were deleted.
#[derive(Debug, Default)]
pub(super) struct FreedValues {
    /// Empty while no extension can be on its way.
    words: Vec<u64>,
    /// All these values had expired at this time, so their extensions were written before it.
    expired_by: u64,
}

/// Returns the word of the filter for a version, and the bit in it.
fn place_of(version: Version) -> (usize, u64) {
    let hash = (version.hlc.get() ^ version.origin.get()).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let bit = usize::try_from(hash >> (u64::BITS - FILTER_BITS)).unwrap_or_default();
    (bit / 64, 1 << (bit % 64))
}

impl FreedValues {
    pub(super) fn insert(&mut self, version: Version, expired_by: u64) {
        let (word, bit) = place_of(version);
        self.words.resize((1 << FILTER_BITS) / 64, 0);
        self.words[word] |= bit;
        self.expired_by = self.expired_by.max(expired_by);
    }

    /// Removes a version, so that it is reported once. Returns whether the filter had it.
    fn remove(&mut self, version: Version) -> bool {
        let (word, bit) = place_of(version);
        let Some(word) = self.words.get_mut(word) else { return false };
        let was_set = *word & bit != 0;
        *word &= !bit;
        was_set
    }
}

impl Tree {
    /// Notes a loss if a deadline names a value that was freed early. Call it before unused deadlines are removed.
    pub(super) async fn find_lost_extensions(&self) {
        if self.0.reaper.freed.lock().words.is_empty() {
            return;
        }
        let applied_ms = self.0.applied.read().progress().reaped.millis();
        let mut from = Some(0);
        while let Some(first) = from {
            from = self.note_lost_extensions(first);
            tokio::task::yield_now().await;
        }
        if let Err(error) = self.loss_notes().store().await {
            let tree = &self.0.identity.tree;
            tracing::warn!(%tree, %error, "cannot store the note of a loss; the next collection tries again");
            return;
        }
        let mut freed = self.0.reaper.freed.lock();
        if freed.expired_by <= applied_ms {
            *freed = FreedValues::default();
        }
    }

    /// Examines one slice of the merged keys. Returns the start of the next slice, or `None` at the end.
    fn note_lost_extensions(&self, from: usize) -> Option<usize> {
        let (now, state) = (self.0.clock.wall_millis(), self.0.applied.read());
        let (limit, mut freed) = (state.merged_id_limit(), self.0.reaper.freed.lock());
        let end = limit.min(from + self.0.limits.reap_slots);
        for id in from..end {
            let Some(merged) = u32::try_from(id).ok().and_then(|id| state.merged_key(id)) else { continue };
            let parts = state.parts(merged.key());
            for live in contributions(parts.own).live() {
                let Some(Deadline { at_ms, extends: Some(named) }) = Deadline::of(&live) else { continue };
                let is_missing = parts.plain.is_none() && at_ms > now;
                if is_missing && live.hlc.millis() <= freed.expired_by && freed.remove(named) {
                    let describe = || format!("\"{}\"", merged.key().escape_ascii());
                    self.loss_notes().note(LossKind::ExpiredEarly, describe);
                }
            }
        }
        (end < limit).then_some(end)
    }
}
