//! [`MergeRules`]: decides how a row of a seed is merged with the local entry for the same key. Does no I/O.
//!
//! As usual, the higher version wins. In addition, a side that covers a write but does not have it must have deleted
//! it. A local entry that the sender covers but lacks is therefore deleted, and a row that this site covers but lacks
//! is ignored. The exception is a write whose dead letter was dropped, because a side that lists it as dropped never
//! had it. A value also stays if the sender must have lost it (see [`DeleteHorizons`]).
//!
//! A stale write can outlive a newer delete: once the tombstone is removed, a seed from the returning site brings the
//! write back. A site that gets that write for the first time accepts it even if it still has the tombstone, for example
//! from a backup. The result is then the same as if it had removed the tombstone too.
//!
//! The sender covers this site's own writes up to its watermark for this site, regardless of its frontier.

use std::collections::BTreeSet;

use super::findings::DeleteHorizons;
use super::record::{SeedRecord, Widening};
use crate::causal::OriginMarks;
use crate::contract::{Progress, SeedScope};
use crate::dead_letters::{Dropped, DroppedWrites};
use crate::id::{Hlc, Lsn, OriginTag, PartitionId, Version};
use crate::tree::store::RangeTombstones;

/// The state of a key on one side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KeyStatus {
    pub(super) version: Version,
    /// Whether it holds a value, expired or not.
    pub(super) live: bool,
    /// Whether the value has a deadline.
    pub(super) expires: bool,
}

impl KeyStatus {
    /// Orders the states of a key. A tombstone wins against the value of the same version.
    fn rank(self) -> (Version, bool) {
        (self.version, !self.live)
    }
}

/// The result for one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MergeChoice {
    /// The key is absent.
    Nothing,
    /// The local entry is kept.
    Here,
    /// The row from the seed is used.
    Row,
    /// The key is deleted with this version.
    Grave(Version, Lsn),
}

/// The progress and the deletes of both sides.
pub(super) struct MergeRules {
    pub(super) scope: SeedScope,
    pub(super) own: OriginTag,
    pub(super) partitions: u16,
    /// The progress here before the import.
    pub(super) mine: Progress,
    /// The giver's progress at its position.
    pub(super) theirs: Progress,
    /// If the log was restored from an older copy, the partitions in which the sender and the local log have different
    /// writes from this site.
    pub(super) gone_back: BTreeSet<PartitionId>,
    /// The deleted ranges of both.
    pub(super) ranges: RangeTombstones,
    /// Set if the interest was widened. No write to the newly included keys counts as covered locally.
    pub(super) widening: Option<Widening>,
    /// Writes that this side covers and never had.
    pub(super) dropped_here: DroppedWrites,
    /// Writes that the sender covers but never had.
    pub(super) dropped_there: DroppedWrites,
    pub(super) horizons: DeleteHorizons,
}

impl MergeRules {
    /// Decides the result for a key, from its entry here and its row in the seed.
    pub(super) fn resolve(&self, key: &[u8], here: Option<KeyStatus>, row: Option<KeyStatus>) -> MergeChoice {
        if let Some(choice) = self.forced_choice(here, row) {
            return choice;
        }
        let dead = here.is_some_and(|here| {
            // A tombstone from a discard or an earlier merge has the same version as the value that it replaced.
            let lacks =
                row.is_none_or(|row| row.version < here.version || row.version == here.version && !row.live);
            let covered = here.live && lacks && self.covers(&self.theirs, key, here.version);
            covered && !self.dropped_there.contains(here.version, key)
        });
        let unknown = |row: &KeyStatus| {
            !SeedRecord::is_whole(self.widening.as_ref(), key)
                || !self.covers(&self.mine, key, row.version)
                || self.dropped_here.contains(row.version, key)
        };
        let is_kept = |here: KeyStatus| {
            self.has_no_trace(key, here.version, row) && self.horizons.keeps(here.version, here.expires)
        };
        let dead = dead && !here.is_some_and(is_kept);
        // A tombstone that could have been reaped may be older than one that was, so it counts as absent.
        let is_present = here.is_some_and(|here| here.live || here.version.hlc > self.mine.reaped);
        let row = row.filter(|row| is_present || unknown(row));
        let (choice, stand) = match (here, row) {
            (None, None) => return MergeChoice::Nothing,
            (Some(here), None) if dead => return MergeChoice::Grave(here.version, Lsn::ZERO),
            (Some(here), Some(row)) if self.outlives_tombstone(key, here, row) => (MergeChoice::Row, row),
            (Some(here), Some(row)) if !dead && here.rank() >= row.rank() => (MergeChoice::Here, here),
            (Some(here), None) => (MergeChoice::Here, here),
            (_, Some(row)) => (MergeChoice::Row, row),
        };
        match self.ranges.covering(key) {
            Some(cut) if row == Some(stand) && self.is_reaped_there(key, cut.version) => choice,
            Some(cut) if stand.live && cut.version > stand.version => {
                MergeChoice::Grave(cut.version, cut.lsn)
            }
            _ => choice,
        }
    }

