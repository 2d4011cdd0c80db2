//! [`LateRows`]: the error for a seed that might restore deleted keys whose tombstones have been removed.

use crate::contract::Progress;
use crate::id::Hlc;

/// The error for a seed with rows that this site may already have deleted.
///
/// The origin of the rows was not a member when this site removed the tombstones that could have superseded them, and the
/// sender lacks some of the writes that may have created those tombstones.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{rows} of its keys are missing on this site and are older than tombstones that it has removed. They were \
     written by {origin} or other sites that were not members then. The sender lacks some writes from that \
     time, so the seed might restore deleted keys. It is retried automatically. If the sender \
     cannot catch up, write the keys that you want to keep again there and delete the others. \
     Alternatively, start this site over with an empty tree under a new name."
)]
pub struct LateRows {
    /// The origin of the first affected row.
    pub origin: String,
    /// The number of affected rows.
    pub rows: u64,
    /// The HLC up to which this site has removed tombstones.
    pub reaped: Hlc,
}

/// Returns whether the sender of a seed has every write whose tombstone this site may have removed.
///
/// Suppose that this site sealed `c` and has since removed the tombstone of `k`, and that the sender has a write of `k`
/// from `c` which never arrived here. If the sender has the delete too, it has already chosen between the two. Each of
/// its rows has therefore won against all removed tombstones, and none can restore a deleted key.
///
/// The exception is a sender that was itself seeded after the tombstone was removed, and so never saw the delete. Its
/// progress does not show that. Removals of merged values are kept for this case, but tombstones of plain keys are not.
pub(super) fn has_reaped_deletes(mine: &Progress, theirs: &Progress) -> bool {
    mine.watermarks.iter().all(|(origin, here)| {
        // The frontier of an origin that is idle or gone may be older than `reaped`, although no write is missing.
        let has_all_records = here.iter().all(|(partition, mark)| {
            let there = theirs.watermarks.origin(origin).map(|marks| marks.get(partition));
            there.unwrap_or_default().next >= mark.next
        });
        has_all_records || theirs.frontier.get(origin) >= mine.reaped
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::causal::Watermarks;
    use crate::id::{Incarnation, Offset, OriginTag, PartitionId};

    /// Returns the progress for origins with these numbers of records and frontiers.
    fn progress(origins: &[(u64, u64)]) -> Progress {
        let mut watermarks = Watermarks::default();
        let tagged = || (1..).map(OriginTag::new).zip(origins);
        for (origin, (records, _)) in tagged() {
            let marks = watermarks.origin_mut(origin, Incarnation::new(7), 1);
            marks.advance(PartitionId::ZERO, Offset::new(*records), Hlc::ZERO);
        }
        let frontier = tagged().map(|(origin, (_, hlc))| (origin, Hlc::new(*hlc))).collect();
        Progress { frontier, watermarks, reaped: Hlc::new(30) }
    }

    #[test]
    fn the_sender_needs_the_writes_of_every_origin_up_to_the_removed_tombstones() {
        let has_deletes = |theirs| has_reaped_deletes(&progress(&[(8, 50), (3, 10)]), &progress(theirs));
        assert!(has_deletes(&[(8, 50), (4, 12)]));
        assert!(has_deletes(&[(5, 30), (3, 10)]), "it lacks only newer writes");
        assert!(!has_deletes(&[(5, 29), (4, 12)]));
        assert!(!has_deletes(&[(8, 50), (2, 9)]), "it has fewer writes of a sealed site");
        assert!(!has_deletes(&[(8, 50)]), "it does not know the second origin");
    }
}
