//! [`Block`]: an immutable run of records of one origin, read in place.

use std::sync::Arc;

use bytes::Bytes;

use super::checksum::checksum;
use super::cross_tree::is_saga_key;
use super::error::FormatError;
use super::merged::is_merged_key;
use super::mutation::Kind;
use super::view::RecordView;
use crate::causal::VersionVector;
use crate::id::{Hlc, Incarnation, Offset, OriginTag, PartitionId};
use crate::limits::{MAX_KNOWN_CLUSTERS, MAX_PARTITIONS};

pub(super) const MAGIC: u32 = u32::from_le_bytes(*b"TWB1");
pub(super) const VERSION: u16 = 1;
/// The length of a block's fixed header in bytes.
pub const FIXED_BYTES: usize = 40;
pub(super) const RUN_BYTES: usize = 14;
const RUNS_AT: usize = FIXED_BYTES + 2;
pub(super) const DEP_BYTES: usize = 16;
/// The size of a partition's entry in a filtered block, which adds the end offset and the last HLC.
pub(super) const FILTERED_RUN_BYTES: usize = RUN_BYTES + 16;
pub(super) const FLAG_DEPS: u16 = 2;
pub(super) const FLAG_FILTERED: u16 = 4;
/// The size in bytes of the offset that precedes each record of a filtered block.
pub const FILTERED_RECORD_BYTES: usize = 8;

/// The records of one partition in a block.
///
/// Their offsets are consecutive, starting at `first`. A filtered block covers a range of offsets, and may contain only
/// some of its records, or none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionRun {
    /// The partition.
    pub partition: PartitionId,
    /// The number of records of this partition in the block.
    pub count: u32,
    /// The offset of the first record. In a filtered block, this is the start of the covered range.
    pub first: Offset,
    end: Offset,
    /// In a filtered block, the HLC of the last covered record of the partition, even if that record was filtered out.
    /// Zero if it is unknown or the block is not filtered.
    pub last: Hlc,
}

impl PartitionRun {
    /// Returns the offset after the last record that the block covers in this partition.
    pub fn end(&self) -> Offset {
        self.end
    }
}

/// An immutable run of encoded records from one origin, with a parsed header. Cheap to clone.
#[derive(Clone, Debug, Eq)]
pub struct Block {
    bytes: Bytes,
    origin: OriginTag,
    count: u32,
    first_hlc: Hlc,
    last_hlc: Hlc,
    deps_at: usize,
    records_at: usize,
    filtered: bool,
    is_known_plain: bool,
    partition_bytes: Option<Arc<[usize]>>,
}

/// Blocks with the same bytes are equal, whether or not they have been checked.
impl PartialEq for Block {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

fn u16_at(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_le_bytes(bytes.get(at..at + 2)?.try_into().ok()?))
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
}

fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(bytes.get(at..at + 8)?.try_into().ok()?))
}

const SHORT: FormatError = FormatError::Short("a block");

/// A summary of a block whose records are readable and match its header.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Checked {
    /// The payload size of the largest record in bytes, as counted by the limits.
    pub largest: usize,
    /// Whether the block contains a [`Kind::Mark`] record.
    pub marks: bool,
    /// Whether the block contains a record of a merged value.
    pub merged: bool,
    /// Whether the block contains a record of a batch across trees.
    pub cross_tree: bool,
    /// Whether the block contains a record of a saga's plan.
    pub sagas: bool,
}

