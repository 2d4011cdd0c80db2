//! Joins the records of merged values into a [`State`], keeps its index of them current, and gives access to both.

use super::State;
use crate::contract::FeatureSet;
use crate::id::Lsn;
use crate::record::merged::{Contribution, HiddenKey, SortName, contributions, is_merged_key, join};
use crate::tree::store::element_order::ElementOrder;
use crate::tree::store::entry::{Entry, NewEntry};
use crate::tree::store::key_table::KeyTag;
use crate::tree::store::merged_index::{ContributionCounts, EntryFacts, MergedKey};

/// The largest buffer that is kept from one join to the next.
const KEPT_BUFFER_BYTES: usize = 64 * 1024;

impl State {
    /// Returns whether the state has held a hidden entry of a merged value since it was loaded.
    pub(crate) fn has_merged_values(&self) -> bool {
        self.merged.is_some()
    }

    /// Returns the features that those entries have needed.
    pub(crate) fn merged_features(&self) -> FeatureSet {
        self.merged.as_ref().map(|index| index.features).unwrap_or_default()
    }

    pub(crate) fn contribution_counts(&self) -> ContributionCounts {
        self.merged.as_ref().map(|index| index.contributions).unwrap_or_default()
    }

    /// Joins a record into the entry of a hidden key, whose slot may already be known. Returns whether the entry
    /// changed.
    pub(super) fn join_sought(
        &mut self,
        key: &[u8],
        record: &[u8],
        (tag, found): (KeyTag, Option<u32>),
        lsn: Lsn,
    ) -> bool {
        let found = found.or_else(|| self.slot(tag, key));
        let mut joined = std::mem::take(&mut self.join_buffer);
        let here = found.and_then(|slot| self.entry(slot).resident()).unwrap_or_default();
        let version = join(here, record, &mut joined);
        // A list without contributions has only its version byte.
        let changes = joined != here && joined.len() > 1;
        if changes {
            let fresh = NewEntry::new(key, Some(&joined), None, version, lsn);
            let keeps_size = joined.len() == here.len();
            match found {
                Some(slot) if keeps_size && self.is_plain_increment(slot, &fresh, record) => {
                    self.entries.set(slot as usize, &fresh);
                }
                Some(slot) => self.replace(slot, &fresh),
                None => self.insert(tag, &fresh),
            }
        }
        if joined.capacity() <= KEPT_BUFFER_BYTES {
            self.join_buffer = joined;
        }
        changes
    }

    /// Returns whether a record that leaves the size of an entry unchanged also leaves the totals, the index and any
    /// running digest unchanged, so that only the entry has to be written.
    ///
    /// That holds for most increments. Adding a total, or reviving a removed one, would have made the entry longer, so
    /// the record only replaces the value of a total. A compact key takes its position and version from its entry.
    fn is_plain_increment(&mut self, slot: u32, fresh: &NewEntry<'_>, record: &[u8]) -> bool {
        let is_new_value =
            |each: Contribution<'_>| each.kind.is_total() && each.removal.is_none() && !each.value.is_empty();
        let mut written = contributions(record);
        if !written.next().is_some_and(is_new_value)
            || written.next().is_some()
            || self.digesting.get_mut().is_some()
        {
            return false;
        }
        let old = self.entry(slot);
        fresh.lsn >= old.lsn
            && fresh.version >= old.version
            && self.merged.as_ref().is_some_and(|index| index.is_compact(fresh.key, slot))
    }

    /// Describes an entry that is about to change, for [`follow_change`](Self::follow_change).
    #[inline]
    pub(super) fn facts_before_change(&self, slot: u32) -> Option<EntryFacts> {
        self.merged.as_ref()?;
        let entry = self.entry(slot);
        Some(
            HiddenKey::parse(entry.key())
                .map(|hidden| EntryFacts::of(&hidden, entry, slot))
                .unwrap_or_default(),
        )
    }

    /// Updates the index after an entry has changed. Does nothing in a state without merged values.
    #[inline]
    pub(super) fn follow_change(&mut self, slot: u32, before: Option<EntryFacts>) {
        if let Some(before) = before {
            self.merged.get_or_insert_default().follow(&self.entries, &self.table, slot, before);
        }
    }

    /// Updates the index after an entry was created.
    #[inline]
    pub(super) fn follow_insert(&mut self, slot: u32, key: &[u8]) {
        self.follow_change(slot, (self.merged.is_some() || is_merged_key(key)).then(EntryFacts::default));
    }

    /// Builds the index for the rows of a snapshot.
    pub(super) fn index_merged_rows(&mut self) {
        let mut left = self.totals.merged_entries();
        // The rows are sorted, and hidden keys are near the end.
        let slots = (0..self.slot_limit()).rev();
        let first = slots.map(|slot| (slot, is_merged_key(self.entry(slot).key()))).find(|(_, is_merged)| {
            left -= u64::from(*is_merged);
            left == 0
        });
        let Some((first, true)) = first else { return };
        for slot in first..self.slot_limit() {
            if is_merged_key(self.entry(slot).key()) {
                self.follow_change(slot, Some(EntryFacts::default()));
            }
        }
        self.take_mixed();
    }

    /// Returns how many keys have got values of several types since the last call.
    pub(super) fn take_mixed(&mut self) -> u64 {
        self.merged.as_mut().map_or(0, |index| index.take_mixed())
    }

    /// Returns the entry in a slot below [`slot_limit`](Self::slot_limit).
    #[inline]
    pub(crate) fn entry(&self, slot: u32) -> Entry<'_> {
        self.entries.get(slot as usize)
    }

    /// Returns the number of slots, including free ones.
    pub(crate) fn slot_limit(&self) -> u32 {
        u32::try_from(self.entries.len()).expect("slots are counted in 32 bits")
    }

    /// Returns the number under which the index has a key.
    #[inline]
    pub(crate) fn merged_id(&self, tag: KeyTag, key: &[u8]) -> Option<u32> {
        self.merged.as_ref()?.find(&self.entries, tag, key)
    }

    #[inline]
    pub(crate) fn merged_key(&self, id: u32) -> Option<MergedKey<'_>> {
        self.merged.as_ref()?.get(&self.entries, id)
    }

    /// Returns a bound for the numbers of the keys in the index.
    pub(crate) fn merged_id_limit(&self) -> usize {
        self.merged.as_ref().map_or(0, |index| index.id_limit())
    }

    /// Returns the number of elements in `order` before the place of a sort key and a name.
    pub(crate) fn rank_in(&self, order: &ElementOrder, sort_key: u64, name: SortName<'_>) -> usize {
        order.rank(&self.entries, sort_key, name)
    }
}
