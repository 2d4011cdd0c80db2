//! Seeds by difference: a receiver that has most of a tree downloads only the rows that it lacks.
//!
//! The receiver scans its own rows into a file, the *basis*, and sends a sum for each short range of them. The sender
//! cuts its rows into ranges by the same rule, and replaces each range whose sum it was sent by a reference. From those
//! and the basis, the receiver rebuilds every chunk of the whole seed, byte for byte. Staging, resuming and the import
//! therefore do not know the difference. See `docs/internals/format.md` for the layout.

mod basis;
mod encoder;
mod ranges;
mod records;
#[cfg(test)]
mod tests;

pub(super) use basis::Rebuilder;
pub(super) use encoder::DifferenceEncoder;

use std::sync::atomic::Ordering;

use super::Seeds;

/// The number of ranges that a large tree is cut into, at most. Their sums take 512 KiB.
const RANGES_PER_TREE: u64 = 1 << 16;
/// A range of a smaller tree has this fraction of a chunk's size, which is 4 KiB by default.
const RANGES_PER_CHUNK: usize = 64;
/// A smaller range would hardly be larger than its sum and its reference.
const MIN_RANGE_BYTES: usize = 128;

impl Seeds<'_> {
    /// Makes the next seed a whole one, unless the tree is reopened before it.
    pub fn require_whole_seed(self) {
        self.book.needs_whole.store(true, Ordering::Relaxed);
    }

    /// Returns the average size of the ranges that this tree would compare with a seed, or 0 if it needs a whole one.
    pub(in crate::tree) fn range_bytes(self) -> u32 {
        let bytes = self.tree.bytes_of_entries() + self.applied.read().spilled_bytes();
        let chunk_bytes = self.limits.snapshot_chunk_bytes;
        if bytes < chunk_bytes as u64 || self.book.needs_whole.load(Ordering::Relaxed) {
            return 0;
        }
        let least = (chunk_bytes / RANGES_PER_CHUNK).max(MIN_RANGE_BYTES) as u64;
        u32::try_from((bytes / RANGES_PER_TREE).max(least)).unwrap_or(u32::MAX)
    }
}
