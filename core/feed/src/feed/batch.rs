//! [`Batch`]: the unit in which the feed delivers records.

use std::sync::Arc;

use super::cursor::Cursor;
use super::rows::StateRow;
use super::snapshot_position::SnapshotPosition;
use crate::causal::OriginMarks;
use crate::causal::VersionVector;
use crate::id::{Hlc, Lsn};
use crate::record::Group;

/// The closed timestamp of this site's own writes at the end of the log, taken while no write was in flight.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolved {
    /// No further local write will have an HLC at or below this one. It is read before `tails`.
    pub closed: Hlc,
    /// The end of this site's own applied records in each partition.
    pub tails: OriginMarks,
}

/// A range of the log from [`start`](Self::start) to [`end`](Self::end), or a set of snapshot rows.
///
/// A batch holds groups of records in log order. It is cheap to clone, and its blocks stay encoded until
/// [`ChangeView::try_decode`](crate::contract::ChangeView::try_decode) turns them into changes.
///
/// The range normally consists of whole groups. The exceptions are a read that resumes inside a group, and a
/// [`slice`](Self::slice), which a pump makes to find a record that the destination rejects. Decoding skips records
/// outside the range, because the consumer already has them, gets them later, or must not get them.
///
/// A batch of snapshot rows carries changes that are not in the log. It sits at one position between two records and
/// does not move the cursor.
#[derive(Clone, Debug)]
pub struct Batch {
    groups: Arc<[Arc<Group>]>,
    rows: Arc<[StateRow]>,
    start: Cursor,
    end: Cursor,
    resolved: Option<Resolved>,
    snapshot: Option<SnapshotPosition>,
}

impl Batch {
    /// Creates a batch of `groups` for the range from `start` to `end`.
    #[doc(hidden)]
    pub fn new(groups: Vec<Arc<Group>>, start: Cursor, end: Cursor) -> Self {
        Self { groups: groups.into(), ..Self::progress(start, end) }
    }

    /// Creates a batch without records that reports the closed timestamp at `end`, the end of the log.
    #[doc(hidden)]
    pub fn idle(end: Cursor, resolved: Resolved) -> Self {
        Self { resolved: Some(resolved), ..Self::progress(end, end) }
    }

    /// Creates a batch without records, for a range in which a filter skipped every record.
    #[doc(hidden)]
    pub fn progress(start: Cursor, end: Cursor) -> Self {
        Self { groups: Arc::new([]), rows: Arc::new([]), start, end, resolved: None, snapshot: None }
    }

    /// Creates a batch of snapshot rows that belong immediately before the record at `at`.
    #[doc(hidden)]
    pub fn of_rows(rows: Vec<StateRow>, at: Cursor) -> Self {
        Self { rows: rows.into(), ..Self::progress(at, at) }
    }

    /// Sets the snapshot position that the consumer reaches with this batch.
    #[doc(hidden)]
    #[must_use]
    pub fn up_to(self, snapshot: SnapshotPosition) -> Self {
        Self { snapshot: Some(snapshot), ..self }
    }

    /// Returns the part of the batch from `from` to `to` (exclusive). Both are clamped to the batch's range.
    #[must_use]
    pub fn slice(&self, from: Lsn, to: Lsn) -> Self {
        let from = from.clamp(self.start.lsn, self.end.lsn);
        let to = to.clamp(from, self.end.lsn);
        let touched = self.groups.iter().filter(|group| group.next_lsn() > from && group.first_lsn() < to);
        Self {
            groups: touched.cloned().collect(),
            rows: self.rows.clone(),
            start: Cursor { lsn: from, ..self.start },
            end: Cursor { lsn: to, ..self.end },
            resolved: self.resolved.clone().filter(|_| to == self.end.lsn),
            snapshot: self.snapshot.clone(),
        }
    }

    /// Returns the groups that overlap the batch's range, in log order.
    pub fn groups(&self) -> &[Arc<Group>] {
        &self.groups
    }

    /// Returns the writes of other origins that the record at `lsn` depends on, if the batch has that record.
    #[doc(hidden)]
    pub fn dependencies_at(&self, lsn: Lsn) -> Option<VersionVector> {
        let groups = self.groups();
        let blocks = groups.get(groups.partition_point(|group| group.next_lsn() <= lsn))?.blocks();
        let framed = blocks.get(blocks.partition_point(|framed| framed.next_lsn() <= lsn))?;
        let is_other = |(origin, _): &(_, _)| *origin != framed.block.origin();
        (framed.frame.first_lsn <= lsn).then(|| framed.block.deps().iter().filter(is_other).collect())
    }

