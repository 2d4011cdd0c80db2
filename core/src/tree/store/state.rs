//! [`State`]: the current entries of a tree. It changes only by applying groups in log order.
//!
//! One lock protects the whole state, so a group becomes visible atomically, across all partitions. A reader never sees
//! part of a batch, or a later write of an origin without the earlier ones.

mod bookkeeping;
mod cache_lines;
mod changed_consumers;
mod current;
pub(super) mod dead_ranges;
pub(super) mod dead_walk;
pub(super) mod digest;
mod discards;
mod expired;
mod group_apply;
pub(super) mod held;
pub(super) mod image;
mod joined_rows;
mod merging;
pub(super) mod prefetch;
mod range_effect;
mod range_scan;
mod reaping;
mod reclaimable;
mod removed_contributions;
mod repeated_copies;
mod sampling;
mod spilling;
mod totals;
mod visible;

#[cfg(test)]
use std::cell::Cell;
use std::ops::Range;

use bytes::Bytes;
use parking_lot::Mutex;

use self::digest::PartialDigest;
pub(crate) use self::group_apply::GroupOutcome;
use self::held::HeldRow;
use self::reaping::ReapedSlots;
pub(in crate::tree) use self::removed_contributions::ContributionScan;
pub(in crate::tree) use self::sampling::SampledKey;
use self::totals::{EntryTotals, simple_value_bytes};
use super::early_arrivals::EarlyArrivals;
use super::entries::Entries;
use super::entry::{Entry, NewEntry};
use super::key_index::KeyIndex;
use super::key_table::{KeyTable, KeyTag};
use super::merged_index::MergedIndex;
use super::packed_rows::{PackedRow, PackedRows};
use super::range_tombstones::RangeTombstones;
use super::superseded::Superseded;
use crate::causal::VersionVector;
use crate::contract::Progress;
use crate::contract::stream_keys::{BEHIND_STREAMS, is_stream_data, is_stream_key};
use crate::dead_letters::Parked;
use crate::id::{Lsn, OriginTag, Version};
use crate::record::Interest;
use crate::small_map::SmallMap;

#[cfg(test)]
thread_local! {
    /// The number of entries, including tombstones, that scans on this thread have visited.
    pub(crate) static SCANNED: Cell<u64> = const { Cell::new(0) };
}

/// The number of keys and records that were ignored because they are outside the interest.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct UnheldCounts {
    /// Keys of the snapshot that it was loaded from.
    pub(crate) keys: u64,
    /// Records of the log.
    pub(crate) records: u64,
}

/// Keys, values, and how far every origin is applied.
#[derive(Debug)]
pub(crate) struct State {
    origin: OriginTag,
    partitions: u16,
    table: KeyTable,
    entries: Entries,
    index: Mutex<KeyIndex>,
    totals: EntryTotals,
    /// `None` until the state holds a hidden entry of a merged value.
    merged: Option<Box<MergedIndex>>,
    join_buffer: Vec<u8>,
    /// The writes that each origin is known to have seen. Filled only once there are merged values, and not stored.
    dependencies: SmallMap<OriginTag, VersionVector>,
    ranges: RangeTombstones,
    superseded: Superseded,
    early_arrivals: EarlyArrivals,
    /// The slots of reaped entries that are not free yet.
    leavings: ReapedSlots,
    /// The digest that is being computed, if any.
    digesting: Mutex<Option<PartialDigest>>,
    /// The keys that this site holds. Log records for other keys have no effect.
    interest: Interest,
    /// Records without effect for that reason, since the tree was opened.
    unheld: UnheldCounts,
    /// Records that are left out when blocks are applied, and that no frontier may claim.
    parked: Parked,
    /// Whether the state has ever held a key of a stream or a consumer.
    has_streams: bool,
    /// The end of the applied log.
    next_lsn: Lsn,
    progress: Progress,
}

/// Returns the lookup by which the index sorts. A closure inside a generic method would have a different type for each
/// caller, and the sort would be compiled for each of them.
fn key_of_slot<'e>(entries: &'e Entries) -> impl Fn(u32) -> &'e [u8] + Copy {
    |slot| entries.key(slot as usize)
}

