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
use crate::feed::{KeyRange, StateRow, StateRows};
use crate::id::{Lsn, Version};
use crate::limits::MAX_KEY_BYTES;
use crate::record::Interest;
use crate::tree::store::ExactScan;
use crate::tree::store::entry::ENTRY_OVERHEAD;
#[cfg(test)]
use crate::tree::store::entry::NewEntry;
use crate::tree::store::range_tombstones::{RangeDeletion, RangeTombstones};
use crate::tree::store::superseded::Superseded;

/// A copy of one key and the write that last set or deleted it. Snapshots instead read and create entries in place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EntryImage {
    pub(crate) key: Bytes,
    /// The value, expired or not; None for a tombstone.
    pub(crate) value: Option<Bytes>,
    pub(crate) version: Version,
    /// The position of the write or delete in this site's log.
    pub(crate) lsn: Lsn,
    pub(crate) deadline_ms: Option<u64>,
}

impl EntryImage {
    /// Returns an estimate of the memory that the entry occupies if it is live, and 0 for a tombstone.
    pub(crate) fn live_bytes(&self) -> u64 {
        self.value.as_ref().map_or(0, |value| (self.key.len() + value.len()) as u64 + ENTRY_OVERHEAD)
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
            if !images.is_empty() && taken + entry.bytes() > bytes {
                return false;
            }
            taken += entry.bytes();
            images.push(EntryImage {
                key: Bytes::copy_from_slice(entry.key()),
                value: entry.value().map(Bytes::copy_from_slice),
                version: entry.version,
                lsn: entry.lsn,
                deadline_ms: entry.deadline_ms(),
            });
            true
        });
        images
    }

    /// Returns the entries in `keys` whose log position is in `within`, in key order. Examines at most `most` entries
    /// and returns about `bytes` of keys and values. Entries from a seed are not in the log, and count as being at its
    /// start. The internal keys of streams are left out.
    pub(crate) fn rows(&self, within: Range<Lsn>, keys: &KeyRange, (most, bytes): (usize, u64)) -> StateRows {
        let (mut found, mut looked, mut taken) = (StateRows::default(), 0, 0);
        let mut last = None;
        let before = |key: &[u8]| keys.is_above(key);
        self.walk_outside_streams(before, |entry| {
            if !keys.contains(entry.key()) {
                return false;
            }
            if looked >= most || taken >= bytes {
                found.after = last.map(Bytes::copy_from_slice);
                return false;
            }
            (looked, last) = (looked + 1, Some(entry.key()));
            if within.contains(&entry.lsn) {
                let row = StateRow {
                    key: Bytes::copy_from_slice(entry.key()),
                    value: entry.value().map(Bytes::copy_from_slice),
                    deadline_ms: entry.deadline_ms(),
                    version: entry.version,
                };
                taken += row.bytes();
                found.rows.push(row);
            }
            true
        });
        found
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
        let EntryImage { key, value, version, lsn, deadline_ms } = image;
        self.place(&NewEntry::new(key, value.as_deref(), *deadline_ms, *version, *lsn));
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
