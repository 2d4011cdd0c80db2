//! [`KeyRanges`]: the ranges of keys that are compared as wholes, by hash. Two sites need no borders to agree on.

use xxhash_rust::xxh3::xxh3_64;

/// More ranges than these make the sums too large.
const MOST_BITS: u32 = 20;
/// A write on its way makes so many others be listed.
const KEYS_PER_RANGE: u64 = 32;

/// All keys, divided by the upper bits of their 64-bit xxh3.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyRanges {
    bits: u32,
}

impl KeyRanges {
    /// 2^`bits` ranges; None for more than 2^20.
    pub fn new(bits: u32) -> Option<Self> {
        (bits <= MOST_BITS).then_some(Self { bits })
    }

    /// As many as suit so many keys: a range for about 32 of them.
    pub fn for_keys(keys: u64) -> Self {
        let ranges = (keys / KEYS_PER_RANGE).max(1).next_power_of_two();
        Self { bits: ranges.trailing_zeros().min(MOST_BITS) }
    }

    /// How many bits of the hash count.
    pub fn bits(self) -> u32 {
        self.bits
    }

    /// How many ranges there are.
    pub fn count(self) -> usize {
        1 << self.bits
    }

    /// The range of a key.
    pub fn of(self, key: &[u8]) -> u32 {
        let upper = if self.bits == 0 { 0 } else { xxh3_64(key) >> (u64::BITS - self.bits) };
        u32::try_from(upper).expect("at most 20 bits")
    }
}

/// The sum over the live entries of a range, modulo 2^128, and their number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RangeSum {
    /// The sum of their digests.
    pub sum: u128,
    /// How many there are, modulo 2^32.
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
