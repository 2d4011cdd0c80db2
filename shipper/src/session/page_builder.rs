//! [`PageBuilder`]: fills pages with log groups, deciding which records are sent and which are only marked as covered.
//! Does no I/O.

use tidewire_core::feed::Cursor;
use tidewire_core::id::{Hlc, OriginTag};
use tidewire_core::record::{Block, FramedBlock, Group, Interest, Kept};
use tidewire_core::transport::pages::PageGroup;
use tokio::time::{Duration, Instant};

use super::ledger::{Ledger, PeerMarks};
use super::origins::{Origins, WantedBlocks};
use super::page_batch::PageBatch;
use super::partial_blocks::uncovered_part;
use super::terms::SessionTerms;
use crate::error::ShipError;
use crate::route::Route;
use crate::settings::Settings;

/// How long skipped records wait for more of them before they are covered.
const COVER_DELAY: Duration = Duration::from_millis(100);

/// The log that was read since the first record that is neither sent nor covered.
#[derive(Debug)]
struct SkippedRun {
    bytes: u64,
    since: Instant,
}

/// The part of a session that reads the log.
#[derive(Debug)]
pub(super) struct PageBuilder {
    pub(super) origins: Origins,
    /// The position up to which the log has been read.
    pub(super) read_position: Cursor,
    /// The pages that are being filled.
    pub(super) batch: Option<PageBatch>,
    /// The peer's watermarks when the session began, which were checked against the log.
    peer_marks_at_start: PeerMarks,
    /// Whether the peer may read only some keys, so that no trace of the others may be sent.
    is_restricted: bool,
    /// The parts that the peer wants of the next group.
    wanted: Option<WantedBlocks>,
    skipped: Option<SkippedRun>,
    max_skipped_bytes: u64,
}

impl PageBuilder {
    pub(super) fn new(route: &Route, interest: Interest, settings: &Settings) -> Self {
        Self {
            origins: Origins::new(&route.carried, interest),
            read_position: route.from,
            batch: None,
            peer_marks_at_start: route.carried.clone(),
            is_restricted: !settings.readable.is_all(),
            wanted: None,
            skipped: None,
            max_skipped_bytes: settings.page_bytes,
        }
    }

    /// Returns how many bytes a group would add to the pages.
    pub(super) fn bytes_to_send(&mut self, group: &Group, ledger: &Ledger) -> u64 {
        let wanted = self.wanted_blocks(group, ledger);
        let leaves =
            |(place, block): &(usize, &Block)| wanted.of(*place) != Kept::Nothing && ledger.lacks(block);
        let blocks = group.blocks().iter().map(|framed| &framed.block).enumerate();
        let bytes = blocks.filter(leaves).map(|(_, block)| block.bytes().len() as u64).sum();
        self.wanted = Some(wanted);
        bytes
    }

    /// The parts of a group that the peer wants. Found once per group.
    fn wanted_blocks(&mut self, group: &Group, ledger: &Ledger) -> WantedBlocks {
        let known = self.wanted.take().filter(|wanted| wanted.is_of(group));
        known.unwrap_or_else(|| self.origins.wanted_blocks(group, |block| ledger.lacks(block)))
    }

    /// Adds the next group of the log, which ends at `cursor_after`.
    ///
    /// # Errors
    /// Fails without adding the group if the peer would see keys that it may not read.
    pub(super) fn add(
        &mut self,
        group: &Group,
        cursor_after: Cursor,
        terms: &SessionTerms,
        ledger: &mut Ledger,
        now: Instant,
    ) -> Result<(), ShipError> {
        if self.is_restricted {
            self.check_confinable(group, terms, ledger)?;
        }
        let wanted = self.wanted_blocks(group, ledger);
        // Several groups of an origin may lie in one group here: each is whole by itself, or two origins would wait for
        // each other.
        let same = |a: &FramedBlock, b: &FramedBlock| {
            a.block.origin() == b.block.origin() && a.frame.closed == b.frame.closed
        };
        // The local blocks come first in the group but may depend on the others, never the reverse, so send them last.
        let (own, partitions) = (terms.me.origin(), terms.me.partitions);
        let foreign = group.blocks().partition_point(|framed| framed.block.origin() == own);
        let (local, behind) = group.blocks().split_at(foreign);
        for (mut place, blocks) in [(foreign, behind), (0, local)] {
            for part in blocks.chunk_by(same) {
                let all = part.iter().map(|framed| &framed.block).zip(place..);
                place += part.len();
                let lacking = all.filter(|(block, _)| ledger.lacks(block));
                let blocks: Vec<(Block, Kept)> = lacking
                    .map(|(block, place)| self.sendable(block, wanted.of(place), partitions))
                    .collect();
                self.take(part[0].block.origin(), part[0].frame.closed, blocks, ledger);
            }
        }
        debug_assert!(cursor_after.lsn >= self.read_position.lsn, "groups are added in log order");
        self.read_position = cursor_after;
        self.pass(ledger);
        self.count_skipped(group, ledger, now);
        Ok(())
    }

