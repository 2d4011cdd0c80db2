//! Adds log groups to a session, deciding which records are sent and which are only marked as covered.

use tidewire_core::feed::Cursor;
use tidewire_core::id::{Hlc, OriginTag};
use tidewire_core::record::{Block, FramedBlock, Group, Kept};
use tidewire_core::transport::pages::PageGroup;
use tokio::time::Instant;

use super::Session;
use super::origins::WantedBlocks;
use super::page_batch::PageBatch;
use super::partial_blocks::uncovered_part;
use crate::error::ShipError;

/// The log that was read since the first record that is neither sent nor covered.
#[derive(Debug)]
pub(super) struct SkippedRun {
    bytes: u64,
    pub(super) since: Instant,
}

impl Session {
    /// Whether a group can be offered now; if not, the open page batch has to leave first, and is marked as due.
    pub(crate) fn has_room(&mut self, group: &Group) -> bool {
        let wanted = self.wanted_blocks(group);
        let leaves =
            |(place, block): &(usize, &Block)| wanted.of(*place) != Kept::Nothing && self.ledger.lacks(block);
        let blocks = group.blocks().iter().map(|framed| &framed.block).enumerate();
        let bytes: u64 = blocks.filter(leaves).map(|(_, block)| block.bytes().len() as u64).sum();
        self.wanted = Some(wanted);
        let Some(batch) = &mut self.batch else { return true };
        let fits = bytes == 0 || self.window.fits(batch.bytes(), bytes, self.line.page_bytes());
        batch.is_due |= !fits;
        fits
    }

    /// The parts of a group that the peer wants. Found once per group.
    fn wanted_blocks(&mut self, group: &Group) -> WantedBlocks {
        let known = self.wanted.take().filter(|wanted| wanted.is_of(group));
        known.unwrap_or_else(|| self.origins.wanted_blocks(group, |block| self.ledger.lacks(block)))
    }

    /// Adds a group for which there is room. `cursor_after` is the log position after it.
    ///
    /// # Errors
    /// Fails without adding the group if the peer does not know its origin, or would see keys that it may not read. The
    /// session must then end.
    pub(crate) fn offer(
        &mut self,
        group: &Group,
        cursor_after: Cursor,
        now: Instant,
    ) -> Result<(), ShipError> {
        if self.forwards && self.asked.is_none() {
            self.demand_known(group.blocks().iter().map(|framed| framed.block.origin()))?;
        }
        if self.is_restricted {
            self.check_confinable(group)?;
        }
        let wanted = self.wanted_blocks(group);
        // Several groups of an origin may lie in one group here: each is whole by itself, or two origins would wait for
        // each other.
        let same = |a: &FramedBlock, b: &FramedBlock| {
            a.block.origin() == b.block.origin() && a.frame.closed == b.frame.closed
        };
        // The local blocks come first in the group but may depend on the others, never the reverse, so send them last.
        let own = self.me.origin();
        let foreign = group.blocks().partition_point(|framed| framed.block.origin() == own);
        let (local, behind) = group.blocks().split_at(foreign);
        for (mut place, blocks) in [(foreign, behind), (0, local)] {
            for part in blocks.chunk_by(same) {
                let all = part.iter().map(|framed| &framed.block).zip(place..);
                place += part.len();
                let lacking = all.filter(|(block, _)| self.ledger.lacks(block));
                let blocks: Vec<(Block, Kept)> =
                    lacking.map(|(block, place)| self.sendable(block, wanted.of(place))).collect();
                self.take(part[0].block.origin(), part[0].frame.closed, blocks, now);
            }
        }
        self.at = cursor_after;
        self.pass();
        self.count_skipped(group, now);
        self.reach();
        Ok(())
    }