impl Block {
    /// Parses the header of a block. Does not read the records or verify the checksum.
    ///
    /// # Errors
    /// Fails if `bytes` is not exactly one complete block of version 1.
    pub fn parse(bytes: Bytes) -> Result<Self, FormatError> {
        if u32_at(&bytes, 0).ok_or(SHORT)? != MAGIC {
            return Err(FormatError::Magic("block"));
        }
        let found = u16_at(&bytes, 4).ok_or(SHORT)?;
        if found != VERSION {
            return Err(FormatError::Version { what: "block", found, known: VERSION });
        }
        let flags = u16_at(&bytes, 6).ok_or(SHORT)?;
        if flags & !(FLAG_DEPS | FLAG_FILTERED) != 0 {
            return Err(FormatError::Field("a block has an unknown flag"));
        }
        if u32_at(&bytes, 16).ok_or(SHORT)? as usize != bytes.len() {
            return Err(FormatError::Field("a block's length field does not match its size"));
        }
        let count = u32_at(&bytes, 20).ok_or(SHORT)?;
        let filtered = flags & FLAG_FILTERED != 0;
        let deps_at = Self::check_runs(&bytes, count, filtered)?;
        let mut records_at = deps_at;
        if flags & FLAG_DEPS != 0 {
            let entries = usize::from(u16_at(&bytes, deps_at).ok_or(SHORT)?);
            if entries > MAX_KNOWN_CLUSTERS {
                return Err(FormatError::Field("a block depends on too many sites"));
            }
            records_at += 2 + entries * DEP_BYTES;
        }
        if records_at + 4 > bytes.len() {
            return Err(SHORT);
        }
        Ok(Self {
            origin: OriginTag::new(u64_at(&bytes, 8).ok_or(SHORT)?),
            count,
            first_hlc: Hlc::new(u64_at(&bytes, 24).ok_or(SHORT)?),
            last_hlc: Hlc::new(u64_at(&bytes, 32).ok_or(SHORT)?),
            deps_at,
            records_at,
            filtered,
            is_known_plain: false,
            partition_bytes: None,
            bytes,
        })
    }

    /// Validates the partition table and returns the offset of its end.
    fn check_runs(bytes: &[u8], count: u32, filtered: bool) -> Result<usize, FormatError> {
        let present = u16_at(bytes, FIXED_BYTES).ok_or(SHORT)?;
        if present > MAX_PARTITIONS {
            return Err(FormatError::Field("a block has too many partitions"));
        }
        let end = RUNS_AT + usize::from(present) * run_bytes(filtered);
        let mut last = None;
        let mut total = 0_u64;
        for run in (Runs { rest: bytes.get(RUNS_AT..end).ok_or(SHORT)?, filtered }) {
            let rises = last.is_none_or(|last| last < run.partition);
            let counted = run.first.get().checked_add(u64::from(run.count));
            let fits = counted.is_some_and(|counted| counted <= run.end.get() && run.first < run.end);
            if !rises || !fits || run.partition.get() >= MAX_PARTITIONS {
                return Err(FormatError::Field("a block's partition table is out of order"));
            }
            total += u64::from(run.count);
            last = Some(run.partition);
        }
        if total != u64::from(count) || count == 0 {
            return Err(FormatError::Field("a block's partition table does not match its record count"));
        }
        Ok(end)
    }

    /// Verifies the checksum, which is seeded with the incarnation of the origin's log.
    ///
    /// # Errors
    /// Returns `Checksum` if it does not match.
    pub fn verify(&self, incarnation: Incarnation) -> Result<(), FormatError> {
        let end = self.bytes.len() - 4;
        if checksum(incarnation.get(), &[&self.bytes[..end]]) == self.stored_crc() {
            return Ok(());
        }
        Err(FormatError::Checksum("a block"))
    }

    /// Validates every record of a block that comes from another site.
    ///
    /// This checks keys and ranges against the record kind, the order of HLCs, the record count of each partition, the
    /// partition of each key, and that all records of a batch list the same trees.
    ///
    /// # Errors
    /// Returns the first inconsistency found.
    pub fn check(&self, partitions: u16) -> Result<Checked, FormatError> {
        self.check_and_measure(partitions, &mut [0; MAX_PARTITIONS as usize])
    }

