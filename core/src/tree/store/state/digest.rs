//! [`PartialDigest`]: computes checksums of a [`State`] per key range, a few entries per lock. The digest is the total
//! of these sums.
//!
//! When an entry that was already counted changes, its old hash is subtracted and its new hash is added. After the last
//! step, the sums therefore match the current entries, and no writer has waited longer than one step.
//!
//! A value that is past its own deadline counts if it was *renewed*: a contribution in the key's own hidden entry extends
//! or removes that deadline. A change to the hidden entry therefore counts the value again too. A value whose deadline
//! was shortened counts until it is discarded, as an expired collection counts until it is removed.

use xxhash_rust::xxh3::Xxh3;

use super::State;
use crate::id::Version;
use crate::record::merged::{Deadline, HiddenKey, Part, contributions, is_merged_key};
use crate::tree::store::entry::Entry;
use crate::tree::store::key_table::KeyTag;
use crate::tree::store::{RangeSum, StoredValue, SumTerms};

/// Bytes of keys and values after which a step ends.
pub(crate) const STEP_BYTES: usize = 1024 * 1024;

/// How far the sums have come.
#[derive(Debug)]
pub(super) struct PartialDigest {
    /// Which entries count, and in which sum.
    terms: SumTerms,
    /// Whether a damaged value changes its sum. Its stored digest would hide the damage from a comparison.
    shows_damage: bool,
    /// The entries below this slot are in the sums.
    next: usize,
    sums: Vec<RangeSum>,
}

impl PartialDigest {
    /// Returns the sum that an entry belongs to and the entry's hash, or `None` if the entry is not counted.
    fn part_of(&mut self, state: &State, entry: Entry<'_>) -> Option<(&mut RangeSum, u128)> {
        let SumTerms { ranges, at_ms, interest } = &self.terms;
        let value = entry.value_at(*at_ms).or_else(|| state.renewed_value(entry, *at_ms))?;
        let mut digest = digest_of(entry).filter(|_| interest.contains(entry.key()))?;
        if let StoredValue::OnDisk(value) = value
            && self.shows_damage
            && value.is_damaged()
        {
            // The id keeps two sites that have lost the same value from agreeing.
            digest ^= !u128::from(value.file.info.id);
        }
        Some((self.sums.get_mut(ranges.of(entry.key()) as usize)?, digest))
    }
}

/// Returns the digest of a live entry, or `None` for a hidden entry without live contributions.
fn digest_of(entry: Entry<'_>) -> Option<u128> {
    if !is_merged_key(entry.key()) {
        return entry.plain_digest();
    }
    let mut hasher = Xxh3::new();
    hasher.update(&(entry.key().len() as u64).to_le_bytes());
    hasher.update(entry.key());
    digest_of_contributions(hasher, entry.resident()?)
}

/// Finishes the digest of a hidden entry. Sites reap at different times, so only live contributions count.
fn digest_of_contributions(mut hasher: Xxh3, value: &[u8]) -> Option<u128> {
    let mut has_live = false;
    for live in contributions(value).live() {
        has_live = true;
        hasher.update(&[live.kind.0]);
        for number in [live.site.get(), live.instance.unwrap_or_default().get(), live.hlc.get()] {
            hasher.update(&number.to_le_bytes());
        }
        for bytes in [live.value, live.removed_total()] {
            hasher.update(&(bytes.len() as u64).to_le_bytes());
            hasher.update(bytes);
        }
    }
    has_live.then(|| hasher.digest128())
}

impl State {
    /// Returns the latest deadline to which the plain value of `key` with this version was extended, if it was.
    pub(in crate::tree) fn extended_deadline(&self, key: &[u8], version: Version) -> Option<u64> {
        let own = self.is_merged(key).then(|| self.parts(key).own)?;
        let deadlines = contributions(own).live().filter_map(|live| Deadline::of(&live));
        deadlines.filter(|deadline| deadline.extends == Some(version)).map(|deadline| deadline.at_ms).max()
    }

