//! [`MergedIndex`]: finds the hidden entries of each key that has any, and counts them.
//!
//! The index follows every change of an entry, and is rebuilt when a snapshot is loaded. A state gets one with its first
//! hidden entry.

use super::deadlines::Deadlines;
use super::element_order::{ElementOrder, ElementPlace};
use super::entries::Entries;
use super::entry::{ENTRY_OVERHEAD, Entry};
use super::inline_key::InlineKey;
use super::key_parts::{KeyParts, PlainValue};
use super::key_table::{KeyTable, KeyTag};
use super::repeat_rule::has_unconfirmed_removal;
use crate::contract::FeatureSet;
use crate::id::{Lsn, Version};
use crate::record::merged::{Deadline, HiddenKey, NEVER, Part, contributions, long_name, sort_key};

/// The memory that a key takes in the index, in addition to its bytes.
pub(super) const KEY_OVERHEAD: u64 = 160;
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
        Self { place, ..facts }
    }
}

/// A key that has hidden entries.
///
/// After its last hidden entry is reaped, it stays for as long as the key has a plain value. A scan by slot finds a key
/// either here or among the entries, and could miss one that moves back.
#[derive(Debug, Default)]
pub(crate) struct MergedKey {
    pub(crate) key: InlineKey,
    /// The slot of the key's own entry.
    pub(crate) own: Option<u32>,
    /// The highest log position of a change to a hidden entry.
    pub(crate) lsn: Lsn,
    /// The greatest version of a hidden entry.
    pub(crate) version: Version,
    /// The number of entries with a live contribution that this version cannot read.
    pub(crate) unknown: u32,
    /// Whether the key has only tombstones and removed contributions left.
    pub(super) is_removed: bool,
    entries: u32,
    /// The collections that have live elements.
    collections: Vec<ElementOrder>,
    /// The deadlines with which the key is in `replaced` and `actual` of the index, and that of its plain value.
    counted: (u64, u64, u64),
    is_mixed: bool,
}

impl MergedKey {
    pub(crate) fn order(&self, part: Part) -> Option<&ElementOrder> {
        self.collections.iter().find(|order| order.part == part)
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

    /// Follows a change of an element's place. Returns whether its collection appeared or disappeared.
    fn reorder(
        &mut self,
        entries: &Entries,
        (part, slot): (Part, u32),
        before: Option<&ElementPlace>,
        after: Option<&ElementPlace>,
    ) -> bool {
        let known = self.collections.iter().position(|order| order.part == part);
        let at = known.unwrap_or_else(|| {
            self.collections.reserve_exact(1);
            self.collections.push(ElementOrder::new(part));
            self.collections.len() - 1
        });
        self.collections[at].update(entries, slot, before, after);
        let is_empty = self.collections[at].len() == 0;
        if is_empty {
            self.collections.swap_remove(at);
        }
        known.is_none() || is_empty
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
    keys: Vec<Option<Box<MergedKey>>>,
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
    pub(super) fn find(&self, tag: KeyTag, key: &[u8]) -> Option<u32> {
        self.table.find(tag, |id| self.get(id).is_some_and(|merged| *merged.key == *key))
    }

    pub(super) fn get(&self, id: u32) -> Option<&MergedKey> {
        self.keys.get(id as usize)?.as_deref()
    }

    /// Returns a bound for the numbers of the keys.
    pub(super) fn id_limit(&self) -> usize {
        self.keys.len()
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
        ids.into_iter().filter(|id| self.get(*id).is_some_and(|merged| merged.is_mixed)).count() as u64
    }

    /// Follows a change of the entry in `slot`. For a hidden entry, `before` describes its previous contents.
    pub(super) fn follow(&mut self, entries: &Entries, table: &KeyTable, slot: u32, before: EntryFacts) {
        let entry = entries.get(slot as usize);
        let Some(hidden) = HiddenKey::parse(entry.key()) else {
            let tag = KeyTag::of(entry.key());
            if let Some(id) = self.find(tag, entry.key()) {
                self.refresh(entries, Some(slot), (tag, id));
            }
            return;
        };
        let (tag, after) = (KeyTag::of(&hidden.key), EntryFacts::of(&hidden, entry, slot));
        let id = self.find(tag, &hidden.key).unwrap_or_else(|| self.insert(tag, &hidden.key));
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

        let merged = self.keys[id as usize].as_mut().expect("the key was just found or inserted");
        merged.entries = merged.entries + u32::from(after.exists) - u32::from(before.exists);
        merged.unknown =
            merged.unknown + u32::from(after.has_unknown_kind) - u32::from(before.has_unknown_kind);
        (merged.lsn, merged.version) = (merged.lsn.max(entry.lsn), merged.version.max(entry.version));
        let mut changes_key = merged.entries == 0;
        if hidden.part == Part::Own {
            merged.own = after.exists.then_some(slot);
            // An increment changes neither the type nor the deadline of a counter.
            changes_key |= !(before.has_only_totals && after.has_only_totals);
        } else if before.place != after.place {
            changes_key |=
                merged.reorder(entries, (hidden.part, slot), before.place.as_ref(), after.place.as_ref());
        }
        if changes_key {
            let plain = table.find(tag, |slot| entries.key(slot as usize) == &hidden.key[..]);
            self.refresh(entries, plain, (tag, id));
        }
    }

    fn insert(&mut self, tag: KeyTag, key: &[u8]) -> u32 {
        let id = self.vacant.pop().unwrap_or_else(|| {
            self.keys.push(None);
            u32::try_from(self.keys.len() - 1).expect("there are no more keys than slots")
        });
        self.keys[id as usize] = Some(Box::new(MergedKey { key: key.into(), ..MergedKey::default() }));
        self.table.insert(tag, id);
        self.bytes += KEY_OVERHEAD + key.len() as u64;
        id
    }

    /// Counts a key again after its type or deadline may have changed, and removes it if nothing of it is left.
    fn refresh(&mut self, entries: &Entries, plain: Option<u32>, (tag, id): (KeyTag, u32)) {
        let merged = self.keys[id as usize].as_mut().expect("only keys of the index are refreshed");
        let parts = merged.parts(entries, plain);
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
        let bytes = KEY_OVERHEAD + merged.key.len() as u64;
        let is_removed =
            merged.entries > 0 && parts.plain.is_none() && !parts.has_own && !parts.has_elements();
        let was_removed = std::mem::replace(&mut merged.is_removed, is_removed);
        self.removed_bytes =
            self.removed_bytes + bytes * u64::from(is_removed) - bytes * u64::from(was_removed);
        if merged.entries == 0 && parts.plain.is_none() {
            self.bytes -= bytes;
            self.keys[id as usize] = None;
            self.table.remove(tag, id);
            self.vacant.push(id);
        }
    }
}