    /// Covers skipped records after a page's worth. The pump reads only a limited number of bytes past the durable
    /// position, and that position cannot pass a record that is not covered.
    fn count_skipped(&mut self, group: &Group, ledger: &mut Ledger, now: Instant) {
        if !self.origins.has_uncovered() {
            return;
        }
        let skipped = self.skipped.get_or_insert(SkippedRun { bytes: 0, since: now });
        skipped.bytes += group.blocks().iter().map(|framed| framed.block.bytes().len() as u64).sum::<u64>();
        if skipped.bytes >= self.max_skipped_bytes {
            self.cover(ledger);
        }
    }

    /// Returns a block in a form that the peer can apply, and how much of it the peer wants.
    fn sendable(&self, block: &Block, kept: Kept, partitions: u16) -> (Block, Kept) {
        let (block, kept) = self.uncovered(block, kept, partitions);
        if self.is_restricted
            && let Ok(Some(confined)) = self.origins.confine(&block, partitions)
        {
            return (confined, Kept::Whole);
        }
        (block, kept)
    }

    /// Checks that the group can be sent without revealing keys that the peer may not read.
    fn check_confinable(
        &self,
        group: &Group,
        terms: &SessionTerms,
        ledger: &Ledger,
    ) -> Result<(), ShipError> {
        let mut lacking =
            group.blocks().iter().map(|framed| &framed.block).filter(|block| ledger.lacks(block));
        let Some(fault) = lacking.find_map(|block| self.origins.confine(block, terms.me.partitions).err())
        else {
            return Ok(());
        };
        let (peer, site, position) = (terms.peer.clone(), &terms.me.cluster, group.first_lsn());
        let detail = format!(
            "the records at position {position} of the log are not sent to {peer}, because they might reveal keys \
             outside its read_prefixes ({fault}). Run `tidewire peers reseed {site}` on {peer} to skip them. If they \
             are a dead letter on {site}, drop it first"
        );
        Err(ShipError::Withheld { peer, detail })
    }

    /// Returns the part of a block that the peer does not cover yet, and how much of it the peer wants.
    fn uncovered(&self, block: &Block, kept: Kept, partitions: u16) -> (Block, Kept) {
        let marks = self.peer_marks_at_start.get(&block.origin());
        let Some(part) = marks.and_then(|marks| uncovered_part(block, marks, partitions)) else {
            return (block.clone(), kept);
        };
        let kept = self.origins.keeps(&part);
        (part, kept)
    }

    /// Adds the blocks of one origin's group that the peer lacks, filtered by its interest.
    fn take(&mut self, origin: OriginTag, closed: Hlc, blocks: Vec<(Block, Kept)>, ledger: &mut Ledger) {
        if blocks.is_empty() {
            return;
        }
        // A sent record may depend on one that was left out, of any origin. So the left-out ones are covered first: the
        // peer must never wait for a later page.
        if self.origins.has_uncovered() && blocks.iter().any(|(_, kept)| *kept != Kept::Nothing) {
            self.cover(ledger);
        }
        for group in self.origins.take(origin, closed, blocks, self.read_position) {
            self.fill(origin, group);
        }
    }

    /// Adds a group to the open page batch.
    fn fill(&mut self, origin: OriginTag, group: PageGroup) {
        let before = self.origins.settled(self.read_position);
        if let Some(coverage) = self.origins.coverage(origin) {
            self.batch.get_or_insert_with(PageBatch::new).add(origin, group, before, coverage);
        }
    }

    fn pass(&mut self, ledger: &mut Ledger) {
        let settled = self.origins.settled(self.read_position);
        match &mut self.batch {
            Some(batch) => batch.pass(settled),
            None => ledger.pass(settled),
        }
    }

    /// Returns when to [`cover`](Self::cover) the records that were left out.
    pub(super) fn cover_at(&self) -> Option<Instant> {
        self.skipped.as_ref().map(|skipped| skipped.since + COVER_DELAY)
    }

    /// Covers the records that were left out so far, so that the next closed timestamp holds.
    pub(super) fn cover(&mut self, ledger: &mut Ledger) {
        self.skipped = None;
        // Cover one origin at a time, so that no page makes a position durable that the next page has yet to cover.
        while let Some((origin, group)) = self.origins.close() {
            self.fill(origin, group);
            self.pass(ledger);
        }
    }
}
