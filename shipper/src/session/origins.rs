//! [`Origins`]: the send progress of all origins that a session carries. Does no I/O.

use std::collections::BTreeMap;

use tidewire_core::causal::OriginMarks;
use tidewire_core::feed::Cursor;
use tidewire_core::id::{Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId};
use tidewire_core::record::{Block, FormatError, Group, Interest, Kept};
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::pages::PageGroup;

use super::interest_filter::InterestFilter;
use super::ledger::PeerMarks;
use super::origin_progress::OriginProgress;

/// Where coverage by a stream of pages ends, by partition.
pub(crate) type CoverageEnds = BTreeMap<PartitionId, Offset>;

/// The parts that a peer wants of each block of a group. Found in one pass over the records.
#[derive(Debug)]
pub(crate) struct WantedBlocks {
    of: Lsn,
    /// None: everything.
    kept: Option<Vec<Kept>>,
}

impl WantedBlocks {
    /// Whether it is about that group.
    pub(crate) fn is_of(&self, group: &Group) -> bool {
        self.of == group.first_lsn()
    }

    /// The part of a block that the peer wants, by the block's place in the group.
    pub(crate) fn of(&self, place: usize) -> Kept {
        self.kept.as_ref().map_or(Kept::Whole, |kept| kept[place])
    }
}

#[derive(Debug)]
struct CarriedOrigin {
    progress: OriginProgress,
    filter: InterestFilter,
}

/// The origins that a session carries.
#[derive(Debug)]
pub(crate) struct Origins {
    origins: SmallMap<OriginTag, CarriedOrigin>,
    /// Which keys the peer holds.
    interest: Interest,
}

impl Origins {
    /// For a peer that covers so much of each and holds these keys.
    pub(crate) fn new(carried: &PeerMarks, interest: Interest) -> Self {
        let entry = |(origin, marks): (&OriginTag, &OriginMarks)| {
            (
                *origin,
                CarriedOrigin {
                    progress: OriginProgress::new(marks),
                    filter: InterestFilter::new(*origin, marks.incarnation()),
                },
            )
        };
        Self { origins: carried.iter().map(entry).collect(), interest }
    }

    /// The incarnation of an origin's log, if the origin is carried.
    pub(crate) fn incarnation(&self, origin: OriginTag) -> Option<Incarnation> {
        self.origins.get(&origin).map(|carried| carried.progress.incarnation)
    }

    /// Returns watermarks that cover nothing of an origin, if the origin is carried.
    pub(crate) fn empty_marks(&self, origin: OriginTag, partitions: u16) -> Option<OriginMarks> {
        Some(OriginMarks::new(self.incarnation(origin)?, partitions))
    }

    /// Matches the blocks of a group that the peer lacks against its interest.
    pub(crate) fn wanted_blocks(&self, group: &Group, lacks: impl Fn(&Block) -> bool) -> WantedBlocks {
        let keeps = |block: &Block| if lacks(block) { self.interest.keeps(block) } else { Kept::Nothing };
        let kept = (!self.interest.is_all())
            .then(|| group.blocks().iter().map(|framed| keeps(&framed.block)).collect());
        WantedBlocks { of: group.first_lsn(), kept }
    }

    /// Matches one block against the peer's interest.
    pub(crate) fn keeps(&self, block: &Block) -> Kept {
        self.interest.keeps(block)
    }

    /// Hides the bounds of range deletes that are outside the peer's interest. Returns `None` if there are none.
    pub(crate) fn confine(&self, block: &Block, partitions: u16) -> Result<Option<Block>, FormatError> {
        let incarnation = self.incarnation(block.origin());
        incarnation.map_or(Ok(None), |incarnation| self.interest.confine(block, partitions, incarnation))
    }

    /// Returns the groups to send for one origin's blocks, which follow `before` in the log.
    pub(crate) fn take(
        &mut self,
        origin: OriginTag,
        closed: Hlc,
        blocks: Vec<(Block, Kept)>,
        before: Cursor,
    ) -> Vec<PageGroup> {
        let carried = self.origins.get_mut(&origin);
        carried.map_or_else(Vec::new, |carried| carried.filter.take((closed, blocks), &self.interest, before))
    }

    /// How many records were left out for the interest of the peer since this was last asked.
    pub(crate) fn count_left_out(&mut self) -> u64 {
        self.origins.values_mut().map(|carried| carried.filter.count()).sum()
    }

    /// Returns a group that covers the skipped records of one origin, if any origin has some.
    pub(crate) fn close(&mut self) -> Option<(OriginTag, PageGroup)> {
        self.origins.iter_mut().find_map(|(origin, carried)| Some((*origin, carried.filter.close()?)))
    }

    /// Whether something was left out that is not covered yet.
    pub(crate) fn has_uncovered(&self) -> bool {
        self.origins.values().any(|carried| carried.filter.before().is_some())
    }

    /// Returns the position before which every record that was read is either in a page, or filtered out and covered.
    pub(crate) fn settled(&self, read_position: Cursor) -> Cursor {
        let before = self.origins.values().filter_map(|carried| carried.filter.before());
        before.min_by_key(|cursor| cursor.lsn).unwrap_or(read_position)
    }

    /// Where coverage of an origin ends.
    pub(crate) fn coverage(&mut self, origin: OriginTag) -> Option<&mut CoverageEnds> {
        self.origins.get_mut(&origin).map(|carried| &mut carried.progress.coverage)
    }

    /// A page of an origin has left that covers up to `through`.
    pub(crate) fn note_sent(&mut self, origin: OriginTag, through: &[(PartitionId, Offset)]) {
        self.origins.get_mut(&origin).into_iter().for_each(|carried| carried.progress.note_sent(through));
    }

    /// Whether everything of an origin before some tails has left, or is covered by `peer_marks`.
    pub(crate) fn is_behind(
        &self,
        origin: OriginTag,
        tails: &OriginMarks,
        peer_marks: Option<&OriginMarks>,
    ) -> bool {
        self.origins.get(&origin).is_some_and(|carried| carried.progress.is_behind(tails, peer_marks))
    }
}