    /// Returns the tombstone for a row that a range delete has covered since the import began. That delete could not
    /// remove a row that was not here yet. `current` has the deleted ranges of this site.
    pub(super) fn deleted_since(
        &self,
        current: &RangeTombstones,
        key: &[u8],
        row: KeyStatus,
    ) -> Option<MergeChoice> {
        let cut =
            current.covering(key).filter(|cut| row.live && cut.version > row.version && !self.replaces())?;
        let is_new = self.ranges.covering(key).is_none_or(|known| known.version < cut.version);
        is_new.then_some(MergeChoice::Grave(cut.version, cut.lsn))
    }

    /// Returns whether the seed has neither a write nor anything that replaces it.
    pub(super) fn has_no_trace(&self, key: &[u8], version: Version, row: Option<KeyStatus>) -> bool {
        row.is_none_or(|row| row.version < version)
            && self.ranges.covering(key).is_none_or(|cut| cut.version <= version)
    }

    /// Returns whether a value that this site has never had replaces a newer tombstone that the sender has removed.
    fn outlives_tombstone(&self, key: &[u8], here: KeyStatus, row: KeyStatus) -> bool {
        let is_superseded = row.live && !here.live && row.version < here.version;
        is_superseded
            && row.version.origin != self.own
            && !self.covers(&self.mine, key, row.version)
            && self.is_reaped_there(key, here.version)
    }

    /// Returns whether the sender has had a delete, and has removed the tombstones of its age.
    fn is_reaped_there(&self, key: &[u8], delete: Version) -> bool {
        delete.hlc <= self.theirs.reaped
            && self.covers(&self.theirs, key, delete)
            && !self.dropped_there.contains(delete, key)
    }

    /// Whether a side covers a write that one of the two has dropped.
    pub(super) fn covers_dropped(&self, side: &Progress, dropped: Dropped<'_>) -> bool {
        match dropped {
            Dropped::Write(version, key) => self.covers(side, key, version),
            // The partition is unknown. This site has all of its own writes unless its log went back.
            Dropped::Until(last) if last.origin == self.own => self.gone_back.is_empty(),
            Dropped::Until(last) => self.covers(side, &[], last),
        }
    }

    /// Whether a side covers a version of a key.
    pub(super) fn covers(&self, side: &Progress, key: &[u8], version: Version) -> bool {
        if version.origin != self.own {
            return side.frontier.get(version.origin) >= version.hlc;
        }
        version.hlc <= self.own_covered(side, PartitionId::of(key, self.partitions))
    }

    /// Returns whether the log went back, and has a newer write of this site than any that the sender has.
    pub(super) fn has_written_on_copy(&self) -> bool {
        let newest = |side: &Progress| {
            side.watermarks.origin(self.own).and_then(|marks| marks.iter().map(|(_, mark)| mark.hlc).max())
        };
        !self.gone_back.is_empty() && newest(&self.mine) > newest(&self.theirs)
    }

    /// Returns the HLC up to which a side has received every write from this site in a partition.
    pub(super) fn own_covered(&self, side: &Progress, partition: PartitionId) -> Hlc {
        let marks = side.watermarks.origin(self.own);
        let known = marks.map_or(Hlc::ZERO, |marks| marks.get(partition).hlc);
        if !self.gone_back.contains(&partition) {
            return known;
        }
        // The marks of the two sides refer to different writes. However, up to its `reaped` HLC a side had every write
        // from before this log went back, and this site has reaped nothing that was written since. The last write that
        // the side knows is also a limit, because it never had later writes that were stamped by a slow clock.
        side.reaped.min(known)
    }
}

/// Returns whether a live row that is missing locally is stale. Its origin was not a member when tombstones were
/// removed, so the row may have been deleted.
pub(super) fn comes_too_late(mine: &Progress, own: OriginTag, version: Version) -> bool {
    version.origin != own && version.hlc <= mine.reaped && version.hlc > mine.frontier.get(version.origin)
}

/// Returns the progress after the merge, using the higher mark for each partition.
pub(super) fn joined(mine: &Progress, theirs: &Progress, partitions: u16) -> Progress {
    let mut progress = mine.clone();
    progress.frontier.join(&theirs.frontier);
    // Tombstones that the sender has removed are missing from the merged state too.
    progress.reaped = mine.reaped.max(theirs.reaped);
    for (origin, marks) in theirs.watermarks.iter() {
        let mut both = OriginMarks::new(marks.incarnation(), partitions);
        for (partition, there) in marks.iter() {
            let here = mine.watermarks.origin(origin).map(|here| here.get(partition)).unwrap_or_default();
            let further = there.next > here.next || there.next == here.next && there.hlc != Hlc::ZERO;
            let mark = if further { there } else { here };
            both.advance(partition, mark.next, mark.hlc);
        }
        progress.watermarks.insert(origin, both);
    }
    progress
}
