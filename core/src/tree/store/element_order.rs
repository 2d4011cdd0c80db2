//! [`ElementOrder`]: the live elements of one collection, counted and sorted.

use super::counted_tree::CountedTree;
use super::entries::Entries;
use crate::record::merged::Part;

/// The slots of a collection's live elements.
///
/// Lists and sorted sets are ranked by sort key and then by name. Sets and maps are ranked by slot, which is their sort
/// key. The hidden keys of a collection differ only in the name, so they are compared instead of names.
#[derive(Debug)]
pub(crate) struct ElementOrder {
    pub(super) part: Part,
    by_slot: CountedTree<u32>,
    /// Sort keys and slots. Empty for sets and maps.
    sorted: CountedTree<(u64, u32)>,
}

impl ElementOrder {
    pub(super) fn new(part: Part) -> Self {
        Self { part, by_slot: CountedTree::default(), sorted: CountedTree::default() }
    }

    fn is_sorted(&self) -> bool {
        matches!(self.part, Part::List | Part::SortedSet)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_slot.len()
    }

    /// Returns the slot of the element with this rank.
    pub(crate) fn slot_at(&self, rank: usize) -> Option<u32> {
        if self.is_sorted() { self.sorted.get(rank).map(|(_, slot)| slot) } else { self.by_slot.get(rank) }
    }

    /// Returns the slots from `first` on, in ascending order.
    pub(crate) fn slots_from(&self, first: u64) -> impl Iterator<Item = u32> {
        let rank = self.by_slot.rank(|slot| u64::from(slot) < first);
        (rank..self.len()).filter_map(|rank| self.by_slot.get(rank))
    }

    /// Returns the number of elements before the place of this sort key and hidden key.
    pub(super) fn rank(&self, entries: &Entries, sort_key: u64, key: &[u8]) -> usize {
        if self.is_sorted() {
            self.sorted.rank(is_before(entries, sort_key, key))
        } else {
            // An element that has no slot yet sorts after all others.
            u32::try_from(sort_key).map_or(self.len(), |own| self.by_slot.rank(|slot| slot < own))
        }
    }

    /// Follows a change of an element's sort key. `None` means that the element is not live.
    pub(super) fn update(&mut self, entries: &Entries, slot: u32, before: Option<u64>, after: Option<u64>) {
        match (before, after) {
            (None, Some(_)) => self.by_slot.insert(slot, |other| other < slot),
            (Some(_), None) => self.by_slot.remove(|other| other < slot),
            _ => {}
        }
        if !self.is_sorted() {
            return;
        }
        let key = entries.key(slot as usize);
        if let Some(before) = before {
            self.sorted.remove(is_before(entries, before, key));
        }
        if let Some(after) = after {
            self.sorted.insert((after, slot), is_before(entries, after, key));
        }
    }
}

fn is_before(entries: &Entries, sort_key: u64, key: &[u8]) -> impl Fn((u64, u32)) -> bool {
    move |(other, slot)| other < sort_key || (other == sort_key && entries.key(slot as usize) < key)
}
