//! Re-encodes a block of which the peer covers some records, but not the leading ones. Does no I/O.
//!
//! A receiver can skip only the leading records of a block. Its watermarks can cut a block elsewhere in two cases:
//!
//! - The block was written on an older copy of the origin's log, and the peer knows other writes at some of its
//!   offsets. The origin has written those records again at new offsets.
//! - The peer was seeded by a site that had one of the block's records as a dead letter.
//!
//! In each partition the covered records come first, so the remaining ones form an ordinary block.

use tidewire_core::causal::OriginMarks;
use tidewire_core::id::Offset;
use tidewire_core::record::{Block, BlockBuilder};

/// Returns a block with the records that `peer_marks` does not cover, or `None` if `block` can or must be sent as it is.
pub(super) fn uncovered_part(block: &Block, peer_marks: &OriginMarks, partitions: u16) -> Option<Block> {
    if block.is_filtered() || block.runs().all(|run| run.first >= peer_marks.get(run.partition).next) {
        return None;
    }
    let mut offsets: Vec<Option<Offset>> = vec![None; usize::from(partitions)];
    for run in block.runs() {
        *offsets.get_mut(run.partition.index())? = Some(run.first);
    }
    let deps = block.deps();
    let mut builder = BlockBuilder::new(block.origin(), partitions, deps.len(), block.bytes().len());
    let (mut is_cut_inside, mut last_hlc) = (false, block.first_hlc());
    for record in block.records() {
        let record = record.ok().filter(|record| record.hlc >= last_hlc)?;
        last_hlc = record.hlc;
        let next = offsets.get_mut(record.partition.index())?.as_mut()?;
        let offset = *next;
        *next = offset.next();
        if offset < peer_marks.get(record.partition).next {
            is_cut_inside |= !builder.is_empty();
            continue;
        }
        builder.push_record(&record, offset);
    }
    is_cut_inside.then(|| builder.seal(&deps, peer_marks.incarnation()))
}

#[cfg(test)]
mod tests {
    use tidewire_core::causal::VersionVector;
    use tidewire_core::id::{Hlc, Incarnation, OriginTag, PartitionId, TreeTag};
    use tidewire_core::record::{CrossTree, Mutation, RecordView};

    use super::*;

    #[test]
    fn a_block_is_encoded_again_only_if_the_peer_cannot_skip_what_it_covers() {
        let (incarnation, deps) =
            (Incarnation::new(1), VersionVector::from_iter([(OriginTag::new(9), Hlc::new(3))]));
        let mut builder = BlockBuilder::new(OriginTag::new(3), 2, 1, 64);
        let trees = CrossTree::new([1, 2].map(TreeTag::new)).expect("two trees");
        for (key, partition, offset) in [("a", 0, 0), ("b", 1, 0), ("c", 0, 1), ("d", 1, 1)] {
            let (partition, offset) = (PartitionId::new(partition), Offset::new(offset));
            let write = Mutation::set(key, "v");
            builder
                .push_record(&RecordView { partition, hlc: Hlc::new(7), ..trees.mark(write.view()) }, offset);
        }
        let block = builder.seal(&deps, incarnation);
        let part = |covered: [u64; 2]| {
            let mut held = OriginMarks::new(incarnation, 2);
            for (partition, next) in (0..).zip(covered) {
                held.advance(PartitionId::new(partition), Offset::new(next), Hlc::new(5));
            }
            uncovered_part(&block, &held, 2)
        };
        assert_eq!([[0, 0], [1, 0], [1, 1], [2, 2]].map(part), [None, None, None, None]);
        let rest = part([0, 1]).expect("only the second record is covered");
        let keys: Vec<_> = rest.records().flatten().map(|record| record.key).collect();
        assert_eq!(keys, [b"a", b"c", b"d"]);
        assert_eq!(rest.run(PartitionId::new(1)).map(|run| run.first), Some(Offset::new(1)));
        assert_eq!(rest.deps(), deps);
        assert!(
            rest.records().flatten().all(|record| record.in_batch && record.trees() == Some(trees.trees()))
        );
    }
}