    /// Checks the block, and adds the size of each record to its partition in `sizes`.
    fn check_and_measure(
        &self,
        partitions: u16,
        sizes: &mut [usize; MAX_PARTITIONS as usize],
    ) -> Result<Checked, FormatError> {
        let mut checked = Checked::default();
        let mut counts = [0_u32; MAX_PARTITIONS as usize];
        let mut reached = [Offset::ZERO; MAX_PARTITIONS as usize];
        let mut last = self.first_hlc;
        let mut last_trees = None;
        let mut seen = 0_u32;
        for record in self.records() {
            let record = record?;
            record.check_in(self, partitions)?;
            checked.largest = checked.largest.max(record.payload_bytes());
            checked.marks |= record.kind == Kind::Mark;
            checked.merged |= is_merged_key(record.key);
            checked.cross_tree |= record.is_part();
            checked.sagas |= is_saga_key(record.key);
            if let Some(offset) = record.offset {
                let covers = |run: PartitionRun| {
                    let in_time =
                        run.last == Hlc::ZERO || record.hlc <= run.last || record.kind == Kind::Mark;
                    (run.first..run.end).contains(&offset) && in_time
                };
                let reached = &mut reached[record.partition.index()];
                if offset < *reached || !self.run(record.partition).is_some_and(covers) {
                    return Err(FormatError::Field("a record is outside the range that its block covers"));
                }
                *reached = offset.next();
            }
            if record.hlc < last || (seen == 0 && record.hlc != self.first_hlc) {
                return Err(FormatError::Field("a block's records are not in timestamp order"));
            }
            if seen > 0 && record.hlc == last && record.extended != last_trees {
                return Err(FormatError::Field("the records of a batch list different trees"));
            }
            (last, last_trees) = (record.hlc, record.extended);
            seen += 1;
            counts[record.partition.index()] += 1;
            sizes[record.partition.index()] += record.record_bytes();
        }
        let adds_up = self.runs().all(|run| counts[run.partition.index()] == run.count);
        if !adds_up || seen != self.count || last != self.last_hlc {
            return Err(FormatError::Field("a block's records do not match its header"));
        }
        Ok(checked)
    }

    /// Like [`check`](Self::check), and remembers what later steps would otherwise read the records for.
    ///
    /// # Errors
    /// Returns the first inconsistency found.
    #[doc(hidden)]
    pub fn check_and_remember(&mut self, partitions: u16) -> Result<Checked, FormatError> {
        let mut sizes = [0; MAX_PARTITIONS as usize];
        let checked = self.check_and_measure(partitions, &mut sizes)?;
        self.is_known_plain = !(checked.merged || checked.cross_tree || checked.sagas);
        // Reading a few records again is cheaper than the allocation.
        if !self.filtered && self.count > u32::from(partitions) {
            self.partition_bytes = sizes.get(..usize::from(partitions)).map(Arc::from);
        }
        Ok(checked)
    }

    /// Returns the size of the records in each partition, if a check has remembered it. It never does for a filtered block.
    pub(crate) fn partition_bytes(&self) -> Option<&[usize]> {
        self.partition_bytes.as_deref()
    }

    /// Returns `true` if a check has found no merged values, batches across trees or sagas in the block, so that a search
    /// for them can skip it.
    #[doc(hidden)]
    pub fn is_known_plain(&self) -> bool {
        self.is_known_plain
    }

    /// Returns the stored checksum.
    pub fn stored_crc(&self) -> u32 {
        u32_at(&self.bytes, self.bytes.len() - 4).expect("parse saw the end of the block")
    }

    /// Returns the encoded block, as it is stored on disk and sent over links.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Returns the site where the records were first committed.
    pub fn origin(&self) -> OriginTag {
        self.origin
    }

    /// Returns the number of records.
    pub fn count(&self) -> u32 {
        self.count
    }

    /// Returns the HLC of the first record.
    pub fn first_hlc(&self) -> Hlc {
        self.first_hlc
    }

    /// Returns the HLC of the last record.
    pub fn last_hlc(&self) -> Hlc {
        self.last_hlc
    }

