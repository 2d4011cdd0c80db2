//! [`Watermarks`], which track how many offsets are covered without a gap for each origin, incarnation and partition.

use std::collections::BTreeMap;

use crate::id::{Hlc, Incarnation, Offset, OriginTag, PartitionId};
use crate::small_map::SmallMap;

/// The covered offsets of one partition of an origin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Watermark {
    /// The first offset that this site does not cover. All lower offsets are covered.
    pub next: Offset,
    /// The HLC of the last record below `next`, or zero if there is none.
    pub hlc: Hlc,
}

/// The watermarks of all partitions of one origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OriginMarks {
    incarnation: Incarnation,
    partitions: Vec<Watermark>,
}

impl OriginMarks {
    /// Creates watermarks that cover no offsets of `incarnation`.
    pub fn new(incarnation: Incarnation, partitions: u16) -> Self {
        Self { incarnation, partitions: vec![Watermark::default(); usize::from(partitions)] }
    }

    /// Returns the incarnation of the origin's log that the offsets belong to.
    pub fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    /// Returns the watermark of `partition`, or an empty one if the partition does not exist.
    pub fn get(&self, partition: PartitionId) -> Watermark {
        self.partitions.get(partition.index()).copied().unwrap_or_default()
    }

    /// Returns the watermarks, sorted by partition.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (PartitionId, Watermark)> + '_ {
        self.partitions.iter().enumerate().map(|(index, mark)| {
            (PartitionId::new(u16::try_from(index).expect("partitions are counted in 16 bits")), *mark)
        })
    }

    /// Advances the watermark of `partition` and returns `true` if its offset moved.
    ///
    /// A watermark never moves back, and an unknown partition is ignored. An `hlc` of zero leaves the stored HLC
    /// unchanged.
    pub fn advance(&mut self, partition: PartitionId, next: Offset, hlc: Hlc) -> bool {
        let Some(mark) = self.partitions.get_mut(partition.index()) else { return false };
        let moved = next > mark.next;
        mark.next = mark.next.max(next);
        mark.hlc = mark.hlc.max(hlc);
        moved
    }

    /// Marks the HLC of a partition's watermark as unknown, which disables comparisons with it.
    pub fn forget_hlc(&mut self, partition: PartitionId) {
        if let Some(mark) = self.partitions.get_mut(partition.index()) {
            mark.hlc = Hlc::ZERO;
        }
    }

    /// Returns the number of covered offsets in all partitions.
    pub fn covered(&self) -> u64 {
        self.partitions.iter().map(|mark| mark.next.get()).sum()
    }
}

/// The watermarks of every origin that this site knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Watermarks(SmallMap<OriginTag, OriginMarks>);

impl Watermarks {
    /// Returns the watermarks of `origin`.
    pub fn origin(&self, origin: OriginTag) -> Option<&OriginMarks> {
        self.0.get(&origin)
    }

    /// Returns the watermarks of `origin`, inserting empty ones if the origin is new.
    ///
    /// A known origin keeps its incarnation, so the caller must compare incarnations first.
    pub fn origin_mut(
        &mut self,
        origin: OriginTag,
        incarnation: Incarnation,
        partitions: u16,
    ) -> &mut OriginMarks {
        self.0.entry(origin).or_insert_with(|| OriginMarks::new(incarnation, partitions))
    }

    /// Replaces the watermarks of `origin`. Intended for decoding.
    pub fn insert(&mut self, origin: OriginTag, marks: OriginMarks) {
        self.0.insert(origin, marks);
    }

    /// Lowers the watermarks of `origin` to the offsets in `to`, to limit the coverage reported to others. The HLC of a
    /// lowered watermark becomes unknown.
    pub fn lower(&mut self, origin: OriginTag, to: &BTreeMap<PartitionId, Offset>) {
        let Some(marks) = self.0.get_mut(&origin) else { return };
        for (partition, next) in to {
            match marks.partitions.get_mut(partition.index()) {
                Some(mark) if mark.next > *next => *mark = Watermark { next: *next, hlc: Hlc::ZERO },
                _ => {}
            }
        }
    }

    /// Returns the origins and their watermarks, sorted by tag.
    pub fn iter(&self) -> impl Iterator<Item = (OriginTag, &OriginMarks)> + '_ {
        self.0.iter().map(|(origin, marks)| (*origin, marks))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_never_move_back() {
        let mut marks = OriginMarks::new(Incarnation::new(1), 2);
        let p = PartitionId::new(1);
        assert!(marks.advance(p, Offset::new(5), Hlc::new(50)));
        assert!(!marks.advance(p, Offset::new(3), Hlc::new(30)));
        assert_eq!(marks.get(p), Watermark { next: Offset::new(5), hlc: Hlc::new(50) });
        assert!(marks.advance(p, Offset::new(7), Hlc::ZERO), "coverage without records keeps the HLC");
        assert_eq!(marks.get(p).hlc, Hlc::new(50));
        assert_eq!(marks.covered(), 7);
    }

    #[test]
    fn a_partition_that_does_not_exist_is_not_made() {
        let mut marks = OriginMarks::new(Incarnation::new(1), 2);
        assert!(!marks.advance(PartitionId::new(9), Offset::new(5), Hlc::new(50)));
        assert_eq!(marks.covered(), 0);
    }
}
