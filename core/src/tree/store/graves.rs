//! [`Graves`]: counts of the entries that wait to be reaped.

use std::ops::AddAssign;

/// The numbers of tombstones, expired entries and deleted ranges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Graves {
    /// The number of deleted keys, and of removed contributions to merged values.
    pub tombstones: u64,
    /// The number of expired keys.
    pub expired: u64,
    /// The number of deleted ranges, counted as non-overlapping pieces.
    pub ranges: u64,
}

impl Graves {
    /// Returns the sum of the three counts.
    pub fn total(&self) -> u64 {
        self.tombstones + self.expired + self.ranges
    }
}

impl AddAssign for Graves {
    fn add_assign(&mut self, more: Self) {
        self.tombstones += more.tombstones;
        self.expired += more.expired;
        self.ranges += more.ranges;
    }
}