    /// Returns the value of an entry if an extension keeps it alive at `now`.
    fn renewed_value<'e>(&self, entry: Entry<'e>, now: u64) -> Option<StoredValue<'e>> {
        let value = entry.value()?;
        (self.extended_deadline(entry.key(), entry.version)? > now).then_some(value)
    }

    /// Takes the entry of `key` out of the running digest before it changes, together with the value that it may renew.
    /// `slot` is `None` for a new entry. Returns the slot of that value.
    pub(super) fn uncount(&self, slot: Option<u32>, key: &[u8]) -> Option<u32> {
        let own = HiddenKey::parse(key).filter(|hidden| hidden.part == Part::Own);
        let renewable = own.and_then(|own| self.slot(KeyTag::of(&own.key), &own.key));
        self.adjust_sums([slot, renewable], RangeSum::subtract);
        renewable
    }

    /// Puts the entries back that [`uncount`](Self::uncount) took out, once the change is complete.
    pub(super) fn recount(&self, slot: u32, renewable: Option<u32>) {
        self.adjust_sums([Some(slot), renewable], RangeSum::add);
    }

    fn adjust_sums(&self, slots: [Option<u32>; 2], adjust: fn(&mut RangeSum, u128)) {
        let mut digesting = self.digesting.lock();
        let Some(partial) = digesting.as_mut() else { return };
        for slot in slots.into_iter().flatten() {
            if (slot as usize) < partial.next
                && let Some((sum, digest)) = partial.part_of(self, self.entry(slot))
            {
                adjust(sum, digest);
            }
        }
    }

    /// Starts a digest of the keys that are live at `now`, including their values, versions and deadlines. The digest
    /// is the sum of one 128-bit xxh3 per key, so it is independent of write order. Abandons any digest in progress.
    pub(in crate::tree) fn begin_digest(&self, now: u64) {
        self.begin_sums(SumTerms { at_ms: now, ..SumTerms::default() });
        self.digesting.lock().iter_mut().for_each(|partial| partial.shows_damage = false);
    }

    /// Starts a digest with a separate sum for each range.
    pub(in crate::tree) fn begin_sums(&self, terms: SumTerms) {
        let sums = vec![RangeSum::default(); terms.ranges.count()];
        *self.digesting.lock() = Some(PartialDigest { terms, shows_damage: true, next: 0, sums });
    }

    /// Adds up to `most` entries to the digest. Returns the digest of the current state once all entries are counted.
    pub(in crate::tree) fn digest_some(&self, most: usize) -> Option<u128> {
        self.sum_some(most).map(|sums| RangeSum::digest(&sums))
    }

    /// Like [`digest_some`](Self::digest_some), but returns the sum of each range.
    pub(in crate::tree) fn sum_some(&self, most: usize) -> Option<Vec<RangeSum>> {
        let mut digesting = self.digesting.lock();
        let now = digesting.as_mut()?;
        let (end, mut bytes) = (self.entries.len().min(now.next.saturating_add(most)), 0);
        while now.next < end && bytes < STEP_BYTES {
            let entry = self.entries.get(now.next);
            if let Some((sum, digest)) = now.part_of(self, entry) {
                sum.add(digest);
            }
            now.next += 1;
            bytes += entry.resident_bytes();
        }
        let done = now.next >= self.entries.len();
        if done { digesting.take().map(|digesting| digesting.sums) } else { None }
    }

    /// Passes up to `most` entries to `list`, starting at slot `from`. Returns the next slot, or `None` at the end. A
    /// key that is reaped and written again can change its slot and be missed, so hold a guard from
    /// [`begin_reading`](Self::begin_reading).
    pub(in crate::tree) fn collect_some(
        &self,
        from: usize,
        most: usize,
        mut list: impl FnMut(Entry<'_>),
    ) -> Option<usize> {
        let end = self.entries.len().min(from.saturating_add(most));
        for slot in from..end {
            let entry = self.entries.get(slot);
            if !entry.is_gone() {
                list(entry);
            }
        }
        (end < self.entries.len()).then_some(end)
    }

    /// The digest of this moment, all under one lock.
    #[cfg(test)]
    pub(in crate::tree) fn digest(&self, now: u64) -> u128 {
        let digests = self.entries.iter().filter_map(|entry| {
            let is_live = is_merged_key(entry.key()) || self.parts(entry.key()).plain_at(now).is_some();
            digest_of(entry).filter(|_| is_live || entry.value_at(now).is_some())
        });
        digests.fold(0, u128::wrapping_add)
    }
}