impl State {
    pub(crate) fn new(origin: OriginTag, partitions: u16) -> Self {
        Self {
            origin,
            partitions,
            table: KeyTable::default(),
            entries: Entries::default(),
            index: Mutex::default(),
            totals: EntryTotals::default(),
            merged: None,
            join_buffer: Vec::new(),
            dependencies: SmallMap::new(),
            ranges: RangeTombstones::default(),
            superseded: Superseded::default(),
            early_arrivals: EarlyArrivals::default(),
            leavings: ReapedSlots::default(),
            digesting: Mutex::default(),
            interest: Interest::all(),
            unheld: UnheldCounts::default(),
            parked: Parked::default(),
            has_streams: false,
            next_lsn: Lsn::ZERO,
            progress: Progress::default(),
        }
    }

    fn slots_within(&mut self, from: &[u8], to: &[u8]) -> Vec<u32> {
        let (index, key) = (self.index.get_mut(), key_of_slot(&self.entries));
        let mut slots = Vec::new();
        index.settle(key);
        index.walk(
            key,
            |key| key < from,
            |slot| {
                let inside = key(slot) < to;
                slots.extend(inside.then_some(slot));
                inside
            },
        );
        slots
    }

    fn replace(&mut self, slot: u32, fresh: &NewEntry<'_>) {
        let before = self.facts_before_change(slot);
        let uncounted = self.digesting.get_mut().is_some().then(|| self.uncount(Some(slot), fresh.key));
        if let Some((new, old)) =
            simple_value_bytes(fresh).zip(self.entries.simple_value_bytes(slot as usize))
        {
            self.totals.resize_simple(old, new);
            self.entries.set(slot as usize, fresh);
        } else {
            self.totals.remove(self.entries.get(slot as usize));
            self.entries.set(slot as usize, fresh);
            self.totals.add(self.entries.get(slot as usize));
        }
        self.follow_change(slot, before);
        if let Some(renewable) = uncounted {
            self.recount(slot, renewable);
        }
    }

    fn insert(&mut self, tag: KeyTag, fresh: &NewEntry<'_>) {
        self.has_streams |= is_stream_data(fresh.key);
        let uncounted = self.digesting.get_mut().is_some().then(|| self.uncount(None, fresh.key));
        let slot = self.put_somewhere(fresh);
        match simple_value_bytes(fresh) {
            Some(value_bytes) => self.totals.add_simple(fresh.key.len(), value_bytes),
            None => self.totals.add(self.entries.get(slot as usize)),
        }
        self.table.insert(tag, slot);
        self.index.get_mut().push(slot);
        self.follow_insert(slot, fresh.key);
        if let Some(renewable) = uncounted {
            self.recount(slot, renewable);
        }
    }

    /// Stores an entry, replacing any existing entry for its key.
    pub(crate) fn overwrite(&mut self, fresh: &NewEntry<'_>) {
        let tag = KeyTag::of(fresh.key);
        match self.slot(tag, fresh.key) {
            Some(slot) => self.replace(slot, fresh),
            None => self.insert(tag, fresh),
        }
    }

    /// Stores an entry, unless the existing entry has the same or a higher version.
    #[cfg(test)]
    pub(crate) fn place(&mut self, fresh: &NewEntry<'_>) {
        let tag = KeyTag::of(fresh.key);
        match self.slot(tag, fresh.key) {
            Some(slot) if self.entries.version(slot as usize) < fresh.version => self.replace(slot, fresh),
            Some(_) => {}
            None => self.insert(tag, fresh),
        }
    }

    /// Adds snapshot rows in key order. Returns false and adds nothing unless they sort after all earlier rows. Must be
    /// called before any group is applied. Lookups do not find the rows until [`index_sorted`](Self::index_sorted) is
    /// called.
    pub(crate) fn append_sorted(&mut self, rows: PackedRows, places: &[PackedRow]) -> bool {
        let first = places.first().map(|row| &rows.keys()[row.key_at as usize..][..row.key_bytes.into()]);
        if self.entries.last().map(|last| last.key()).zip(first).is_some_and(|(last, first)| last >= first) {
            return false;
        }
        let from = self.entries.len();
        self.entries.append(rows, places);
        for slot in from..self.entries.len() {
            let entry = self.entries.get(slot);
            self.totals.add(entry);
            self.has_streams |= is_stream_data(entry.key());
        }
        true
    }

