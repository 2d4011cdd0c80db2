//! [`InterestFilter`]: selects the records of an origin that match a peer's interest. Does no I/O.
//!
//! A block is sent unchanged if all its records match, re-encoded if some do, and skipped if none do. A
//! separate block marks the skipped offsets as covered. It is sent before the next group and before the next
//! closed timestamp, so the peer has no gaps at the end of any group it receives.

use tidewire_core::feed::Cursor;
use tidewire_core::id::{Hlc, Incarnation, OriginTag};
use tidewire_core::record::{Block, Coverage, Interest, Kept};
use tidewire_core::transport::pages::PageGroup;

/// The records of one origin that were left out and are not covered yet.
#[derive(Debug)]
struct SkippedRecords {
    coverage: Coverage,
    closed: Hlc,
    /// The log before it was taken over.
    before: Cursor,
}

/// Selects the parts of one origin's blocks that are sent.
#[derive(Debug)]
pub(crate) struct InterestFilter {
    origin: OriginTag,
    incarnation: Incarnation,
    left_out: Option<SkippedRecords>,
    /// Records that were left out since this was last asked.
    records: u64,
}

impl InterestFilter {
    pub(crate) fn new(origin: OriginTag, incarnation: Incarnation) -> Self {
        Self { origin, incarnation, left_out: None, records: 0 }
    }

    /// Filters the blocks of a group that follows `before` in the log. Returns nothing if no record matches. Otherwise,
    /// returns a group that covers any previously skipped records, followed by the matching part of this group. The two
    /// are never merged, because a cover has no dependencies and other records may depend on it.
    pub(crate) fn take(
        &mut self,
        (closed, blocks): (Hlc, Vec<(Block, Kept)>),
        interest: &Interest,
        before: Cursor,
    ) -> Vec<PageGroup> {
        let (mut kept, mut passed) = (Vec::with_capacity(blocks.len()), Coverage::default());
        let cover = |passed: &mut Coverage, kept: &mut Vec<Block>| {
            let passed = std::mem::take(passed);
            kept.extend((!passed.is_empty()).then(|| passed.cover(self.origin, self.incarnation)));
        };
        let mut left_out = 0;
        for (block, keeps) in blocks {
            match keeps {
                Kept::Nothing => {
                    // The mark of a cover stands for no record.
                    left_out += u64::from(block.count()) * u64::from(!block.is_cover());
                    passed.add(&block);
                }
                Kept::Whole => {
                    cover(&mut passed, &mut kept);
                    kept.push(block);
                }
                Kept::Part => {
                    let part = std::mem::take(&mut passed).filter(&block, interest, self.incarnation);
                    left_out += u64::from(block.count() - part.count());
                    kept.push(part);
                }
            }
        }
        self.records += left_out;
        if kept.is_empty() {
            let coverage = Coverage::default();
            let left_out = self.left_out.get_or_insert(SkippedRecords { coverage, closed, before });
            left_out.coverage.join(&passed);
            left_out.closed = closed;
            return Vec::new();
        }
        cover(&mut passed, &mut kept);
        self.close().into_iter().chain([PageGroup { closed, blocks: kept }]).collect()
    }

    /// How many records were left out since this was last asked.
    pub(crate) fn count(&mut self) -> u64 {
        std::mem::take(&mut self.records)
    }

    /// Returns a group that covers the skipped records, if there are any.
    pub(crate) fn close(&mut self) -> Option<PageGroup> {
        let SkippedRecords { coverage, closed, .. } = self.left_out.take()?;
        Some(PageGroup { closed, blocks: vec![coverage.cover(self.origin, self.incarnation)] })
    }

    /// Returns the position before the first skipped record that is not covered yet.
    pub(crate) fn before(&self) -> Option<Cursor> {
        self.left_out.as_ref().map(|left_out| left_out.before)
    }
}

#[cfg(test)]
mod tests {
    use tidewire_core::causal::VersionVector;
    use tidewire_core::id::{Lsn, Offset, PartitionId};
    use tidewire_core::record::{BlockBuilder, Mutation};

    use super::*;

    const ORIGIN: OriginTag = OriginTag::new(3);
    const INCARNATION: Incarnation = Incarnation::new(1);

    fn at(lsn: u64) -> Cursor {
        Cursor { incarnation: INCARNATION, lsn: Lsn::new(lsn) }
    }

