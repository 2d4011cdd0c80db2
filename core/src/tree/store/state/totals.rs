//! [`EntryTotals`]: counts and bytes over the entries of a state.

use super::changed_consumers::ChangedConsumers;
use crate::contract::stream_keys::{DESCRIPTION, OPEN_SAGAS, SOURCE_KEYS, is_stream_data, is_stream_key};
use crate::record::is_saga_key;
use crate::record::merged::is_merged_key;
use crate::tree::store::deadlines::Deadlines;
use crate::tree::store::entry::{ENTRY_OVERHEAD, Entry, NewEntry, is_reference};
use crate::tree::store::values::{MIN_MOVABLE_BYTES, REFERENCE_BYTES};

/// Counts of all entries. A value on disk has the size of its reference, except in `sizes`.
#[derive(Debug, Default)]
pub(super) struct EntryTotals {
    pub(super) changed_consumers: ChangedConsumers,
    /// The number of times that an entry for a source's description of a table was stored.
    pub(super) description_writes: u64,
    live: u64,
    bytes: u64,
    /// The size of the live entries, in bytes.
    live_bytes: u64,
    /// The size of the live entries of streams, in bytes.
    streams: u64,
    deadlines: Deadlines,
    /// The number of hidden entries of merged values, and of those among them that are live.
    merged: u64,
    live_merged: u64,
    /// The number of other live entries in the reserved range, and their deadlines.
    reserved: u64,
    reserved_deadlines: Deadlines,
    /// The entries of sagas, which are not among the `reserved` ones. `None` while there are none.
    sagas: Option<Box<SagaTotals>>,
    sizes: ValueSizes,
}

/// The memory that moving values to disk saves.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ValueSizes {
    /// For the values in memory. This is estimated from their lengths, because they may still be compressed.
    pub(super) movable: u64,
    /// For the values on disk.
    pub(super) spilled: u64,
    pub(super) spilled_of_streams: u64,
}

impl ValueSizes {
    #[inline]
    fn count(&mut self, entry: Entry<'_>, adjust: impl Fn(&mut u64, u64)) {
        let (saved, key) = (saved_by_moving(entry.value_length()), entry.key());
        if is_reference(entry.flags) {
            adjust(&mut self.spilled, saved);
            adjust(&mut self.spilled_of_streams, if is_stream_key(key) { saved } else { 0 });
        } else if !is_stream_key(key) || is_stream_data(key) {
            adjust(&mut self.movable, saved);
        }
    }
}

#[derive(Debug, Default)]
struct SagaTotals {
    entries: ExpiringCount,
    /// The entries that mark open sagas.
    markers: ExpiringCount,
}

/// A number of live entries, and their deadlines.
#[derive(Debug, Default)]
struct ExpiringCount {
    count: u64,
    deadlines: Deadlines,
}

impl ExpiringCount {
    fn add(&mut self, entry: Entry<'_>) {
        self.count += 1;
        if let Some(deadline) = entry.deadline_ms() {
            self.deadlines.add(deadline);
        }
    }

    fn remove(&mut self, entry: Entry<'_>) {
        self.count -= 1;
        if let Some(deadline) = entry.deadline_ms() {
            self.deadlines.remove(deadline);
        }
    }

    fn unexpired(&self, now: u64) -> u64 {
        self.count - self.deadlines.passed(now)
    }
}

/// Returns the memory that moving a value of this length to disk saves.
fn saved_by_moving(length: usize) -> u64 {
    if length < MIN_MOVABLE_BYTES { 0 } else { (length - REFERENCE_BYTES) as u64 }
}

/// Returns the length of a new value that has no deadline and is outside the reserved range, as most are. The totals of
/// such an entry follow from its lengths alone.
pub(super) fn simple_value_bytes(fresh: &NewEntry<'_>) -> Option<usize> {
    fresh.value.filter(|_| fresh.deadline_ms.is_none() && !is_stream_key(fresh.key)).map(<[u8]>::len)
}

impl EntryTotals {
    /// Like [`add`](Self::add), for an entry with a [simple value](simple_value_bytes).
    pub(super) fn add_simple(&mut self, key_bytes: usize, value_bytes: usize) {
        self.live += 1;
        self.bytes += key_bytes as u64;
        self.live_bytes += key_bytes as u64;
        self.resize_simple(0, value_bytes);
    }

    /// Counts the replacement of one [simple value](simple_value_bytes) with another.
    pub(super) fn resize_simple(&mut self, old_bytes: usize, new_bytes: usize) {
        self.bytes = self.bytes + new_bytes as u64 - old_bytes as u64;
        self.live_bytes = self.live_bytes + new_bytes as u64 - old_bytes as u64;
        self.sizes.movable = self.sizes.movable + saved_by_moving(new_bytes) - saved_by_moving(old_bytes);
    }

    pub(super) fn add(&mut self, entry: Entry<'_>) {
        self.sizes.count(entry, |total, bytes| *total += bytes);
        self.bytes += entry.resident_bytes() as u64;
        self.live += u64::from(entry.is_live());
        self.live_bytes += if_live(entry);
        if let Some(deadline) = entry.deadline_ms() {
            self.deadlines.add(deadline);
        }
        if !is_stream_key(entry.key()) {
            return;
        }
        if is_merged_key(entry.key()) {
            self.merged += 1;
            self.live_merged += u64::from(entry.is_live());
        } else if is_saga_key(entry.key()) {
            self.count_saga_entry(entry, ExpiringCount::add);
        } else {
            self.changed_consumers.note(entry.key());
            let kind = entry.key().strip_prefix(&SOURCE_KEYS).and_then(<[u8]>::first);
            self.description_writes += u64::from(kind == Some(&DESCRIPTION));
            self.streams += of_streams(entry);
            self.reserved += u64::from(entry.is_live());
            if let Some(deadline) = entry.deadline_ms() {
                self.reserved_deadlines.add(deadline);
            }
        }
    }