    /// Returns the snapshot rows. A batch of log records has none.
    pub fn rows(&self) -> &[StateRow] {
        &self.rows
    }

    /// Returns the snapshot position after this batch, if the batch is part of a snapshot.
    ///
    /// The last batch of a snapshot has `complete` set and may have no rows.
    pub fn snapshot(&self) -> Option<&SnapshotPosition> {
        self.snapshot.as_ref()
    }

    /// Returns whether the batch ends inside a group. The rest of the group comes in the next batch or not at all.
    pub fn ends_within_group(&self) -> bool {
        self.groups.last().is_some_and(|group| group.next_lsn() > self.end.lsn)
    }

    /// Returns the cursor at which the batch starts.
    pub fn start(&self) -> Cursor {
        self.start
    }

    /// Returns the cursor from which to resume after this batch.
    pub fn end(&self) -> Cursor {
        self.end
    }

    /// Returns the cursor from which to resume after the first `count` groups.
    pub fn cursor_after(&self, count: usize) -> Cursor {
        let lsn = match count.checked_sub(1).map(|last| self.groups.get(last)) {
            None => self.start.lsn,
            Some(None) => self.end.lsn,
            Some(Some(group)) => group.next_lsn(),
        };
        Cursor { incarnation: self.start.incarnation, lsn: lsn.min(self.end.lsn) }
    }

    /// Returns the closed timestamp at the end of the batch, if the batch reached the end of the log.
    pub fn resolved(&self) -> Option<&Resolved> {
        self.resolved.as_ref()
    }

    /// Returns the stored size of the groups, or the size of the snapshot rows, in bytes.
    pub fn bytes(&self) -> u64 {
        self.groups.iter().map(|group| group.stored_bytes()).sum::<u64>()
            + self.rows.iter().map(StateRow::bytes).sum::<u64>()
    }

    /// Returns the number of log records in the batch's range.
    pub fn records(&self) -> u64 {
        let blocks = self.groups.iter().flat_map(|group| group.blocks());
        blocks
            .map(|framed| {
                let first = framed.frame.first_lsn.max(self.start.lsn);
                framed.next_lsn().min(self.end.lsn).since(first)
            })
            .sum()
    }

    /// Returns the position of the record with the zero-based index `count`, or the batch's end if there is none.
    pub fn lsn_of(&self, count: u64) -> Lsn {
        let mut left = count;
        for framed in self.groups.iter().flat_map(|group| group.blocks()) {
            let first = framed.frame.first_lsn.max(self.start.lsn);
            let records = framed.next_lsn().min(self.end.lsn).since(first);
            if left < records {
                return first.advanced(left);
            }
            left -= records;
        }
        self.end.lsn
    }

    /// Returns the timestamp of the first record in milliseconds, or `None` if there are no records.
    pub fn first_millis(&self) -> Option<u64> {
        let block = self.groups.first()?.blocks().first()?;
        Some(block.block.first_hlc().millis())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::contract::ChangeView;
    use crate::record::Mutation;
    use crate::sink::MemFeed;

    #[test]
    fn a_slice_shows_its_own_records_and_no_others_down_to_one() {
        let log = MemFeed::sample();
        for group in 0..4 {
            let write = |n: u32| Mutation::set(format!("k{}", group * 3 + n), "v");
            log.push(&(0..3).map(write).collect::<Vec<_>>());
        }
        let batch = log.whole();
        assert_eq!(batch.records(), 12);
        for from in 0..12_u64 {
            for to in from..=12 {
                let part = batch.slice(Lsn::new(from), Lsn::new(to));
                let keys: Vec<u64> = log
                    .try_decode(&part, Lsn::ZERO)
                    .expect("readable values")
                    .iter()
                    .map(|change| change.lsn.get())
                    .collect();
                assert_eq!(keys, (from..to).collect::<Vec<_>>());
                assert_eq!(
                    (part.records(), part.start().lsn.get(), part.end().lsn.get()),
                    (to - from, from, to)
                );
                assert_eq!(part.lsn_of(1), Lsn::new((from + 1).min(to)));
                assert!(part.cursor_after(99).lsn <= part.end().lsn);
            }
        }
    }
}