    /// A group of one block whose keys are named; of one partition, from an offset on, which is its clock as well.
    fn group(first: u64, keys: &[&'static str]) -> PageGroup {
        let mut builder = BlockBuilder::new(ORIGIN, 1, 1, 64);
        for (offset, key) in (first..).zip(keys) {
            builder.push(
                &Mutation::set(*key, "v"),
                PartitionId::ZERO,
                Offset::new(offset),
                Hlc::new(offset * 10),
                false,
            );
        }
        let deps: VersionVector = [(OriginTag::new(9), Hlc::new(first))].into_iter().collect();
        let end = first + keys.len() as u64;
        PageGroup { closed: Hlc::new(end * 10 - 5), blocks: vec![builder.seal(&deps, INCARNATION)] }
    }

    fn take(
        filter: &mut InterestFilter,
        group: PageGroup,
        interest: &Interest,
        before: Cursor,
    ) -> Vec<PageGroup> {
        let kept = group.blocks.into_iter().map(|block| {
            let keeps = interest.keeps(&block);
            (block, keeps)
        });
        filter.take((group.closed, kept.collect()), interest, before)
    }

    fn range(block: &Block) -> (u64, u64) {
        let run = block.run(PartitionId::ZERO).unwrap();
        (run.first.get(), run.end().get())
    }

    #[test]
    fn what_is_wanted_whole_leaves_as_it_is_and_what_is_left_out_is_covered_before_it() {
        let interest = Interest::new(["k"]).unwrap();
        let mut filter = InterestFilter::new(ORIGIN, INCARNATION);
        let whole = group(0, &["k1", "k2"]);
        assert_eq!(take(&mut filter, whole.clone(), &interest, at(0)), [whole]);
        assert!(
            take(&mut filter, group(2, &["x"]), &interest, at(2)).is_empty()
                && filter.before() == Some(at(2))
        );
        assert!(
            take(&mut filter, group(3, &["x", "y"]), &interest, at(3)).is_empty()
                && filter.before() == Some(at(2))
        );
        let mixed = group(5, &["x", "k3", "y"]);
        let out = take(&mut filter, mixed.clone(), &interest, at(5));
        assert!(filter.before().is_none());
        let [cover, part] = &out[..] else { panic!("{} groups", out.len()) };
        // Apart: a cover depends on nothing, and ends where the last group that it covers did.
        assert!(cover.blocks[0].is_cover() && cover.blocks[0].deps().is_empty());
        assert_eq!((range(&cover.blocks[0]), cover.closed), ((2, 5), Hlc::new(45)));
        assert_eq!((range(&part.blocks[0]), part.closed), ((5, 8), mixed.closed));
        assert_eq!(part.blocks[0].deps(), mixed.blocks[0].deps());
        let offsets: Vec<_> = part.blocks[0].records().flatten().map(|record| record.offset).collect();
        assert_eq!(offsets, [Some(Offset::new(6))]);
        assert!(filter.close().is_none());
        assert_eq!((filter.count(), filter.count()), (5, 0), "records that were left out");
        let empty = [(cover.blocks[0].clone(), Kept::Nothing)];
        assert!(filter.take((Hlc::new(90), empty.to_vec()), &interest, at(8)).is_empty());
        assert_eq!(filter.count(), 0, "a cover holds none");
        assert!(filter.close().is_some());
        take(&mut filter, group(8, &["z"]), &interest, at(8));
        assert_eq!(filter.close().map(|group| range(&group.blocks[0])), Some((8, 9)));
    }

    #[test]
    fn within_a_group_everything_is_covered_at_its_end() {
        let interest = Interest::new(["k"]).unwrap();
        let mut filter = InterestFilter::new(ORIGIN, INCARNATION);
        let blocks = [group(0, &["x"]), group(1, &["k"]), group(2, &["y"])];
        let all = PageGroup {
            closed: Hlc::new(99),
            blocks: blocks.into_iter().flat_map(|group| group.blocks).collect(),
        };
        let out = take(&mut filter, all, &interest, at(0));
        assert_eq!(out.len(), 1);
        assert_eq!(out[0].blocks.iter().map(range).collect::<Vec<_>>(), [(0, 1), (1, 2), (2, 3)]);
        assert_eq!(out[0].blocks.iter().map(Block::is_cover).collect::<Vec<_>>(), [true, false, true]);
    }
}