    /// Covers skipped records after a page's worth. The pump reads only a limited number of bytes past the durable
    /// position, and that position cannot pass a record that is not covered.
    fn count_skipped(&mut self, group: &Group, now: Instant) {
        if !self.origins.has_uncovered() {
            return;
        }
        let skipped = self.skipped.get_or_insert(SkippedRun { bytes: 0, since: now });
        skipped.bytes += group.blocks().iter().map(|framed| framed.block.bytes().len() as u64).sum::<u64>();
        if skipped.bytes >= self.settings.page_bytes {
            self.cover(now);
        }
    }

    /// Returns a block in a form that the peer can apply, and how much of it the peer wants.
    fn sendable(&self, block: &Block, kept: Kept) -> (Block, Kept) {
        let (block, kept) = self.uncovered(block, kept);
        if self.is_restricted
            && let Ok(Some(confined)) = self.origins.confine(&block, self.me.partitions)
        {
            return (confined, Kept::Whole);
        }
        (block, kept)
    }

    /// Checks that the group can be sent without revealing keys that the peer may not read.
    fn check_confinable(&self, group: &Group) -> Result<(), ShipError> {
        let mut lacking =
            group.blocks().iter().map(|framed| &framed.block).filter(|block| self.ledger.lacks(block));
        let Some(fault) = lacking.find_map(|block| self.origins.confine(block, self.me.partitions).err())
        else {
            return Ok(());
        };
        let (peer, site, position) = (self.peer.clone(), &self.me.cluster, group.first_lsn());
        let detail = format!(
            "the records at position {position} of the log are not sent to {peer}, because they might reveal keys \
             outside its read_prefixes ({fault}). Run `tidewire peers reseed {site}` on {peer} to skip them. If they \
             are a dead letter on {site}, drop it first"
        );
        Err(ShipError::Withheld { peer, detail })
    }

    /// Returns the part of a block that the peer does not cover yet, and how much of it the peer wants.
    fn uncovered(&self, block: &Block, kept: Kept) -> (Block, Kept) {
        let held = self.held_at_start.get(&block.origin());
        let Some(part) = held.and_then(|held| uncovered_part(block, held, self.me.partitions)) else {
            return (block.clone(), kept);
        };
        let kept = self.origins.keeps(&part);
        (part, kept)
    }

    /// Adds the blocks of one origin's group that the peer lacks, filtered by its interest.
    fn take(&mut self, origin: OriginTag, closed: Hlc, blocks: Vec<(Block, Kept)>, now: Instant) {
        if blocks.is_empty() {
            return;
        }
        // A sent record may depend on one that was left out, of any origin. So the left-out ones are covered first: the
        // peer must never wait for a later page.
        if self.origins.has_uncovered() && blocks.iter().any(|(_, kept)| *kept != Kept::Nothing) {
            self.cover(now);
        }
        for group in self.origins.take(origin, closed, blocks, self.at) {
            self.fill(origin, group, now);
        }
    }

    /// How many records were left out for the interest of the peer since this was last asked.
    pub(crate) fn count_left_out(&mut self) -> u64 {
        self.origins.count_left_out()
    }

    /// Adds a group to the open page batch.
    fn fill(&mut self, origin: OriginTag, group: PageGroup, now: Instant) {
        if self.batch.is_none() && self.ledger.is_empty() {
            self.moved_at = now;
        }
        let before = self.origins.settled(self.at);
        if let Some(coverage) = self.origins.coverage(origin) {
            self.batch.get_or_insert_with(PageBatch::new).add(origin, group, before, coverage);
        }
    }

    fn pass(&mut self) {
        let settled = self.origins.settled(self.at);
        match &mut self.batch {
            Some(batch) => batch.pass(settled),
            None => self.ledger.pass(settled),
        }
    }

    /// Covers the records that were left out so far, so that the next closed timestamp holds.
    pub(super) fn cover(&mut self, now: Instant) {
        self.skipped = None;
        // Cover one origin at a time, so that no page makes a position durable that the next page has yet to cover.
        while let Some((origin, group)) = self.origins.close() {
            self.fill(origin, group, now);
            self.pass();
        }
    }
}
