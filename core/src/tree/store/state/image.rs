//! Images: the entries of a state in chunks, for snapshots and seeds.
//!
//! An export may be fuzzy: chunks are taken one after another while groups are applied in between. The reader of the
//! export installs them, replays the log from the position noted before the first chunk, and gets exactly the state
//! that a replay of the whole log gives, if the deleted ranges are those of that position, and the superseded positions
//! those of a position after the last chunk: entries may be newer than the record that is replayed, ranges must not be,
//! or a write would be passed over that its range delete has yet to remove.

use std::ops::Range;

use bytes::Bytes;

use super::State;
use crate::feed::{KeyRange, StateRow, StateRows};
use crate::id::{Lsn, Version};
use crate::limits::MAX_KEY_BYTES;
#[cfg(test)]
use crate::tree::store::entry::NewEntry;
use crate::tree::store::range_tombstones::{RangeDeletion, RangeTombstones};
use crate::tree::store::superseded::Superseded;

/// One key with what set or deleted it last. Snapshots read and make entries in place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EntryImage {
    pub(crate) key: Bytes,
    /// The value, expired or not; None for a tombstone.
    pub(crate) value: Option<Bytes>,
    pub(crate) version: Version,
    /// Where in this log the write or delete lies.
    pub(crate) lsn: Lsn,
    pub(crate) deadline_ms: Option<u64>,
}

/// A deleted range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RangeImage {
    pub(crate) from: Bytes,
    /// The key after its last one.
    pub(crate) to: Bytes,
    pub(crate) version: Version,
    /// Where in this log the delete lies.
    pub(crate) lsn: Lsn,
}

impl RangeImage {
    /// The image of a fragment.
    pub(crate) fn of((from, to, cut): (&[u8], &[u8], RangeDeletion)) -> Self {
        let (from, to) = (Bytes::copy_from_slice(from), Bytes::copy_from_slice(to));
        Self { from, to, version: cut.version, lsn: cut.lsn }
    }

    /// Adds it to others.
    pub(crate) fn add_to(&self, ranges: &mut RangeTombstones) {
        ranges.insert(&self.from, &self.to, RangeDeletion { version: self.version, lsn: self.lsn });
    }
}

impl State {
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

    /// Entries of some keys that lie within a stretch of the log, in key order: of `most` that are looked at, and about
    /// `bytes` of keys and values. What came with a seed lies nowhere in the log, and counts as lying at its beginning.
    pub(crate) fn rows(&self, within: Range<Lsn>, keys: &KeyRange, (most, bytes): (usize, u64)) -> StateRows {
        let (mut found, mut looked, mut taken) = (StateRows::default(), 0, 0);
        let mut last = None;
        let before = |key: &[u8]| keys.is_above(key);
        self.walk(before, |entry| {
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

    /// The stretches between the keys that lie behind one and up to another, or up to the end: each from its first key up to
    /// the key behind its last. The state has nothing there.
    pub(crate) fn gaps(&self, after: Option<&[u8]>, until: Option<&[u8]>) -> Vec<(Bytes, Bytes)> {
        let behind = |key: &[u8]| Bytes::from([key, &[0]].concat());
        let (mut gaps, mut from) = (Vec::new(), behind(after.unwrap_or_default()));
        self.walk(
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
            // The last key that there can be, which nobody uses: one behind it is too long to be written elsewhere.
            gaps.push((from, vec![u8::MAX; MAX_KEY_BYTES].into()));
        }
        gaps
    }

    /// Puts an entry in its place, unless what is there is as new.
    #[cfg(test)]
    pub(crate) fn install(&mut self, image: &EntryImage) {
        let EntryImage { key, value, version, lsn, deadline_ms } = image;
        self.place(&NewEntry::new(key, value.as_deref(), *deadline_ms, *version, *lsn));
    }

    /// The deleted ranges of this moment, in key order. To be taken in one look with `next_lsn`, before any entry.
    pub(crate) fn ranges(&self) -> Vec<RangeImage> {
        self.ranges.iter().map(RangeImage::of).collect()
    }

    /// Takes over a deleted range. Removes nothing: entries come as they were after it.
    pub(crate) fn install_range(&mut self, image: &RangeImage) {
        image.add_to(&mut self.ranges);
    }

    /// Positions whose records lost on arrival, of this moment. To be taken in one look with `next_lsn`, after every
    /// entry.
    pub(crate) fn superseded(&self) -> Vec<Range<Lsn>> {
        self.superseded.ranges().collect()
    }

    /// Takes over which records below `until` lost. Replaying them counts nothing and adds nothing to it.
    pub(crate) fn install_superseded(&mut self, ranges: Vec<Range<Lsn>>, until: Lsn) {
        self.superseded = Superseded::stored(ranges, until);
    }
}
