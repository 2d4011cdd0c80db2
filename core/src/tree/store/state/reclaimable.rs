//! Estimates the memory that a [`State`] will free once the writes of all members have arrived.

use super::State;
use crate::record::merged::{HiddenKey, Part, contributions};
use crate::tree::store::entry::{ENTRY_OVERHEAD, Entry};
use crate::tree::store::key_table::KeyTag;

impl State {
    /// Adds up the memory of tombstones, removed contributions and the values that had expired at `expired_by`, in up to
    /// `most` slots starting at `from`. Returns the next slot, or `None` at the end, and the bytes.
    pub(in crate::tree) fn reclaimable_bytes(
        &self,
        from: usize,
        most: usize,
        expired_by: u64,
    ) -> (Option<usize>, u64) {
        let end = self.entries.len().min(from + most);
        let entries = (from..end).map(|slot| self.entries.get(slot));
        let bytes = entries.filter_map(|entry| self.reclaimable(entry, expired_by)).sum();
        ((end < self.entries.len()).then_some(end), bytes)
    }

    fn reclaimable(&self, entry: Entry<'_>, expired_by: u64) -> Option<u64> {
        if entry.is_gone() {
            return None;
        }
        let bytes = entry.resident_bytes() as u64 + ENTRY_OVERHEAD;
        if !entry.is_live() {
            return Some(bytes);
        }
        let Some(hidden) = HiddenKey::parse(entry.key()) else {
            let can_expire = entry.deadline_ms().is_some() || self.is_merged(entry.key());
            let has_expired = can_expire && self.parts(entry.key()).plain_until <= expired_by;
            return has_expired.then_some(bytes);
        };
        let id = (hidden.part == Part::Own).then(|| self.merged_id(KeyTag::of(&hidden.key), &hidden.key));
        let indexed = id.and_then(|id| self.merged_key(id?)).map_or(0, |merged| merged.index_bytes());
        let is_removed = contributions(entry.resident()?).live().next().is_none();
        (is_removed || self.parts(&hidden.key).merged_until <= expired_by).then_some(bytes + indexed)
    }
}
