//! Lists the plain keys and the joined keys of merged values in one order, for snapshot rows.
//!
//! A joined key is the key of a collection, the byte `\x1f` and the name of an element. The state stores merged
//! values in hidden entries, which sort by key, type and element. That is not quite the order of their joined keys.
//!
//! Suppose that a tree has a map `a` with the fields `x` and `y`, a counter `a\n` and a plain key `b`, and that a
//! page holds two rows. The counter is stored after the map, but its row comes first, because `\n` is less than
//! `\x1f`. In stored order, the first page would end at `a\x1fy`, and the second would resume after it and miss the
//! counter.
//!
//! 1. For the first page, `joined_keys` keeps the three lowest keys that it meets. It finds `b` among the plain
//!    keys, then `a\x1fx` and `a\x1fy`, and finally `a\n`, which displaces `b`.
//! 2. The page contains `a\n` and `a\x1fx`. The third key only shows that another page follows.
//! 3. The second page resumes after `a\x1fx`. The map is stored under `a`, before that position, so `shorter_keys`
//!    finds it among the prefixes of the position. Its remaining field is added, and the page contains `a\x1fy` and
//!    `b`.
//!
//! The orders also differ for a key that has changed its type, because it has a separate run of elements for each
//! type.

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;

use super::State;
use super::current::has_only_creations;
use super::held::HeldStateRows;
use crate::contract::{ELEMENT_SEPARATOR, MergedChange};
use crate::feed::KeyRange;
use crate::id::Lsn;
use crate::limits::MAX_KEY_BYTES;
use crate::record::merged::{HiddenKey, Part, contributions, is_merged_key};

/// The lowest keys among those that were offered.
struct LowestKeys {
    keys: BTreeSet<Bytes>,
    limit: usize,
}

impl LowestKeys {
    /// Returns whether `key` and all greater keys would be dropped.
    fn is_beyond(&self, key: &[u8]) -> bool {
        self.keys.len() >= self.limit && self.keys.last().is_some_and(|last| key > &last[..])
    }

    fn insert(&mut self, key: Bytes) {
        self.keys.insert(key);
        if self.keys.len() > self.limit {
            self.keys.pop_last();
        }
    }
}

/// Returns the keys below `from` whose elements can have joined keys at or above it.
fn shorter_keys(from: &[u8]) -> impl Iterator<Item = &[u8]> {
    (1..from.len()).filter(move |at| from[*at] <= ELEMENT_SEPARATOR).map(move |at| &from[..at])
}

fn joined_key(hidden: &HiddenKey<'_>) -> Bytes {
    MergedChange::of_hidden(hidden).joined_key()
}

/// Returns the lowest hidden key of one part of a merged value.
fn start_of(key: &[u8], part: Part) -> Vec<u8> {
    let mut start = Vec::new();
    HiddenKey::encode(&mut start, key, part, &[]);
    start
}

/// Returns the ranges that contain none of the sorted `keys`, from `after` on. If `is_last`, they reach the end of the
/// key space.
fn gaps_between(keys: &[Bytes], after: Option<&[u8]>, is_last: bool) -> Vec<(Bytes, Bytes)> {
    let next = |key: &[u8]| Bytes::from([key, &[0]].concat());
    let (mut gaps, mut from) = (Vec::new(), next(after.unwrap_or_default()));
    for key in keys {
        let from = std::mem::replace(&mut from, next(key));
        if from < *key {
            gaps.push((from, key.clone()));
        }
    }
    gaps.extend(is_last.then(|| (from, vec![u8::MAX; MAX_KEY_BYTES].into())));
    gaps
}

impl State {
    /// Returns whether an entry is due as a row. A repeated copy is due at a later position too, because the log hides it.
    fn is_row(&self, within: &Range<Lsn>, lsn: Lsn) -> bool {
        within.contains(&lsn) || lsn >= within.end && self.superseded.contains(lsn)
    }

