//! [`Checkup`]: the result of checking the files of a closed log.

use std::path::PathBuf;

use crate::id::{Hlc, Lsn, Offset, PartitionId};
use crate::wal::file::format::segment_header::SegmentNumber;

/// The offsets of one origin's partition in a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OriginRange {
    /// The name of the origin, or a description with its tag if the name is unknown.
    pub origin: String,
    /// The partition.
    pub partition: PartitionId,
    /// The first offset.
    pub first: Offset,
    /// The offset after the last.
    pub end: Offset,
}

/// A summary of one segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentReport {
    /// The path of the segment file.
    pub file: PathBuf,
    /// The position of the first record.
    pub first_lsn: Lsn,
    /// The position after the last readable record.
    pub next_lsn: Lsn,
    /// The number of readable groups.
    pub groups: u64,
    /// The number of records in the readable groups.
    pub records: u64,
    /// The size of the readable groups in bytes.
    pub bytes: u64,
    /// The size of the file in bytes.
    pub file_bytes: u64,
    /// Whether another segment follows this one.
    pub complete: bool,
    /// Whether the file is reused from a trimmed segment.
    pub recycled: bool,
    /// The highest HLC of a record.
    pub last_hlc: Hlc,
    /// The offset ranges in the segment, by origin and partition.
    pub ranges: Vec<OriginRange>,
}

/// The data that cutting a damaged log would discard. Only readable records are counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lost {
    /// The number of intact groups.
    pub groups: u64,
    /// The number of records in the intact groups.
    pub records: u64,
    /// The number of file bytes, whether intact or not.
    pub bytes: u64,
}

/// The first unreadable location in a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    pub(super) segment: SegmentNumber,
    /// The path of the damaged file.
    pub file: PathBuf,
    /// The byte offset of the damage in the file.
    pub at: u64,
    /// A description of the damage.
    pub what: String,
    /// The position up to which the log is readable.
    pub end: Lsn,
    /// The data after the damage.
    pub lost: Lost,
}

/// The result of checking a whole log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkup {
    /// The segments, up to the first damage.
    pub segments: Vec<SegmentReport>,
    /// The number of stray bytes after the last group. They come from an unacknowledged write that a crash interrupted,
    /// or from an earlier use of the file. The next start discards them.
    pub tail_bytes: u64,
    /// The first damage, if there is one.
    pub damage: Option<Damage>,
}

impl Checkup {
    /// Returns the number of readable records.
    pub fn records(&self) -> u64 {
        self.segments.iter().map(|segment| segment.records).sum()
    }

    /// Returns the number of readable groups.
    pub fn groups(&self) -> u64 {
        self.segments.iter().map(|segment| segment.groups).sum()
    }

    /// Returns the size of the readable groups in bytes.
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }
}
