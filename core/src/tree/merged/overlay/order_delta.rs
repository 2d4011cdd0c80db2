//! [`OrderDelta`]: the changes that a round has made to the order of one collection.

use std::collections::VecDeque;

use crate::record::merged::Part;

/// An element that is not in the stored order at its current place.
#[derive(Clone, Copy, Debug)]
pub(super) struct AddedElement {
    pub(super) sort_key: u64,
    /// The number of its draft in the overlay.
    pub(super) draft: usize,
    /// The number of stored elements before it, including hidden ones.
    pub(super) stored_before: usize,
}

/// The source of the element with some rank.
#[derive(Clone, Copy, Debug)]
pub(super) enum RankedElement {
    /// The stored element with this rank, if there is one.
    Stored(usize),
    /// The draft with this number.
    Draft(usize),
}

/// The order of a collection is its stored order, without `hidden` and with `added`. An element whose score has changed
/// is in both. Lists change at their ends, where a deque is cheap.
#[derive(Debug)]
pub(super) struct OrderDelta {
    pub(super) part: Part,
    /// Stored ranks, in ascending order.
    pub(super) hidden: VecDeque<usize>,
    /// In the order of the collection.
    pub(super) added: VecDeque<AddedElement>,
}

impl OrderDelta {
    pub(super) fn new(part: Part) -> Self {
        Self { part, hidden: VecDeque::new(), added: VecDeque::new() }
    }

    /// Hides a stored element, or shows it again if it is hidden.
    pub(super) fn toggle(&mut self, stored_rank: usize) {
        match self.hidden.binary_search(&stored_rank) {
            Ok(at) => _ = self.hidden.remove(at),
            Err(at) => self.hidden.insert(at, stored_rank),
        }
    }

    /// Returns how many of the first `stored` stored elements are not hidden.
    pub(super) fn visible_among(&self, stored: usize) -> usize {
        stored - self.hidden.partition_point(|hidden| *hidden < stored)
    }

    /// Finds the element with this rank.
    pub(super) fn at(&self, rank: usize) -> RankedElement {
        let rank_of_added = |at: usize| at + self.visible_among(self.added[at].stored_before);
        let added_before = count_while(self.added.len(), |at| rank_of_added(at) < rank);
        if added_before < self.added.len() && rank_of_added(added_before) == rank {
            return RankedElement::Draft(self.added[added_before].draft);
        }
        // With the stored ranks 0, 1 and 4 hidden, `hidden[at] - at` is 0, 0 and 2: the visible elements before each.
        // The visible element number 2 therefore comes after all three, at the stored rank 5.
        let visible = rank - added_before;
        RankedElement::Stored(visible + count_while(self.hidden.len(), |at| self.hidden[at] - at <= visible))
    }
}

/// Returns the first index below `len` for which `holds` is false, by binary search.
fn count_while(len: usize, holds: impl Fn(usize) -> bool) -> usize {
    let (mut low, mut high) = (0, len);
    while low < high {
        let middle = low.midpoint(high);
        if holds(middle) { low = middle + 1 } else { high = middle }
    }
    low
}
