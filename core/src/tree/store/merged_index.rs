//! [`MergedIndex`]: finds the hidden entries of each key that has any, and counts them.
//!
//! The index follows every change of an entry, and is rebuilt when a snapshot is loaded. A state gets one with its first
//! hidden entry.

mod indexed_key;

use self::indexed_key::{FullKey, IndexedKey, compact_key};
use super::deadlines::Deadlines;
use super::element_order::{ElementOrder, ElementPlace};
use super::entries::Entries;
use super::entry::{ENTRY_OVERHEAD, Entry};
use super::key_parts::{KeyParts, PlainValue};
use super::key_table::{KeyTable, KeyTag};
use super::repeat_rule::has_unconfirmed_removal;
use crate::contract::FeatureSet;
use crate::id::{Lsn, Version};
use crate::record::merged::{Deadline, HiddenKey, NEVER, Part, contributions, long_name, sort_key};

/// The average memory that a live element takes in the index.
const ELEMENT_OVERHEAD: u64 = 16;

/// The number of contributions in a tree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ContributionCounts {
    /// The contributions that count towards a value.
    pub live: u64,
    /// The contributions that are removed, and kept so that older writes cannot restore them.
    pub removed: u64,
}

/// The properties of a hidden entry that the index depends on. The default describes an entry that does not exist.
#[derive(Debug, Default)]
pub(super) struct EntryFacts {
    exists: bool,
    counts: ContributionCounts,
    has_unknown_kind: bool,
    /// Whether the entry has live contributions, and all of them are totals or say that those never expire.
    has_only_totals: bool,
    has_unconfirmed_removal: bool,
    /// The memory of an entry that has only removed contributions, and otherwise zero.
    removed_bytes: u64,
    /// Set for a live element.
    place: Option<ElementPlace>,
    /// The position and version of the entry.
    written: (Lsn, Version),
}

impl EntryFacts {
    pub(super) fn of(hidden: &HiddenKey<'_>, entry: Entry<'_>, slot: u32) -> Self {
        let mut facts = Self { exists: !entry.is_gone(), ..Self::default() };
        let value = entry.resident().unwrap_or_default();
        let (mut live_totals, mut permanent) = (0, 0);
        for contribution in contributions(value) {
            let is_live = contribution.is_live();
            live_totals += u64::from(is_live && contribution.kind.is_total());
            permanent +=
                u64::from(Deadline::of(&contribution) == Some(Deadline { at_ms: NEVER, extends: None }));
            facts.counts.live += u64::from(is_live);
            facts.counts.removed += u64::from(!is_live);
            facts.has_unknown_kind |= is_live && !contribution.kind.is_known();
            facts.has_unconfirmed_removal |= has_unconfirmed_removal(&contribution);
        }
        facts.has_only_totals = live_totals > 0 && live_totals + permanent == facts.counts.live;
        if facts.counts.live == 0 && facts.counts.removed > 0 {
            facts.removed_bytes = entry.bytes() as u64 + ENTRY_OVERHEAD;
        }
        let is_element = facts.counts.live > 0 && hidden.part != Part::Own;
        let place = is_element.then(|| ElementPlace {
            sort_key: sort_key(hidden.part, hidden.name, value, slot.into()),
            long_name: long_name(hidden.name, value)
                .filter(|_| hidden.part == Part::SortedSet)
                .map(Box::from),
        });
        Self { place, written: (entry.lsn, entry.version), ..facts }
    }
}

/// A key that has hidden entries.
///
/// After its last hidden entry is reaped, it stays for as long as the key has a plain value. A scan by slot finds a key
/// either here or among the entries, and could miss one that moves back.
#[derive(Clone, Copy)]
pub(crate) struct MergedKey<'s> {
    /// The slot of the key's own entry.
    pub(crate) own: Option<u32>,
    /// The greatest version of a hidden entry.
    pub(crate) version: Version,
    /// The number of entries with a live contribution that this version cannot read.
    pub(crate) unknown: u32,
    /// Whether the key has only tombstones and removed contributions left.
    pub(super) is_removed: bool,
    collections: &'s [ElementOrder],
    indexed: &'s IndexedKey,
    entries: &'s Entries,
}

