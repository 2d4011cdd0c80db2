//! [`PositionSet`]: a set of stream positions that stores consecutive ones as one range.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::tree::streams::position::StreamPosition;

/// The start and the exclusive end of ranges that neither overlap nor touch.
#[derive(Debug, Default)]
pub(super) struct PositionSet(BTreeMap<StreamPosition, StreamPosition>);

impl PositionSet {
    /// Adds consecutive positions of one epoch.
    pub(super) fn insert(&mut self, Range { mut start, mut end }: Range<StreamPosition>) {
        while let Some((&from, &to)) = self.0.range(..=end).next_back().filter(|(_, to)| **to >= start) {
            self.0.remove(&from);
            (start, end) = (start.min(from), end.max(to));
        }
        self.0.insert(start, end);
    }

    pub(super) fn contains(&self, position: StreamPosition) -> bool {
        self.0.range(..=position).next_back().is_some_and(|(_, end)| position < *end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Hlc;
    use crate::tree::streams::position::StreamEpoch;

    #[test]
    fn ranges_of_one_epoch_are_merged_if_they_overlap_or_touch() {
        let at = |site, number| StreamPosition { epoch: StreamEpoch { begun: Hlc::ZERO, site }, number };
        let mut set = PositionSet::default();
        for (site, from, to) in [(1, 5, 7), (1, 1, 3), (2, 1, 2), (1, 9, 10), (1, 2, 5)] {
            set.insert(at(site, from)..at(site, to));
        }
        let numbers = |site| (0..12).filter(|number| set.contains(at(site, *number))).collect::<Vec<_>>();
        assert_eq!((numbers(1), numbers(2), set.0.len()), (vec![1, 2, 3, 4, 5, 6, 9], vec![1], 3));
    }
}
