//! [`PartialDigest`]: sums the entries of a [`State`] by ranges of keys, a few entries under one lock. All sums together are the
//! digest.
//!
//! When an entry changes that was already counted, its old part is subtracted and the new one added. So after the last
//! step the sums are those of all present entries, and no writer waited longer than for one step.

use xxhash_rust::xxh3::Xxh3;

use super::State;
use crate::tree::replication::verify::{Collected, RangeSum, SumTerms};
use crate::tree::store::entry::Entry;

/// Bytes of keys and values after which a step ends.
pub(crate) const STEP_BYTES: usize = 1024 * 1024;

/// How far the sums have come.
#[derive(Debug)]
pub(super) struct PartialDigest {
    /// Which entries count, and in which sum.
    terms: SumTerms,
    /// The entries below this slot are in the sums.
    next: usize,
    sums: Vec<RangeSum>,
}

impl PartialDigest {
    /// An entry is about to change, or to go.
    pub(super) fn leaves(&mut self, slot: u32, entry: Entry<'_>) {
        if (slot as usize) < self.next
            && let Some((sum, digest)) = self.part_of(entry)
        {
            sum.subtract(digest);
        }
    }

    /// An entry is as it is from now on.
    pub(super) fn comes(&mut self, slot: u32, entry: Entry<'_>) {
        if (slot as usize) < self.next
            && let Some((sum, digest)) = self.part_of(entry)
        {
            sum.add(digest);
        }
    }

    /// What an entry adds to a sum, and to which one; None if it does not count.
    fn part_of(&mut self, entry: Entry<'_>) -> Option<(&mut RangeSum, u128)> {
        let SumTerms { ranges, at_ms, interest } = &self.terms;
        let digest = digest_of(entry, *at_ms).filter(|_| interest.contains(entry.key()))?;
        Some((self.sums.get_mut(ranges.of(entry.key()) as usize)?, digest))
    }
}

/// The digest of an entry when the clock says `now`: none unless it is live.
fn digest_of(entry: Entry<'_>, now: u64) -> Option<u128> {
    let value = entry.value_at(now)?;
    let mut hasher = Xxh3::new();
    hasher.update(&(entry.key().len() as u64).to_le_bytes());
    hasher.update(entry.key());
    hasher.update(&entry.version.hlc.get().to_le_bytes());
    hasher.update(&entry.version.origin.get().to_le_bytes());
    // No deadline counts as zero: an entry with that deadline has expired.
    hasher.update(&entry.deadline_ms().unwrap_or_default().to_le_bytes());
    hasher.update(value);
    Some(hasher.digest128())
}

impl State {
    /// Begins a digest of the keys that are live when the clock says `now`, with values, versions and deadlines, whatever
    /// order they came in: the sum of one 128-bit xxh3 each. One at a time; one that was begun before is given up.
    pub(in crate::tree) fn begin_digest(&self, now: u64) {
        self.begin_sums(SumTerms { at_ms: now, ..SumTerms::default() });
    }

    /// The same, with a sum for each range.
    pub(in crate::tree) fn begin_sums(&self, terms: SumTerms) {
        let sums = vec![RangeSum::default(); terms.ranges.count()];
        *self.digesting.lock() = Some(PartialDigest { terms, next: 0, sums });
    }

    /// Goes on with the digest, by no more than `most` entries. The digest of this moment, if those were the last.
    pub(in crate::tree) fn digest_some(&self, most: usize) -> Option<u128> {
        self.sum_some(most).map(|sums| RangeSum::digest(&sums))
    }

    /// The same for the sums of all ranges.
    pub(in crate::tree) fn sum_some(&self, most: usize) -> Option<Vec<RangeSum>> {
        let mut digesting = self.digesting.lock();
        let now = digesting.as_mut()?;
        let (end, mut bytes) = (self.entries.len().min(now.next.saturating_add(most)), 0);
        while now.next < end && bytes < STEP_BYTES {
            let entry = self.entries.get(now.next);
            if let Some((sum, digest)) = now.part_of(entry) {
                sum.add(digest);
            }
            now.next += 1;
            bytes += entry.bytes();
        }
        let done = now.next >= self.entries.len();
        if done { digesting.take().map(|digesting| digesting.sums) } else { None }
    }

    /// Lists the entries of some ranges, by no more than `most` entries from a slot on. Answers the next slot; None at the end.
    /// An entry that moves meanwhile was forgotten before, so that it may be missed; hold a guard of
    /// [`begin_reading`](Self::begin_reading).
    pub(in crate::tree) fn collect_some(
        &self,
        from: usize,
        most: usize,
        list: &mut Collected,
    ) -> Option<usize> {
        let end = self.entries.len().min(from.saturating_add(most));
        for slot in from..end {
            let entry = self.entries.get(slot);
            if !entry.is_gone() {
                list.take(entry);
            }
        }
        (end < self.entries.len()).then_some(end)
    }

    /// The digest of this moment, all under one lock.
    #[cfg(test)]
    pub(in crate::tree) fn digest(&self, now: u64) -> u128 {
        let digests = self.entries.iter().filter_map(|entry| digest_of(entry, now));
        digests.fold(0, u128::wrapping_add)
    }
}