impl<'s> MergedKey<'s> {
    pub(crate) fn key(&self) -> &'s [u8] {
        self.indexed.key(self.entries)
    }

    /// Returns the highest log position of a change to a hidden entry.
    pub(crate) fn lsn(&self) -> Lsn {
        match self.indexed {
            IndexedKey::Compact { own, .. } => self.entries.get(*own as usize).lsn,
            IndexedKey::Full(full) => full.lsn,
        }
    }

    /// Returns an estimate of the memory that the key takes in the index.
    pub(super) fn index_bytes(&self) -> u64 {
        self.indexed.bytes().0
    }

    pub(crate) fn order(&self, part: Part) -> Option<&'s ElementOrder> {
        self.collections.iter().find(|order| order.part == part)
    }

    pub(crate) fn has_elements(&self) -> bool {
        !self.collections.is_empty()
    }

    /// Returns the number of live elements of each of [`Part::COLLECTIONS`].
    pub(crate) fn counts(&self) -> [usize; 5] {
        Part::COLLECTIONS.map(|part| self.order(part).map_or(0, ElementOrder::len))
    }

    pub(super) fn parts<'a>(&self, entries: &'a Entries, plain: Option<u32>) -> KeyParts<'a> {
        let plain = plain.and_then(|slot| PlainValue::of(entries.get(slot as usize)));
        let own = self.own.and_then(|slot| entries.get(slot as usize).resident());
        KeyParts::new(plain, own.unwrap_or_default(), self.counts(), self.version)
    }
}

/// Counts the keys that have not expired. A deadline of 0 stands for a key that does not exist.
#[derive(Debug, Default)]
struct ExpiringCount {
    count: u64,
    deadlines: Deadlines,
}

impl ExpiringCount {
    fn replace(&mut self, before: u64, after: u64) {
        if before == after {
            return;
        }
        self.count = self.count + u64::from(after > 0) - u64::from(before > 0);
        if (1..NEVER).contains(&before) {
            self.deadlines.remove(before);
        }
        if (1..NEVER).contains(&after) {
            self.deadlines.add(after);
        }
    }

    fn at(&self, now: u64) -> u64 {
        self.count - self.deadlines.passed(now)
    }
}

/// The keys that have hidden entries, each under a number that never changes.
#[derive(Debug, Default)]
pub(super) struct MergedIndex {
    table: KeyTable,
    keys: Vec<Option<IndexedKey>>,
    vacant: Vec<u32>,
    /// The plain values of these keys, as the totals of the state count them.
    replaced: ExpiringCount,
    /// The same keys as readers see them.
    actual: ExpiringCount,
    /// The plain values in `replaced`, with the extensions of their deadlines.
    extended: ExpiringCount,
    /// The plain values whose deadlines were shortened.
    shortened: ExpiringCount,
    /// The keys that have become mixed since [`take_mixed`](Self::take_mixed) was called.
    newly_mixed: Vec<u32>,
    pub(super) contributions: ContributionCounts,
    /// The number of entries with a live total whose site has not confirmed its removal point.
    pub(super) unconfirmed_removals: u64,
    /// An estimate of the memory that the index occupies.
    pub(super) bytes: u64,
    /// The memory of the entries and keys that have only removed contributions.
    pub(super) removed_bytes: u64,
    /// The features that the entries have needed so far.
    pub(super) features: FeatureSet,
}

impl MergedIndex {
    pub(super) fn find(&self, entries: &Entries, tag: KeyTag, key: &[u8]) -> Option<u32> {
        self.table.find(tag, |id| self.indexed(id).is_some_and(|indexed| indexed.key(entries) == key))
    }

    /// Returns the number of some key with this tag, without reading the key.
    pub(super) fn candidate(&self, tag: KeyTag) -> Option<u32> {
        self.table.find(tag, |_| true)
    }

    /// Returns whether the entry in `slot`, which has this hidden key, is the own entry of a key in the compact form.
    pub(super) fn is_compact(&self, hidden_key: &[u8], slot: u32) -> bool {
        let is_it = |id| matches!(self.indexed(id), Some(IndexedKey::Compact { own, .. }) if *own == slot);
        compact_key(hidden_key).is_some_and(|key| self.table.find(KeyTag::of(key), is_it).is_some())
    }

