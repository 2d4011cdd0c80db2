//! Images: the entries of a state in chunks, for snapshots and the merge of seeds.
//!
//! An export may be fuzzy, because groups are applied between its chunks. The importer installs the chunks and replays
//! the log from the position noted before the first chunk. The result equals a replay of the whole log, under two
//! conditions:
//!
//! - The deleted ranges are taken at that starting position. Entries may be newer than a replayed record, but ranges
//!   must not be. Otherwise the replay would skip a write that its range delete has yet to remove.
//! - The superseded positions are taken after the last chunk.

use std::ops::Range;

use bytes::Bytes;

use super::State;
use crate::id::{Lsn, Version};
use crate::limits::MAX_KEY_BYTES;
use crate::record::Interest;
use crate::tree::store::entry::ENTRY_OVERHEAD;
#[cfg(test)]
use crate::tree::store::entry::NewEntry;
use crate::tree::store::range_tombstones::{RangeDeletion, RangeTombstones};
use crate::tree::store::superseded::Superseded;
use crate::tree::store::{Entry, ExactScan, HeldValue, REFERENCE_BYTES, StoredValue};

/// A copy of one key and the write that last set or deleted it. Snapshots instead read and create entries in place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EntryImage {
    pub(crate) key: Bytes,
    /// The value, expired or not; None for a tombstone.
    pub(crate) value: Option<HeldValue>,
    pub(crate) version: Version,
    /// The position of the write or delete in this site's log.
    pub(crate) lsn: Lsn,
    pub(crate) deadline_ms: Option<u64>,
}

impl EntryImage {
    pub(crate) fn of(entry: Entry<'_>) -> Self {
        let (key, value) = (Bytes::copy_from_slice(entry.key()), entry.value().map(StoredValue::hold));
        Self { key, value, version: entry.version, lsn: entry.lsn, deadline_ms: entry.deadline_ms() }
    }

    /// The value of an image that cannot refer to a file, such as a hidden entry or a row from a peer.
    pub(crate) fn resident(&self) -> Option<&[u8]> {
        self.value.as_ref().map(|value| &value.resident().expect("this value never moves to disk")[..])
    }

    /// Returns an estimate of the memory that the entry occupies if it is live, and 0 for a tombstone.
    pub(crate) fn live_bytes(&self) -> u64 {
        let resident = |value: &HeldValue| value.resident().map_or(REFERENCE_BYTES, Bytes::len);
        self.value.as_ref().map_or(0, |value| (self.key.len() + resident(value)) as u64 + ENTRY_OVERHEAD)
    }
}

/// A deleted range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RangeImage {
    pub(crate) from: Bytes,
    /// The key after its last one.
    pub(crate) to: Bytes,
    pub(crate) version: Version,
    /// The position of the delete in this site's log.
    pub(crate) lsn: Lsn,
}

impl RangeImage {
    /// The image of a fragment.
    pub(crate) fn of((from, to, cut): (&[u8], &[u8], RangeDeletion)) -> Self {
        let (from, to) = (Bytes::copy_from_slice(from), Bytes::copy_from_slice(to));
        Self { from, to, version: cut.version, lsn: cut.lsn }
    }

    /// Adds this range to `ranges`.
    pub(crate) fn add_to(&self, ranges: &mut RangeTombstones) {
        ranges.insert(&self.from, &self.to, RangeDeletion { version: self.version, lsn: self.lsn });
    }
}

impl State {
    /// Starts a scan of the current entries within `interest`, including tombstones. Unlike an export, it is not fuzzy.
    pub(in crate::tree) fn begin_exact_scan(&self, interest: &Interest, max_saved_bytes: usize) -> ExactScan {
        self.entries.scans.begin(interest, max_saved_bytes)
    }

    /// Entries in key order, tombstones included, after a key: about `bytes` of keys and values, at least one entry
    /// unless there is none.
    pub(crate) fn export(&self, after: Option<&[u8]>, bytes: usize) -> Vec<EntryImage> {
        let (mut images, mut taken) = (Vec::new(), 0);
        let before = |key: &[u8]| after.is_some_and(|after| key <= after);
        self.walk(before, |entry| {
            if !images.is_empty() && taken + entry.resident_bytes() > bytes {
                return false;
            }
            taken += entry.resident_bytes();
            images.push(EntryImage::of(entry));
            true
        });
        images
    }

    /// Returns the half-open key ranges that contain no entries, between `after` and `until`. If `until` is `None`, the
    /// last range extends to the end of the key space. The internal keys of streams do not interrupt a range.
    pub(crate) fn gaps(&self, after: Option<&[u8]>, until: Option<&[u8]>) -> Vec<(Bytes, Bytes)> {
        let behind = |key: &[u8]| Bytes::from([key, &[0]].concat());
        let (mut gaps, mut from) = (Vec::new(), behind(after.unwrap_or_default()));
        self.walk_outside_streams(
            |key| after.is_some_and(|after| key <= after),
            |entry| {
                let inside = until.is_none_or(|until| entry.key() <= until);
                if inside {
                    let from = std::mem::replace(&mut from, behind(entry.key()));
                    if from != entry.key() {
                        gaps.push((from, Bytes::copy_from_slice(entry.key())));
                    }
                }
                inside
            },
        );
        if until.is_none() {
            // End at the greatest possible key, which is never used. A key after it would be too long to write
            // elsewhere.
            gaps.push((from, vec![u8::MAX; MAX_KEY_BYTES].into()));
        }
        gaps
    }

    /// Stores an entry, unless the existing entry has the same or a higher version.
    #[cfg(test)]
    pub(crate) fn install(&mut self, image: &EntryImage) {
        let EntryImage { key, version, lsn, deadline_ms, .. } = image;
        self.place(&NewEntry::new(key, image.resident(), *deadline_ms, *version, *lsn));
    }

    /// Returns the deleted ranges in key order. Call this under the same lock as `next_lsn`, before exporting any
    /// entry.
    pub(crate) fn ranges(&self) -> Vec<RangeImage> {
        self.ranges.iter().map(RangeImage::of).collect()
    }

    /// Installs a deleted range. Removes no entries, because the imported entries already reflect it.
    pub(crate) fn install_range(&mut self, image: &RangeImage) {
        image.add_to(&mut self.ranges);
    }

    /// Forgets all deleted ranges, for a seed that replaces the state.
    pub(crate) fn clear_ranges(&mut self) {
        self.ranges = Default::default();
    }

    /// Returns the positions of the records that lost on arrival. Call this under the same lock as `next_lsn`, after
    /// exporting all entries.
    pub(crate) fn superseded(&self) -> Vec<Range<Lsn>> {
        self.superseded.ranges().collect()
    }

    /// Installs the positions below `until` whose records lost. Replaying those records counts no conflicts and adds no
    /// positions.
    pub(crate) fn install_superseded(&mut self, ranges: Vec<Range<Lsn>>, until: Lsn) {
        self.superseded = Superseded::stored(ranges, until);
    }
}
