//! [`ElementOrder`]: the live elements of one collection, counted and sorted.

use super::counted_tree::CountedTree;
use super::entries::Entries;
use crate::record::merged::{Part, SortName};

/// The place of a live element in the order of its collection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ElementPlace {
    pub(super) sort_key: u64,
    /// A copy of a long name, because the entry no longer has it when the element is removed from the order.
    pub(super) long_name: Option<Box<[u8]>>,
}

/// The slots of a collection's live elements.
///
/// Sets and maps are ranked by slot, which is their sort key. The others are ranked by sort key and then by name.
#[derive(Debug)]
pub(crate) struct ElementOrder {
    pub(super) part: Part,
    by_slot: CountedTree<u32>,
    /// Sort keys and slots. `None` for sets and maps.
    sorted: Option<Box<CountedTree<(u64, u32)>>>,
}

impl ElementOrder {
    pub(super) fn new(part: Part) -> Self {
        let is_sorted = matches!(part, Part::List | Part::SortedSet | Part::Stream);
        Self { part, by_slot: CountedTree::default(), sorted: is_sorted.then(Box::default) }
    }

    pub(crate) fn len(&self) -> usize {
        self.by_slot.len()
    }

    /// Returns the slot of the element with this rank.
    pub(crate) fn slot_at(&self, rank: usize) -> Option<u32> {
        if let Some(sorted) = &self.sorted {
            sorted.get(rank).map(|(_, slot)| slot)
        } else {
            self.by_slot.get(rank)
        }
    }

    /// Returns the slots from `first` on, in ascending order.
    pub(crate) fn slots_from(&self, first: u64) -> impl Iterator<Item = u32> {
        let rank = self.by_slot.rank(|slot| u64::from(slot) < first);
        (rank..self.len()).filter_map(|rank| self.by_slot.get(rank))
    }

    /// Returns the number of elements before the place of this sort key and name.
    pub(super) fn rank(&self, entries: &Entries, sort_key: u64, name: SortName<'_>) -> usize {
        if let Some(sorted) = &self.sorted {
            sorted.rank(is_before(entries, sort_key, name))
        } else {
            // An element that has no slot yet sorts after all others.
            u32::try_from(sort_key).map_or(self.len(), |own| self.by_slot.rank(|slot| slot < own))
        }
    }

    /// Follows a change of an element's place. `None` means that the element is not live.
    pub(super) fn update(
        &mut self,
        entries: &Entries,
        slot: u32,
        before: Option<&ElementPlace>,
        after: Option<&ElementPlace>,
    ) {
        match (before, after) {
            (None, Some(_)) => self.by_slot.insert(slot, |other| other < slot),
            (Some(_), None) => self.by_slot.remove(|other| other < slot),
            _ => {}
        }
        let Some(sorted) = &mut self.sorted else { return };
        let key = entries.key(slot as usize);
        if let Some(ElementPlace { sort_key, long_name }) = before {
            let is_before = is_before(entries, *sort_key, SortName { key, long: long_name.as_deref() });
            sorted.remove(|other| other.1 != slot && is_before(other));
        }
        if let Some(ElementPlace { sort_key, long_name }) = after {
            let name = SortName { key, long: long_name.as_deref() };
            sorted.insert((*sort_key, slot), is_before(entries, *sort_key, name));
        }
    }
}

fn is_before(entries: &Entries, sort_key: u64, name: SortName<'_>) -> impl Fn((u64, u32)) -> bool {
    move |(other, slot)| {
        if other != sort_key {
            return other < sort_key;
        }
        let entry = entries.get(slot as usize);
        SortName::of(entry.key(), entry.resident().unwrap_or_default()).is_before(name)
    }
}