    /// Returns the slot of a key's own entry, without reading the entry.
    pub(super) fn own_slot(&self, id: u32) -> Option<u32> {
        match self.indexed(id)? {
            IndexedKey::Compact { own, .. } => Some(*own),
            IndexedKey::Full(full) => full.own,
        }
    }

    #[inline]
    pub(super) fn get<'s>(&'s self, entries: &'s Entries, id: u32) -> Option<MergedKey<'s>> {
        Some(self.indexed(id)?.view(entries))
    }

    fn indexed(&self, id: u32) -> Option<&IndexedKey> {
        self.keys.get(id as usize)?.as_ref()
    }

    /// Returns a bound for the numbers of the keys.
    pub(super) fn id_limit(&self) -> usize {
        self.keys.len()
    }

    /// Returns an upper bound for the number of keys that have hidden entries, but nothing that is visible at `now`.
    pub(super) fn dead_keys(&self, now: u64) -> u64 {
        ((self.keys.len() - self.vacant.len()) as u64).saturating_sub(self.actual.at(now))
    }

    /// Corrects a count of the live plain values for the keys in the index.
    pub(super) fn corrected(&self, plain_keys: u64, now: u64) -> u64 {
        plain_keys + self.actual.at(now) - self.replaced.at(now)
    }

    /// Returns how many plain values are past the deadline of their put, but live because it was extended or removed.
    pub(super) fn kept_by_extension(&self, now: u64) -> u64 {
        self.extended.at(now) - self.replaced.at(now)
    }

    /// Returns whether any shortened deadline is later than `after` and no later than `until`.
    pub(super) fn has_shortened_between(&self, after: u64, until: u64) -> bool {
        self.shortened.deadlines.any_between(after, until)
    }

    /// Returns how many keys have become mixed since the last call, and still are. A batch that replaces one type with
    /// another may mix them between two of its records.
    pub(super) fn take_mixed(&mut self) -> u64 {
        let mut ids = std::mem::take(&mut self.newly_mixed);
        ids.sort_unstable();
        ids.dedup();
        let is_mixed = |id: &u32| matches!(self.indexed(*id), Some(IndexedKey::Full(full)) if full.is_mixed);
        ids.into_iter().filter(is_mixed).count() as u64
    }

    /// Follows a change of the entry in `slot`. For a hidden entry, `before` describes its previous contents.
    pub(super) fn follow(&mut self, entries: &Entries, table: &KeyTable, slot: u32, before: EntryFacts) {
        let entry = entries.get(slot as usize);
        let Some(hidden) = HiddenKey::parse(entry.key()) else {
            let tag = KeyTag::of(entry.key());
            if let Some(id) = self.find(entries, tag, entry.key()) {
                let merged = self.take(entries, id, None);
                self.refresh(entries, Some(slot), (tag, id), merged);
            }
            return;
        };
        let (tag, after) = (KeyTag::of(&hidden.key), EntryFacts::of(&hidden, entry, slot));
        let id = self.find(entries, tag, &hidden.key).unwrap_or_else(|| self.insert(tag, &hidden.key));
        let missing = self.features.missing_for(entry.key(), entry.resident().unwrap_or_default());
        self.features = missing.fold(self.features, FeatureSet::with);
        let counts = &mut self.contributions;
        counts.live = counts.live + after.counts.live - before.counts.live;
        counts.removed = counts.removed + after.counts.removed - before.counts.removed;
        self.unconfirmed_removals += u64::from(after.has_unconfirmed_removal);
        self.unconfirmed_removals -= u64::from(before.has_unconfirmed_removal);
        let overhead = |facts: &EntryFacts| facts.place.as_ref().map_or(0, |_| ELEMENT_OVERHEAD);
        self.bytes = self.bytes + overhead(&after) - overhead(&before);
        self.removed_bytes = self.removed_bytes + after.removed_bytes - before.removed_bytes;

        // An increment changes neither the type nor the deadline of a counter.
        let is_increment = hidden.part == Part::Own && before.has_only_totals && after.has_only_totals;
        let is_newest = entry.lsn >= before.written.0 && entry.version >= before.written.1;
        if is_increment && is_newest && matches!(self.indexed(id), Some(IndexedKey::Compact { .. })) {
            return;
        }
        let mut merged = self.take(entries, id, (hidden.part == Part::Own).then_some(before.written));
        merged.entries = merged.entries + u32::from(after.exists) - u32::from(before.exists);
        merged.unknown =
            merged.unknown + u32::from(after.has_unknown_kind) - u32::from(before.has_unknown_kind);
        (merged.lsn, merged.version) = (merged.lsn.max(entry.lsn), merged.version.max(entry.version));
        let mut changes_key = merged.entries == 0;
        if hidden.part == Part::Own {
            merged.own = after.exists.then_some(slot);
            changes_key |= !is_increment;
        } else if before.place != after.place {
            changes_key |=
                merged.reorder(entries, (hidden.part, slot), before.place.as_ref(), after.place.as_ref());
        }
        if changes_key {
            let plain = table.find(tag, |slot| entries.key(slot as usize) == &hidden.key[..]);
            self.refresh(entries, plain, (tag, id), merged);
        } else {
            self.store(id, IndexedKey::smallest(merged, entries));
        }
    }

