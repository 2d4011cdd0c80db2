//! [`OriginProgress`]: the send progress of one origin in a session. Does no I/O.

use std::collections::BTreeMap;

use tidewire_core::causal::OriginMarks;
use tidewire_core::id::{Incarnation, Offset, PartitionId};

/// Where a session stands with one origin.
#[derive(Debug)]
pub(crate) struct OriginProgress {
    pub(crate) incarnation: Incarnation,
    /// Where coverage by the pages so far ends, sent or open.
    pub(crate) coverage: BTreeMap<PartitionId, Offset>,
    /// Where coverage by the pages ends that have left.
    left: BTreeMap<PartitionId, Offset>,
}

impl OriginProgress {
    /// Nothing is sent yet to a peer that covers `peer_marks`.
    pub(crate) fn new(peer_marks: &OriginMarks) -> Self {
        let coverage: BTreeMap<_, _> =
            peer_marks.iter().map(|(partition, mark)| (partition, mark.next)).collect();
        Self { incarnation: peer_marks.incarnation(), left: coverage.clone(), coverage }
    }

    /// A page has left that covers up to `through`.
    pub(crate) fn note_sent(&mut self, through: &[(PartitionId, Offset)]) {
        for (partition, end) in through {
            let left = self.left.entry(*partition).or_insert(Offset::ZERO);
            debug_assert!(end >= left, "the pages of an origin leave in the order of its offsets");
            *left = (*left).max(*end);
        }
    }

    /// Whether everything before some tails has left, or is covered by `peer_marks`.
    pub(crate) fn is_behind(&self, tails: &OriginMarks, peer_marks: Option<&OriginMarks>) -> bool {
        tails.iter().all(|(partition, tail)| {
            let left = self.left.get(&partition).copied().unwrap_or_default();
            let covered = peer_marks.map_or(Offset::ZERO, |marks| marks.get(partition).next);
            tail.next <= left.max(covered)
        })
    }
}
