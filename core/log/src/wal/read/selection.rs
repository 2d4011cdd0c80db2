//! [`Selection`], which holds copies of the records that match a filter in one part of a log.
//!
//! Records that do not match use no memory, regardless of how much is read.

use std::sync::Arc;

use bytes::{Buf, Bytes};

use super::filter::Filter;
use crate::error::StorageError;
use crate::id::{Lsn, Offset, OriginTag, PartitionId};
use crate::limits::MAX_PARTITIONS;
use crate::record::{FramedBlock, Group, Kind, RecordView};

/// The location of a record in the bytes of a selection.
#[derive(Clone, Copy, Debug)]
struct RecordPlace {
    lsn: Lsn,
    origin: OriginTag,
    offset: Offset,
    at: usize,
    length: usize,
}

/// The records that matched a filter, in log order, and the position after everything that was scanned.
#[derive(Clone, Debug)]
pub struct Selection {
    bytes: Bytes,
    places: Vec<RecordPlace>,
    next: Lsn,
}

/// A record of a selection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Selected<'a> {
    /// The position of the record in the local log.
    pub lsn: Lsn,
    /// The site where the record was first committed.
    pub origin: OriginTag,
    /// The offset of the record in its partition at its origin.
    pub offset: Offset,
    /// The record. Use [`Selection::slice`] to keep its key or value beyond the lifetime of the selection.
    pub record: RecordView<'a>,
}

impl Selection {
    /// Selects the records in `range` that match `filter` from groups in memory.
    ///
    /// # Errors
    /// Returns `Corrupt` if a record cannot be read.
    pub fn of_groups(
        groups: &[Arc<Group>],
        range: (Lsn, Lsn),
        filter: &Filter,
    ) -> Result<Self, StorageError> {
        let mut selecting = Selecting::new(filter, range);
        groups.iter().flat_map(|group| group.blocks()).try_for_each(|framed| selecting.take(framed))?;
        let next = groups.last().map_or(range.0, |last| last.next_lsn());
        Ok(selecting.finish(next.min(range.1).max(range.0)))
    }

    /// Advances the resume position to `next`. The caller must know that no matching records lie in between.
    #[must_use]
    pub fn up_to(self, next: Lsn) -> Self {
        Self { next: self.next.max(next), ..self }
    }

    /// Nothing, read up to `next`.
    pub(crate) fn empty(next: Lsn) -> Self {
        Self { bytes: Bytes::new(), places: Vec::new(), next }
    }

    /// Keeps only the records at or above `offset`. The selection must hold one partition, in order.
    #[must_use]
    pub(crate) fn above(mut self, offset: Offset) -> Self {
        let below = self.places.partition_point(|place| place.offset < offset);
        let cut = self.places.get(below).map_or(self.bytes.len(), |first| first.at);
        self.places.drain(..below);
        self.places.iter_mut().for_each(|place| place.at -= cut);
        self.bytes.advance(cut);
        self
    }

    /// Appends the selection of the following part of the log.
    #[must_use]
    pub(crate) fn followed_by(self, behind: Self) -> Self {
        if behind.is_empty() {
            return self.up_to(behind.next);
        }
        let shift = self.bytes.len();
        let mut bytes = Vec::from(self.bytes);
        bytes.extend_from_slice(&behind.bytes);
        let mut places = self.places;
        places.extend(behind.places.into_iter().map(|place| RecordPlace { at: place.at + shift, ..place }));
        Self { bytes: Bytes::from(bytes), places, next: behind.next }
    }

    /// Returns the records in log order.
    pub fn iter(&self) -> impl Iterator<Item = Selected<'_>> {
        self.places.iter().map(|place| {
            let bytes = &self.bytes[place.at..place.at + place.length];
            let (record, _) = RecordView::parse(bytes).expect("it was read when it was copied");
            Selected { lsn: place.lsn, origin: place.origin, offset: place.offset, record }
        })
    }

    /// Returns the number of records.
    pub fn len(&self) -> usize {
        self.places.len()
    }

    /// Returns `true` if no record matched.
    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// Returns the position from which to resume reading.
    pub fn next(&self) -> Lsn {
        self.next
    }

    /// Returns the size of the records in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Converts a slice of one of the records into `Bytes` that share the selection's memory.
    pub fn slice(&self, part: &[u8]) -> Bytes {
        self.bytes.slice_ref(part)
    }
}

