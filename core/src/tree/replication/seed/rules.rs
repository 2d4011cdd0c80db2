//! [`MergeRules`]: how a key of a seed and the same key here are merged. Pure.
//!
//! The higher version wins, as everywhere. Beyond that, a side that covers a write and does not have it has deleted it:
//! a row that the giver covers and lacks is deleted here, and a row that this side covers and lacks is not taken. Writes
//! whose dead letters were dropped are no such case: a side that lists one has never had it. A
//! write of this cluster itself counts as covered by the giver up to the giver's watermark for it, whatever its
//! frontier says.

use std::collections::BTreeSet;

use super::record::{SeedRecord, Widening};
use crate::causal::OriginMarks;
use crate::contract::Progress;
use crate::dead_letters::{Dropped, DroppedWrites};
use crate::id::{Hlc, Lsn, OriginTag, PartitionId, Version};
use crate::tree::store::RangeTombstones;

/// How a key stands on one side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KeyStatus {
    pub(super) version: Version,
    /// Whether it holds a value, expired or not.
    pub(super) live: bool,
}

/// The result for one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MergeChoice {
    /// It is not there.
    Nothing,
    /// It stays what it is here.
    Here,
    /// It is what the giver says.
    Row,
    /// It is deleted, by this version.
    Grave(Version, Lsn),
}

/// The progress and the deletes of both sides.
pub(super) struct MergeRules {
    pub(super) own: OriginTag,
    pub(super) partitions: u16,
    /// The progress here before the import.
    pub(super) mine: Progress,
    /// The giver's progress at its position.
    pub(super) theirs: Progress,
    /// The partitions in which the giver holds other writes of this cluster than are here: this log went back to an
    /// older copy.
    pub(super) gone_back: BTreeSet<PartitionId>,
    /// The deleted ranges of both.
    pub(super) ranges: RangeTombstones,
    /// More keys are held here than before: of the rest nothing is covered, whatever was left out of it.
    pub(super) widening: Option<Widening>,
    /// Writes that this side covers and never had.
    pub(super) dropped_here: DroppedWrites,
    /// The same of the giver.
    pub(super) dropped_there: DroppedWrites,
}

impl MergeRules {
    /// Decides the result for a key, from its entry here and its row in the seed.
    pub(super) fn resolve(&self, key: &[u8], here: Option<KeyStatus>, row: Option<KeyStatus>) -> MergeChoice {
        let dead = here.is_some_and(|here| {
            // What was found dead at the giver in the same way has the version of what it was.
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
        let row = row.filter(|row| here.is_some() || unknown(row));
        let (choice, stand) = match (here, row) {
            (None, None) => return MergeChoice::Nothing,
            (Some(here), None) if dead => return MergeChoice::Grave(here.version, Lsn::ZERO),
            (Some(here), Some(row)) if !dead && here.version >= row.version => (MergeChoice::Here, here),
            (Some(here), None) => (MergeChoice::Here, here),
            (_, Some(row)) => (MergeChoice::Row, row),
        };
        match self.ranges.covering(key) {
            Some(cut) if stand.live && cut.version > stand.version => {
                MergeChoice::Grave(cut.version, cut.lsn)
            }
            _ => choice,
        }
    }

    /// Whether a side covers a write that one of the two has dropped.
    pub(super) fn covers_dropped(&self, side: &Progress, dropped: Dropped<'_>) -> bool {
        match dropped {
            Dropped::Write(version, key) => self.covers(side, key, version),
            // Which partition is not known; this cluster has what it wrote, unless its log went back.
            Dropped::Until(last) if last.origin == self.own => self.gone_back.is_empty(),
            Dropped::Until(last) => self.covers(side, &[], last),
        }
    }

    /// Whether a side covers a version of a key.
    fn covers(&self, side: &Progress, key: &[u8], version: Version) -> bool {
        if version.origin != self.own {
            return side.frontier.get(version.origin) >= version.hlc;
        }
        version.hlc <= self.own_covered(side, PartitionId::of(key, self.partitions))
    }

    /// Up to which HLC a side has, or had, every write of this cluster in a partition.
    pub(super) fn own_covered(&self, side: &Progress, partition: PartitionId) -> Hlc {
        let marks = side.watermarks.origin(self.own);
        let known = marks.map_or(Hlc::ZERO, |marks| marks.get(partition).hlc);
        if !self.gone_back.contains(&partition) {
            return known;
        }
        // The two sides do not mean the same writes by their marks. But up to where a side has reaped it had everything
        // that was written before this log went back, and here nothing is reaped of what was written after. That ends
        // with the last write that the side knows: what is written after, by a clock that is slow, it never had.
        side.reaped.min(known)
    }
}

/// Whether a live row of a seed that is missing here is stale, as a record would be: its origin was no member when
/// tombstones were removed here, so the row may have been deleted.
pub(super) fn comes_too_late(mine: &Progress, own: OriginTag, version: Version) -> bool {
    version.origin != own && version.hlc <= mine.reaped && version.hlc > mine.frontier.get(version.origin)
}

/// The progress after the merge: of each partition the mark that reaches further.
pub(super) fn joined(mine: &Progress, theirs: &Progress, partitions: u16) -> Progress {
    let mut progress = mine.clone();
    progress.frontier.join(&theirs.frontier);
    // Tombstones that were removed there are missing here, too.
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
