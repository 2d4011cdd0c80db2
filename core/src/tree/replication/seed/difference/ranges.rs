//! [`RangeCutter`]: divides rows into ranges and sums them, in the same way on every site. Does no I/O.
//!
//! Whether a range ends after a row depends only on that row's key and size. A changed, added or missing row therefore
//! changes only the sums next to it, and the two sites need not agree on any boundary in advance.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::tree::snapshot::{ENTRY_BYTES, EntryView};

/// The most sums that a receiver sends. Any later rows count as missing.
pub(super) const MAX_RANGES: usize = 1 << 19;
/// The largest average size of a range.
const MAX_RANGE_BYTES: u32 = 1 << 20;
/// A range ends at this multiple of the average size, because the sender keeps its rows in memory.
const LONGEST_FACTOR: u64 = 16;

/// Consecutive rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RowRange {
    pub(super) sum: u64,
    pub(super) rows: u32,
}

pub(super) struct RangeCutter {
    average_bytes: u64,
    open: RowRange,
    open_bytes: u64,
}

impl RangeCutter {
    pub(super) fn new(average_bytes: u32) -> Self {
        let average_bytes = average_bytes.clamp(1, MAX_RANGE_BYTES).into();
        Self { average_bytes, open: RowRange::default(), open_bytes: 0 }
    }

    /// Adds the next row, and returns its range if that ends here. The sum covers everything but the row's LSN.
    pub(super) fn add(&mut self, row: &EntryView<'_>) -> Option<RowRange> {
        let (key, value) = (xxh3_64(row.key), row.value.unwrap_or_default());
        let flags = u64::from(row.value.is_some()) | u64::from(row.deadline_ms.is_some()) << 1;
        let (version, deadline) = (row.version, row.deadline_ms.unwrap_or(0));
        let head = [self.open.sum, key, version.hlc.get(), version.origin.get(), deadline, flags];
        let sum = xxh3_64_with_seed(value, xxh3_64(head.map(u64::to_le_bytes).as_flattened()));
        let bytes = ENTRY_BYTES + (row.key.len() + value.len()) as u64;
        (self.open, self.open_bytes) = (RowRange { sum, rows: self.open.rows + 1 }, self.open_bytes + bytes);
        let is_last =
            key % self.average_bytes < bytes || self.open_bytes >= LONGEST_FACTOR * self.average_bytes;
        if is_last { self.finish() } else { None }
    }

    /// Ends the current range, and returns it unless it is empty.
    pub(super) fn finish(&mut self) -> Option<RowRange> {
        self.open_bytes = 0;
        Some(std::mem::take(&mut self.open)).filter(|range| range.rows > 0)
    }
}
