//! [`PageBatch`]: pages that are being filled and will be sent together. Does no I/O.
//!
//! Each page holds records of one origin, and pages follow log order. A record's dependencies have therefore
//! been sent earlier or are already at the peer, so the peer never waits for a later record of the same
//! stream.

use std::collections::BTreeMap;

use tidewire_core::feed::Cursor;
use tidewire_core::id::{Hlc, Incarnation, Offset, OriginTag, PageId, PartitionId};
use tidewire_core::record::Block;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::pages::{Page, PageGroup};

/// Whole groups of one origin.
#[derive(Debug)]
pub(crate) struct OpenPage {
    /// The origin of the groups.
    pub(crate) origin: OriginTag,
    groups: Vec<PageGroup>,
    ranges: SmallMap<PartitionId, (Offset, Offset)>,
    /// The log position after the last log group that this page completes.
    pub(crate) cursor_after: Cursor,
}

/// Pages that leave together.
#[derive(Debug)]
pub(crate) struct PageBatch {
    pages: Vec<OpenPage>,
    bytes: u64,
    /// Whether it leaves as soon as there is room, because nothing more fits or it has waited long enough.
    pub(crate) is_due: bool,
}

impl PageBatch {
    /// An empty batch, to be filled at once.
    pub(crate) fn new() -> Self {
        Self { pages: Vec::new(), bytes: 0, is_due: false }
    }

    /// Adds a group from log position `before`. Advances `coverage`, the end of the pages' coverage in each partition.
    pub(crate) fn add(
        &mut self,
        origin: OriginTag,
        group: PageGroup,
        before: Cursor,
        coverage: &mut BTreeMap<PartitionId, Offset>,
    ) {
        self.bytes += group.blocks.iter().map(|block| block.bytes().len() as u64).sum::<u64>();
        let continues = |page: &&mut OpenPage| page.origin == origin && !page.is_beyond(&group);
        let page = match self.pages.last_mut().filter(continues) {
            Some(page) => page,
            None => {
                self.pages.push(OpenPage::new(origin, before));
                self.pages.last_mut().expect("it was just pushed")
            }
        };
        page.add(group, coverage);
    }

    /// Records that everything before `cursor` is in a page or need not be sent.
    pub(crate) fn pass(&mut self, cursor: Cursor) {
        if let Some(last) = self.pages.last_mut() {
            last.cursor_after = cursor;
        }
    }

    /// Bytes of its blocks.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The HLC of its first record.
    pub(crate) fn first_hlc(&self) -> Hlc {
        self.pages.first().map_or(Hlc::ZERO, OpenPage::first_hlc)
    }

    /// Its pages, in the order in which they leave.
    pub(crate) fn into_pages(self) -> Vec<OpenPage> {
        self.pages
    }
}

impl OpenPage {
    fn new(origin: OriginTag, cursor_after: Cursor) -> Self {
        Self { origin, groups: Vec::new(), ranges: SmallMap::new(), cursor_after }
    }

    /// Returns whether a group starts before the end of this page's ranges, and so needs a new page. This happens when
    /// the first records of a block are already covered.
    fn is_beyond(&self, group: &PageGroup) -> bool {
        let mut runs = group.blocks.iter().flat_map(Block::runs);
        runs.any(|run| self.ranges.get(&run.partition).is_some_and(|(_, end)| run.first < *end))
    }

    fn add(&mut self, group: PageGroup, coverage: &mut BTreeMap<PartitionId, Offset>) {
        for run in group.blocks.iter().flat_map(Block::runs) {
            let covered_end = coverage.entry(run.partition).or_insert(Offset::ZERO);
            let range =
                self.ranges.entry(run.partition).or_insert(((*covered_end).min(run.first), *covered_end));
            *covered_end = (*covered_end).max(run.end());
            range.1 = *covered_end;
        }
        self.groups.push(group);
    }

    /// Leaves out the groups that are covered at the peer by now; says whether any is left.
    pub(crate) fn leave_out(&mut self, covered: impl Fn(&Block) -> bool) -> bool {
        self.groups.retain(|group| !group.blocks.iter().all(&covered));
        !self.groups.is_empty()
    }

    /// Bytes of its blocks.
    pub(crate) fn bytes(&self) -> u64 {
        let blocks = self.groups.iter().flat_map(|group| &group.blocks);
        blocks.map(|block| block.bytes().len() as u64).sum()
    }

    /// The HLC of its first record.
    pub(crate) fn first_hlc(&self) -> Hlc {
        self.groups.first().and_then(|group| group.blocks.first()).map_or(Hlc::ZERO, Block::first_hlc)
    }

    /// The page, with its number.
    pub(crate) fn into_page(self, id: PageId, incarnation: Incarnation) -> Page {
        let after = self.ranges.iter().map(|(partition, (after, _))| (*partition, *after)).collect();
        let through = self.ranges.iter().map(|(partition, (_, through))| (*partition, *through)).collect();
        Page { id, origin: self.origin, incarnation, after, groups: self.groups, through }
    }
}