/// A selection in the making.
pub(crate) struct Selecting<'a> {
    filter: &'a Filter,
    /// Records outside of these positions are not wanted.
    from: Lsn,
    until: Lsn,
    /// Of a partition, records below an offset are not wanted.
    above: Offset,
    bytes: Vec<u8>,
    places: Vec<RecordPlace>,
}

impl<'a> Selecting<'a> {
    pub(crate) fn new(filter: &'a Filter, (from, until): (Lsn, Lsn)) -> Self {
        Self { filter, from, until, above: Offset::ZERO, bytes: Vec::new(), places: Vec::new() }
    }

    /// Leaves out records below an offset.
    pub(crate) fn above(mut self, offset: Offset) -> Self {
        self.above = offset;
        self
    }

    /// Bytes of records that were taken.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Selects the matching records of a block.
    ///
    /// # Errors
    /// Returns `Corrupt` if a record cannot be read.
    pub(crate) fn take(&mut self, framed: &FramedBlock) -> Result<(), StorageError> {
        let block = &framed.block;
        let outside = framed.next_lsn() <= self.from || framed.frame.first_lsn >= self.until;
        if outside || !block.runs().any(|run| self.filter.may_want(block.origin(), run.partition)) {
            return Ok(());
        }
        let mut counts = [0_u32; MAX_PARTITIONS as usize];
        let (mut skip, mut lsn) = (framed.frame.skip, framed.frame.first_lsn);
        let mut records = block.records();
        let all = records.left();
        let mut left = all;
        while let Some(record) = records.next() {
            // The checksum matched, so the origin wrote this unreadable record. It and the rest of the block are a dead
            // letter.
            let Ok(record) = record else { break };
            let length = left - records.left() - records.lead();
            let end = all - records.left();
            left = records.left();
            let Some(count) = counts.get_mut(record.partition.index()) else { continue };
            let before = *count;
            *count += 1;
            if skip > 0 {
                skip -= 1;
                continue;
            }
            // The mark of a cover is no record of its partition: it stands for what was left out.
            let covers = record.offset.is_some() && record.kind == Kind::Mark;
            if !covers && self.filter.wants(&record) && (self.from..self.until).contains(&lsn) {
                self.push(framed, &record, (lsn, before), block.record_bytes(end - length..end));
            }
            lsn = lsn.next();
        }
        Ok(())
    }

    fn push(
        &mut self,
        framed: &FramedBlock,
        record: &RecordView<'_>,
        (lsn, before): (Lsn, u32),
        bytes: &[u8],
    ) {
        let first = framed.block.run(record.partition).map_or(Offset::ZERO, |run| run.first);
        let offset = record.offset.unwrap_or_else(|| first.advanced(u64::from(before)));
        if offset < self.above {
            return;
        }
        let place = RecordPlace {
            lsn,
            origin: framed.block.origin(),
            offset,
            at: self.bytes.len(),
            length: bytes.len(),
        };
        self.places.push(place);
        self.bytes.extend_from_slice(bytes);
    }

    /// Finishes the selection, with `next` as the position to resume from.
    pub(crate) fn finish(self, next: Lsn) -> Selection {
        Selection { bytes: Bytes::from(self.bytes), places: self.places, next }
    }
}

/// The part of one partition of an origin that a log retains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PartitionExtent {
    /// The lowest offset that is guaranteed to be retained. Lower offsets may have been trimmed.
    pub first: Offset,
    /// The offset after the last record.
    pub next: Offset,
    /// The number of retained records.
    pub records: u64,
    /// The size of the retained records in bytes, including headers, keys and values.
    pub bytes: u64,
}

/// A partition of an origin.
pub type PartitionKey = (OriginTag, PartitionId);