    /// Moves about `most` bytes of snapshot rows into cells, starting at slot `from`. Returns the slot at which to
    /// resume.
    pub(crate) fn unpack_some(&mut self, from: usize, most: usize) -> Option<usize> {
        self.entries.unpack_some(from, most)
    }

    /// Returns the number of entries that are still in snapshot chunks.
    #[cfg(test)]
    pub(crate) fn packed(&self) -> usize {
        self.entries.packed()
    }

    /// Indexes the rows that were added by [`append_sorted`](Self::append_sorted).
    pub(crate) fn index_sorted(&mut self, table: KeyTable) {
        self.table = table;
        let slots = u32::try_from(self.entries.len()).expect("fewer than 2^32 keys fit the memory of a tree");
        *self.index.get_mut() = KeyIndex::sorted(slots);
        self.index_merged_rows();
    }

    /// How many entries there are, tombstones included.
    pub(crate) fn len(&self) -> usize {
        self.entries.len() - self.leavings.len()
    }

    pub(crate) fn slot(&self, tag: KeyTag, key: &[u8]) -> Option<u32> {
        self.table.find(tag, |slot| self.entries.key(slot as usize) == key)
    }

    pub(crate) fn find(&self, key: &[u8]) -> Option<Entry<'_>> {
        self.slot(KeyTag::of(key), key).map(|slot| self.entries.get(slot as usize))
    }

    /// Returns the version and position of the last write or delete of a key, which may be a range delete.
    pub(crate) fn latest_write(&self, key: &[u8]) -> Option<(Version, Lsn)> {
        let range = self.ranges.covering(key).map(|cut| (cut.version, cut.lsn));
        let entry = self.find(key).map(|entry| (entry.version, entry.lsn));
        range.into_iter().chain(entry).max_by_key(|(version, _)| *version)
    }

    /// Returns the keys that the origin of `last` has written or deleted after it. A range counts as its first key.
    pub(crate) fn keys_written_after(&self, last: Version) -> impl Iterator<Item = &[u8]> {
        let is_later = move |version: Version| version.origin == last.origin && version.hlc > last.hlc;
        let slots = (0..self.entries.len()).filter(move |slot| is_later(self.entries.version(*slot)));
        let entries = slots.map(|slot| self.entries.get(slot)).filter(|entry| !entry.is_gone());
        let ranges = self.ranges.iter().filter(move |(_, _, cut)| is_later(cut.version));
        entries.map(|entry| entry.key()).chain(ranges.map(|(from, ..)| from))
    }

    /// Sorts a few of the new keys, which the next walk would otherwise sort first. Returns whether there may be more.
    pub(crate) fn settle_some(&self) -> bool {
        self.index.lock().step(key_of_slot(&self.entries))
    }

    /// Advances a merge of the key index by one step. Returns false if none is due.
    pub(crate) fn merge_index_some(&self) -> bool {
        self.index.lock().merge_some(&key_of_slot(&self.entries))
    }

    /// Returns the signal that the key index has work for its background task.
    pub(crate) fn index_work_due(&self) -> std::sync::Arc<tokio::sync::Notify> {
        self.index.lock().work_due.clone()
    }

    /// Whether the next walk would have many new keys to sort first.
    pub(crate) fn is_unsettled(&self) -> bool {
        self.index.lock().is_unsettled()
    }

    /// Visits entries in key order, tombstones included, from the first key for which `before` is false, until `visit`
    /// says stop.
    pub(crate) fn walk<'s>(
        &'s self,
        before: impl Fn(&[u8]) -> bool,
        mut visit: impl FnMut(Entry<'s>) -> bool,
    ) {
        let (mut index, key) = (self.index.lock(), key_of_slot(&self.entries));
        index.settle(key);
        index.walk(key, before, |slot| {
            let entry = self.entries.get(slot as usize);
            entry.is_gone() || visit(entry)
        });
    }

    /// Like [`walk`](Self::walk), but jumps over the internal keys of streams and consumers.
    fn walk_outside_streams<'s>(
        &'s self,
        before: impl Fn(&[u8]) -> bool,
        mut visit: impl FnMut(Entry<'s>) -> bool,
    ) {
        let mut has_met_streams = false;
        self.walk(&before, |entry| {
            has_met_streams = is_stream_key(entry.key());
            !has_met_streams && visit(entry)
        });
        if has_met_streams {
            self.walk(|key| before(key) || key < &BEHIND_STREAMS[..], visit);
        }
    }

    /// Returns up to `limit` keys in `range`, after the key `after`, that were deleted by the record at `by`.
    pub(crate) fn removed(
        &self,
        range: Range<&[u8]>,
        by: Lsn,
        after: Option<&[u8]>,
        limit: usize,
    ) -> Vec<Bytes> {
        let mut keys = Vec::new();
        let before = |key: &[u8]| key < range.start || after.is_some_and(|after| key <= after);
        self.walk(before, |entry| {
            if entry.key() >= range.end || keys.len() >= limit {
                return false;
            }
            if entry.lsn == by && !entry.is_live() {
                keys.push(Bytes::copy_from_slice(entry.key()));
            }
            true
        });
        keys
    }

    /// How many keys of a range hold a value, expired or not; counts no further than `limit`.
    pub(crate) fn count_within(&self, range: Range<&[u8]>, limit: usize) -> usize {
        let mut count = 0;
        self.walk(
            |key| key < range.start,
            |entry| {
                let inside = entry.key() < range.end && count < limit;
                count += usize::from(inside && entry.is_live());
                inside
            },
        );
        count
    }

    /// Returns up to `limit` rows with `prefix` that are live at `now`, in key order, starting after the key `after`.
    /// Stops once the rows total `bytes`, and returns whether that limit cut off further rows.
    pub(crate) fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        (limit, bytes): (usize, usize),
        now: u64,
    ) -> (Vec<HeldRow>, bool) {
        let (mut rows, mut taken, mut more) = (Vec::new(), 0, false);
        let before = |key: &[u8]| key < prefix || after.is_some_and(|after| key <= after);
        let visit = |entry: Entry<'_>| {
            if !entry.key().starts_with(prefix) || rows.len() >= limit {
                return false;
            }
            #[cfg(test)]
            SCANNED.set(SCANNED.get() + 1);
            let Some(value) = entry.value_at(now) else { return true };
            more = taken >= bytes;
            if !more {
                taken += entry.key().len() + value.len();
                rows.push(HeldRow {
                    key: entry.key().to_vec().into(),
                    value: value.hold(),
                    version: entry.version,
                    deadline_ms: entry.deadline_ms(),
                });
            }
            !more
        };
        if is_stream_key(prefix) {
            self.walk_past_dead(before, now, visit);
        } else {
            self.scan_outside_streams(before, now, visit);
        }
        (rows, more)
    }

    /// How many keys are live when the clock says `now`. A merged value counts as one key, and a saga as none.
    pub(crate) fn live(&self, now: u64) -> u64 {
        let plain = self.totals.live_plain() - self.totals.expired(now) - self.totals.live_of_sagas(now);
        self.merged.as_ref().map_or(plain, |index| index.corrected(plain, now))
    }

    /// Returns the consumers whose records have changed since the previous call, or `None` if any may have.
    pub(crate) fn take_changed_consumers(&self) -> Option<std::collections::BTreeSet<String>> {
        self.totals.changed_consumers.take()
    }

    /// Bytes of keys and values that streams keep in memory.
    pub(crate) fn stream_bytes(&self) -> u64 {
        self.totals.stream_bytes()
    }

    /// Returns an estimate of the memory that the live entries occupy, in bytes. Removed elements count as free, like
    /// tombstones.
    pub(crate) fn live_bytes(&self) -> u64 {
        let bytes = self.totals.live_bytes();
        self.merged.as_ref().map_or(bytes, |index| bytes + index.bytes - index.removed_bytes)
    }

    /// Returns the total size of the keys and values in memory, including deleted and expired entries.
    pub(crate) fn bytes(&self) -> u64 {
        self.totals.bytes()
    }
}