    pub(super) fn remove(&mut self, entry: Entry<'_>) {
        self.sizes.count(entry, |total, bytes| *total -= bytes);
        self.bytes -= entry.resident_bytes() as u64;
        self.live -= u64::from(entry.is_live());
        self.live_bytes -= if_live(entry);
        if let Some(deadline) = entry.deadline_ms() {
            self.deadlines.remove(deadline);
        }
        if !is_stream_key(entry.key()) {
            return;
        }
        if is_merged_key(entry.key()) {
            self.merged -= 1;
            self.live_merged -= u64::from(entry.is_live());
        } else if is_saga_key(entry.key()) {
            self.count_saga_entry(entry, ExpiringCount::remove);
        } else {
            self.changed_consumers.note(entry.key());
            self.streams -= of_streams(entry);
            self.reserved -= u64::from(entry.is_live());
            if let Some(deadline) = entry.deadline_ms() {
                self.reserved_deadlines.remove(deadline);
            }
        }
    }

    fn count_saga_entry(&mut self, entry: Entry<'_>, count: fn(&mut ExpiringCount, Entry<'_>)) {
        if !entry.is_live() {
            return;
        }
        let sagas = self.sagas.get_or_insert_default();
        count(&mut sagas.entries, entry);
        if entry.key().starts_with(&OPEN_SAGAS) {
            count(&mut sagas.markers, entry);
        }
        if sagas.entries.count == 0 {
            self.sagas = None;
        }
    }

    pub(super) fn sizes(&self) -> ValueSizes {
        self.sizes
    }

    pub(super) fn has_sagas(&self) -> bool {
        self.sagas.is_some()
    }

    /// Returns the number of entries of sagas that have not expired at `now`.
    pub(super) fn live_of_sagas(&self, now: u64) -> u64 {
        self.sagas.as_ref().map_or(0, |sagas| sagas.entries.unexpired(now))
    }

    pub(super) fn open_sagas(&self, now: u64) -> u64 {
        self.sagas.as_ref().map_or(0, |sagas| sagas.markers.unexpired(now))
    }

    /// Returns the number of hidden entries of merged values.
    pub(super) fn merged_entries(&self) -> u64 {
        self.merged
    }

    /// Returns the number of other entries that hold a value, expired or not.
    pub(super) fn live_plain(&self) -> u64 {
        self.live - self.live_merged
    }

    /// Returns how many of those are in the reserved range and have not expired at `now`.
    pub(super) fn live_reserved(&self, now: u64) -> u64 {
        self.reserved - self.reserved_deadlines.passed(now)
    }

    /// Entries that hold a value, expired or not.
    pub(super) fn live(&self) -> u64 {
        self.live
    }

    /// Bytes of keys, values and deadlines.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// An estimate of the memory that the live entries occupy.
    pub(super) fn live_bytes(&self) -> u64 {
        self.live_bytes + self.live * ENTRY_OVERHEAD
    }

    /// Bytes that streams keep.
    pub(super) fn stream_bytes(&self) -> u64 {
        self.streams
    }

    /// How many have expired when the clock says `now`.
    pub(super) fn expired(&self, now: u64) -> u64 {
        self.deadlines.passed(now)
    }

    /// Returns whether any entry expires later than `after` and no later than `until`.
    pub(super) fn expires_between(&self, after: u64, until: u64) -> bool {
        self.deadlines.any_between(after, until)
    }
}

/// Returns the size of an entry if it is live, and 0 otherwise.
fn if_live(entry: Entry<'_>) -> u64 {
    if entry.is_live() { entry.resident_bytes() as u64 } else { 0 }
}

/// Returns the size of an entry if it is a live stream entry, and 0 otherwise.
fn of_streams(entry: Entry<'_>) -> u64 {
    if is_stream_data(entry.key()) { if_live(entry) } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{Lsn, OriginTag, Version};
    use crate::random::Random;
    use crate::tree::store::State;

    #[test]
    fn the_totals_equal_a_recount_after_any_overwrite() {
        let figures = |totals: &EntryTotals| {
            (totals.live, totals.bytes, totals.live_bytes, totals.sizes.movable, totals.expired(u64::MAX))
        };
        let (random, mut state) = (Random::from_seed(1), State::new(OriginTag::new(1), 1));
        for step in 0..2_000 {
            let key = vec![b'k'; 1 + random.below(20) as usize];
            let value =
                random.chance(0.9).then(|| vec![0; random.below(2 * MIN_MOVABLE_BYTES as u64) as usize]);
            let deadline_ms = random.chance(0.2).then_some(step);
            state.overwrite(&NewEntry::new(
                &key,
                value.as_deref(),
                deadline_ms,
                Version::default(),
                Lsn::ZERO,
            ));
            let mut recounted = EntryTotals::default();
            state.entries.iter().for_each(|entry| recounted.add(entry));
            assert_eq!(figures(&state.totals), figures(&recounted), "step {step}");
        }
    }
}