    /// Takes a key out in order to change it. If its own entry has just changed, `own_before` is the previous write.
    fn take(&mut self, entries: &Entries, id: u32, own_before: Option<(Lsn, Version)>) -> Box<FullKey> {
        let indexed = self.keys[id as usize].take().expect("the key was just found or inserted");
        let (bytes, removed_bytes) = indexed.bytes();
        self.bytes -= bytes;
        self.removed_bytes -= removed_bytes;
        indexed.into_full(entries, own_before)
    }

    fn store(&mut self, id: u32, indexed: IndexedKey) {
        let (bytes, removed_bytes) = indexed.bytes();
        self.bytes += bytes;
        self.removed_bytes += removed_bytes;
        self.keys[id as usize] = Some(indexed);
    }

    fn insert(&mut self, tag: KeyTag, key: &[u8]) -> u32 {
        let id = self.vacant.pop().unwrap_or_else(|| {
            self.keys.push(None);
            u32::try_from(self.keys.len() - 1).expect("there are no more keys than slots")
        });
        self.store(id, IndexedKey::Full(Box::new(FullKey { key: key.into(), ..FullKey::default() })));
        self.table.insert(tag, id);
        id
    }

    /// Counts a key that was taken out, because its type or deadline may have changed. Stores it again unless nothing of
    /// it is left.
    fn refresh(
        &mut self,
        entries: &Entries,
        plain: Option<u32>,
        (tag, id): (KeyTag, u32),
        merged: Box<FullKey>,
    ) {
        let indexed = IndexedKey::Full(merged);
        let parts = indexed.view(entries).parts(entries, plain);
        let mut merged = indexed.into_full(entries, None);
        let of_put = parts.plain.map_or(0, |plain| plain.deadline_ms.unwrap_or(NEVER));
        let counted = (of_put, parts.until(), parts.plain_until);
        // Equal deadlines would cancel each other out.
        let counted = if counted == (of_put, of_put, of_put) { (0, 0, 0) } else { counted };
        let before = std::mem::replace(&mut merged.counted, counted);
        self.replaced.replace(before.0, counted.0);
        self.actual.replace(before.1, counted.1);
        self.extended.replace(before.2.max(before.0), counted.2.max(counted.0));
        let shortened = |(of_put, _, until): (u64, u64, u64)| if until < of_put { until } else { 0 };
        self.shortened.replace(shortened(before), shortened(counted));
        let was_mixed = std::mem::replace(&mut merged.is_mixed, parts.is_mixed());
        if merged.is_mixed && !was_mixed {
            self.newly_mixed.push(id);
        }
        merged.is_removed = parts.plain.is_none() && !parts.has_own && !parts.has_elements();
        if merged.entries > 0 || parts.plain.is_some() {
            self.store(id, IndexedKey::smallest(merged, entries));
        } else {
            self.table.remove(tag, id);
            self.vacant.push(id);
        }
    }
}
