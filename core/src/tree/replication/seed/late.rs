//! [`LateRows`]: the error for a seed that might restore deleted keys whose tombstones have been removed.

use crate::causal::VersionVector;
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

/// Returns the HLC up to which the sender of a seed may lack writes whose tombstones this site has removed, or zero if it
/// lacks none. `observed` has the newest write of each other origin that this site has applied.
///
/// Suppose that this site sealed `c` and has since removed the tombstone of `k`, and that the sender has a write of `k`
/// from `c` which never arrived here. If the sender has the delete too, it has already chosen between the two. Each of
/// its rows has therefore won against all removed tombstones, and none can restore a deleted key.
///
/// A missing delete cannot supersede a row that is newer than itself. That matters if the sender can never catch up, for
/// example because only this site has the last writes of a site that was retired long ago.
///
/// The exception is a sender that was itself seeded after the tombstone was removed, and so never saw the delete. Its
/// progress does not show that. Removals of merged values are kept for this case, but tombstones of plain keys are not.
pub(super) fn lacks_deletes_up_to(mine: &Progress, observed: &VersionVector, theirs: &Progress) -> Hlc {
    let lacking = mine.watermarks.iter().filter(|(origin, here)| {
        // The frontier of an origin that is idle or gone may be older than `reaped`, although no write is missing.
        let has_all_records = here.iter().all(|(partition, mark)| {
            let there = theirs.watermarks.origin(*origin).map(|marks| marks.get(partition));
            there.unwrap_or_default().next >= mark.next
        });
        !has_all_records && theirs.frontier.get(*origin) < mine.reaped
    });
    let newest_writes = lacking.map(|(origin, here)| match observed.get(origin) {
        // The watermarks alone give no bound, because their HLCs may be unknown.
        Hlc::ZERO => mine.reaped,
        newest => here.iter().map(|(_, mark)| mark.hlc).fold(newest, Hlc::max),
    });
    newest_writes.max().unwrap_or_default()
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
        let (mine, observed) = (progress(&[(8, 50), (3, 10)]), VersionVector::default());
        let has_deletes = |theirs| lacks_deletes_up_to(&mine, &observed, &progress(theirs)) == Hlc::ZERO;
        assert!(has_deletes(&[(8, 50), (4, 12)]));
        assert!(has_deletes(&[(5, 30), (3, 10)]), "it lacks only newer writes");
        assert!(!has_deletes(&[(5, 29), (4, 12)]));
        assert!(!has_deletes(&[(8, 50), (2, 9)]), "it has fewer writes of a sealed site");
        assert!(!has_deletes(&[(8, 50)]), "it does not know the second origin");
    }

    #[test]
    fn no_missing_delete_is_newer_than_the_last_write_of_its_origin() {
        let (mine, observed) = (progress(&[(8, 50), (3, 10)]), progress(&[(8, 20), (3, 7)]).frontier);
        let up_to = |theirs| lacks_deletes_up_to(&mine, &observed, &progress(theirs)).get();
        assert_eq!(up_to(&[(8, 50), (2, 5)]), 7);
        assert_eq!(up_to(&[(7, 15), (2, 5)]), 20);
    }
}