    /// Returns the partitions of the block and their offsets, sorted by partition.
    pub fn runs(&self) -> Runs<'_> {
        let present = usize::from(u16_at(&self.bytes, FIXED_BYTES).expect("parse saw the partition table"));
        let end = RUNS_AT + present * run_bytes(self.filtered);
        Runs { rest: &self.bytes[RUNS_AT..end], filtered: self.filtered }
    }

    /// Returns the run of `partition`, if the block has one.
    pub fn run(&self, partition: PartitionId) -> Option<PartitionRun> {
        self.runs().find(|run| run.partition == partition)
    }

    /// Returns the block's dependencies: the writes of other origins that its writers may have seen.
    pub fn deps(&self) -> VersionVector {
        let entries = &self.bytes[self.deps_at..self.records_at];
        let (pairs, _) = entries.get(2..).unwrap_or_default().as_chunks::<DEP_BYTES>();
        pairs
            .iter()
            .map(|pair| {
                let word = |at| u64_at(pair, at).expect("chunks have the length of a pair");
                (OriginTag::new(word(0)), Hlc::new(word(8)))
            })
            .collect()
    }

    /// Returns the encoded dependencies, which are empty if there are none.
    pub(super) fn deps_bytes(&self) -> &[u8] {
        &self.bytes[self.deps_at..self.records_at]
    }

    /// Returns `true` if the block is filtered. A filtered block covers ranges of offsets, and each of its records
    /// carries its own offset.
    pub fn is_filtered(&self) -> bool {
        self.filtered
    }

    /// Returns `true` if the block is a *cover*, which covers offsets but contains only a mark.
    pub fn is_cover(&self) -> bool {
        let mut records = self.records();
        self.filtered && records.all(|record| record.is_ok_and(|record| record.kind == Kind::Mark))
    }

    /// Returns a range of the encoded records. The range is relative to the start of the first record.
    ///
    /// # Panics
    /// Panics if the range is out of bounds.
    pub fn record_bytes(&self, range: std::ops::Range<usize>) -> &[u8] {
        &self.bytes[self.records_at..self.bytes.len() - 4][range]
    }

    /// Returns the records in order. The iterator ends after the first error.
    pub fn records(&self) -> Records<'_> {
        Records { rest: &self.bytes[self.records_at..self.bytes.len() - 4], filtered: self.filtered }
    }
}

/// Iterates over the partitions of a block, read in place.
#[derive(Clone, Debug)]
pub struct Runs<'a> {
    rest: &'a [u8],
    filtered: bool,
}

const fn run_bytes(filtered: bool) -> usize {
    if filtered { FILTERED_RUN_BYTES } else { RUN_BYTES }
}

impl Iterator for Runs<'_> {
    type Item = PartitionRun;

    #[inline]
    fn next(&mut self) -> Option<PartitionRun> {
        let (run, rest) = self.rest.split_first_chunk::<RUN_BYTES>()?;
        let (count, first) = (u32_at(run, 2)?, u64_at(run, 6)?);
        let counted = first.saturating_add(u64::from(count));
        let (end, last) = if self.filtered { (u64_at(rest, 0)?, u64_at(rest, 8)?) } else { (counted, 0) };
        self.rest = if self.filtered { &rest[FILTERED_RUN_BYTES - RUN_BYTES..] } else { rest };
        Some(PartitionRun {
            partition: PartitionId::new(u16_at(run, 0)?),
            count,
            first: Offset::new(first),
            end: Offset::new(end),
            last: Hlc::new(last),
        })
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let left = self.rest.len() / run_bytes(self.filtered);
        (left, Some(left))
    }
}

impl ExactSizeIterator for Runs<'_> {}

/// Iterates over the records of a block.
#[derive(Clone, Debug)]
pub struct Records<'a> {
    rest: &'a [u8],
    filtered: bool,
}

impl<'a> Records<'a> {
    /// Records that are not in a filtered block.
    pub(super) fn of(rest: &'a [u8]) -> Self {
        Self { rest, filtered: false }
    }

    /// Returns the size of the remaining records in bytes.
    pub fn left(&self) -> usize {
        self.rest.len()
    }

    /// Returns the size in bytes of the prefix before each record: its offset in a filtered block, and otherwise zero.
    pub fn lead(&self) -> usize {
        if self.filtered { FILTERED_RECORD_BYTES } else { 0 }
    }

    #[inline]
    fn read(&self) -> Result<(RecordView<'a>, usize), FormatError> {
        if !self.filtered {
            return RecordView::parse(self.rest);
        }
        let offset = u64_at(self.rest, 0).ok_or(FormatError::Short("a record"))?;
        let (record, length) = RecordView::parse(&self.rest[FILTERED_RECORD_BYTES..])?;
        Ok((RecordView { offset: Some(Offset::new(offset)), ..record }, FILTERED_RECORD_BYTES + length))
    }
}

impl<'a> Iterator for Records<'a> {
    type Item = Result<RecordView<'a>, FormatError>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        match self.read() {
            Ok((record, length)) => {
                self.rest = &self.rest[length..];
                Some(Ok(record))
            }
            Err(error) => {
                self.rest = &[];
                Some(Err(error))
            }
        }
    }
}