    /// Returns the entries in `keys` whose log position is in `within`, in key order. Examines at most `most` entries
    /// and returns about `bytes` of keys and values. Entries from a seed are not in the log, and count as being at its
    /// start. The internal keys of streams are left out.
    fn rows(&self, within: Range<Lsn>, keys: &KeyRange, (most, bytes): (usize, u64)) -> HeldStateRows {
        let (mut found, mut looked, mut taken) = (HeldStateRows::default(), 0, 0);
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
            if self.is_row(&within, entry.lsn) {
                let (key, value) =
                    (Bytes::copy_from_slice(entry.key()), entry.value().map(|value| value.hold()));
                taken += found.push(key, value, entry.deadline_ms(), entry.version);
            }
            true
        });
        found
    }

    /// Like [`rows`](Self::rows), but includes merged values under their joined keys.
    pub(crate) fn joined_rows(
        &self,
        within: Range<Lsn>,
        keys: &KeyRange,
        limits: (usize, u64),
        now: u64,
    ) -> HeldStateRows {
        if !self.has_merged_values() {
            return self.rows(within, keys, limits);
        }
        let (most, bytes) = limits;
        let (mut found, mut taken, mut last) = (HeldStateRows::default(), 0, None);
        // One key beyond the limit tells whether there are more.
        for (looked, key) in self.joined_keys(keys, most + 1).into_iter().enumerate() {
            if looked >= most || taken >= bytes {
                found.after = last;
                break;
            }
            last = Some(key.clone());
            let entries = self.entries_of(&key);
            if !entries.iter().any(|entry| self.is_row(&within, entry.lsn)) {
                continue;
            }
            let version = entries.iter().map(|entry| entry.version).max().unwrap_or_default();
            let (value, deadline_ms) = match (self.current(&key, now), self.find(&key)) {
                (Some(current), _) => (current.value, current.deadline_ms),
                (None, Some(plain)) => (plain.value().map(|value| value.hold()), plain.deadline_ms()),
                (None, None) => (None, None),
            };
            taken += found.push(key, value, deadline_ms, version);
        }
        found
    }

    /// Like [`gaps`](Self::gaps), for a page of [`joined_rows`](Self::joined_rows) that examined at most `most` keys.
    pub(crate) fn joined_gaps(
        &self,
        after: Option<&[u8]>,
        until: Option<&[u8]>,
        most: usize,
    ) -> Vec<(Bytes, Bytes)> {
        if !self.has_merged_values() {
            return self.gaps(after, until);
        }
        let range = after.map_or_else(KeyRange::default, |after| KeyRange::default().after(after));
        let mut keys = self.joined_keys(&range, most);
        keys.retain(|key| until.is_none_or(|until| &key[..] <= until));
        gaps_between(&keys, after, until.is_none())
    }

    /// Returns the lowest `limit` joined keys in `range` that have an entry. A range that ends directly after a key
    /// includes the elements of that key.
    pub(crate) fn joined_keys(&self, range: &KeyRange, limit: usize) -> Vec<Bytes> {
        let mut lowest = LowestKeys { keys: BTreeSet::new(), limit };
        self.walk_outside_streams(
            |key| range.is_above(key),
            |entry| {
                let is_inside = range.contains(entry.key());
                if is_inside {
                    lowest.insert(Bytes::copy_from_slice(entry.key()));
                }
                is_inside && lowest.keys.len() < limit
            },
        );
        // A range that starts at `a\x1fx` includes the later elements of `a`, although `a` itself is below it.
        for key in shorter_keys(range.start()).filter(|key| self.is_merged(key)) {
            Part::COLLECTIONS.into_iter().for_each(|part| self.offer_elements(key, part, range, &mut lowest));
        }
        let mut next = Some(HiddenKey::first_of(range.start()));
        while let Some(from) = next.take() {
            self.walk(
                |key| key < &from[..],
                |entry| {
                    let Some(hidden) = HiddenKey::parse(entry.key()) else {
                        return is_merged_key(entry.key());
                    };
                    if !range.contains(&hidden.key) || lowest.is_beyond(&hidden.key) {
                        return false;
                    }
                    if entry.resident().is_some_and(has_only_creations) {
                        return true;
                    }
                    let joined = joined_key(&hidden);
                    if range.reaches(&hidden.key, &joined) && !lowest.is_beyond(&joined) {
                        lowest.insert(joined);
                        return true;
                    }
                    // The rest of this part is greater still. Another part or a longer key can be lower.
                    let mut after_part = start_of(&hidden.key, hidden.part);
                    after_part.last_mut().into_iter().for_each(|part| *part += 1);
                    next = Some(after_part);
                    false
                },
            );
        }
        lowest.keys.into_iter().collect()
    }

    /// Offers the elements of a key that is itself below `range`.
    fn offer_elements(&self, key: &[u8], part: Part, range: &KeyRange, lowest: &mut LowestKeys) {
        self.walk_elements_from(key, part, range.start(), |joined, _| {
            let is_wanted = range.reaches(key, &joined) && !lowest.is_beyond(&joined);
            if is_wanted {
                lowest.insert(joined);
            }
            is_wanted
        });
    }

    /// Visits the joined keys and log positions of one part's entries, starting at the joined key `from`.
    fn walk_elements_from(
        &self,
        key: &[u8],
        part: Part,
        from: &[u8],
        mut visit: impl FnMut(Bytes, Lsn) -> bool,
    ) {
        let start = start_of(key, part);
        let joined =
            |key: &[u8]| Some(joined_key(&HiddenKey::parse(key).filter(|_| key.starts_with(&start))?));
        self.walk(
            |key| key < &start[..] || joined(key).is_some_and(|joined| &joined[..] < from),
            |entry| joined(entry.key()).is_some_and(|joined| visit(joined, entry.lsn)),
        );
    }

    /// Returns the joined keys that a reader may remove for a range delete at `lsn`, among those that have not been
    /// written since. Leaves out removed elements.
    pub(super) fn merged_keys_written_before(&self, (from, to): (&[u8], &[u8]), lsn: Lsn) -> BTreeSet<Bytes> {
        // Entries that are not in the log count as being at its first position.
        let is_older = |written: Lsn| written <= lsn;
        let mut keys = BTreeSet::new();
        for key in shorter_keys(from).filter(|key| self.is_merged(key)) {
            for part in Part::COLLECTIONS {
                self.walk_elements_from(key, part, from, |joined, written| {
                    let is_inside = &joined[..] < to;
                    keys.extend((is_inside && is_older(written)).then_some(joined));
                    is_inside
                });
            }
        }
        let (first, end) = (HiddenKey::first_of(from), HiddenKey::first_of(to));
        self.walk(
            |key| key < &first[..],
            |entry| {
                let is_inside = entry.key() < &end[..];
                if is_inside
                    && is_older(entry.lsn)
                    && let Some(hidden) = HiddenKey::parse(entry.key())
                    && (hidden.part == Part::Own
                        || contributions(entry.resident().unwrap_or_default()).live().next().is_some())
                {
                    keys.insert(joined_key(&hidden));
                }
                is_inside
            },
        );
        keys
    }
}
