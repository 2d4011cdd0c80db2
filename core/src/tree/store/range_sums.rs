//! [`KeyRanges`]: divides keys into ranges by their hash, so that two sites need not agree on key boundaries.

use xxhash_rust::xxh3::xxh3_64;

use crate::record::Interest;

/// The maximum number of hash bits. More ranges would make the list of sums too large.
const MOST_BITS: u32 = 20;
/// The target number of keys per range. One write in transit causes this many keys to be listed.
const KEYS_PER_RANGE: u64 = 32;

/// A division of all keys into ranges by the upper bits of their 64-bit xxh3 hash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyRanges {
    bits: u32,
}

impl KeyRanges {
    /// Creates 2^`bits` ranges. Returns `None` if `bits` is greater than 20.
    pub fn new(bits: u32) -> Option<Self> {
        (bits <= MOST_BITS).then_some(Self { bits })
    }

    /// Creates enough ranges for a tree with this number of keys, at about 32 keys per range.
    pub fn for_keys(keys: u64) -> Self {
        let ranges = (keys / KEYS_PER_RANGE).max(1).next_power_of_two();
        Self { bits: ranges.trailing_zeros().min(MOST_BITS) }
    }

    /// Returns the number of hash bits that select a range.
    pub fn bits(self) -> u32 {
        self.bits
    }

    /// Returns the number of ranges.
    pub fn count(self) -> usize {
        1 << self.bits
    }

    /// Returns the index of the range that contains `key`.
    pub fn of(self, key: &[u8]) -> u32 {
        let upper = if self.bits == 0 { 0 } else { xxh3_64(key) >> (u64::BITS - self.bits) };
        u32::try_from(upper).expect("at most 20 bits")
    }
}

/// The checksum and number of the live entries in one range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RangeSum {
    /// The sum of the entries' digests, modulo 2^128.
    pub sum: u128,
    /// The number of entries, modulo 2^32.
    pub count: u32,
}

impl RangeSum {
    /// The digest of all ranges together.
    pub(in crate::tree) fn digest(sums: &[Self]) -> u128 {
        sums.iter().fold(0, |all, range| all.wrapping_add(range.sum))
    }

    pub(in crate::tree) fn add(&mut self, digest: u128) {
        self.sum = self.sum.wrapping_add(digest);
        self.count = self.count.wrapping_add(1);
    }

    pub(in crate::tree) fn subtract(&mut self, digest: u128) {
        self.sum = self.sum.wrapping_sub(digest);
        self.count = self.count.wrapping_sub(1);
    }
}

/// The parameters that both sites use for a comparison.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SumTerms {
    /// The division of the keys into ranges.
    pub ranges: KeyRanges,
    /// The time of the comparison, in milliseconds since the Unix epoch. Entries that have expired by then are ignored.
    pub at_ms: u64,
    /// The keys that the other site stores. All other keys are ignored.
    pub interest: Interest,
}
