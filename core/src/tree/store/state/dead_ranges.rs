//! [`DeadRanges`]: ranges in which scans have found only deleted or expired keys, so that later scans can jump over them.
//!
//! Such keys stay while a peer is away. A queue whose oldest key is read and then deleted would otherwise walk all
//! of them for each read.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use crate::record::merged::{is_merged_key, visible_key};

/// The most ranges that are kept. A range that is forgotten only costs another walk.
const MAX_RANGES: usize = 1_024;

#[derive(Clone, Debug)]
struct DeadRange {
    /// The exclusive end.
    end: Vec<u8>,
    /// The time at which its last key expired. The clock may be set back, and some scans ignore deadlines.
    since: u64,
}

/// Disjoint ranges that contain no visible key, by their starts.
#[derive(Debug, Default)]
pub(super) struct DeadRanges(BTreeMap<Vec<u8>, DeadRange>);

/// Returns the least key that is greater than `key`.
fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

impl DeadRanges {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the range that contains `key`, with its start.
    fn around(&self, key: &[u8]) -> Option<(&Vec<u8>, &DeadRange)> {
        let before = self.0.range::<[u8], _>((Unbounded, Included(key))).next_back();
        before.filter(|(_, range)| key < &range.end[..])
    }

    /// Returns the end of the range around `key`, if that is dead at `now`.
    pub(super) fn end_of(&self, key: &[u8], now: u64) -> Option<&[u8]> {
        self.around(key).filter(|(_, range)| range.since <= now).map(|(_, range)| &range.end[..])
    }

    /// Notes what a walk at `now` has found: no key from `first` to `last` is visible from `since` on, apart from
    /// those in the ranges that it has jumped over. Those ranges become part of the new one.
    pub(super) fn add(&mut self, first: &[u8], last: &[u8], since: u64, now: u64) {
        let from = self.around(first).map_or(first, |(start, _)| start).to_vec();
        let (mut start, mut joined) = (first.to_vec(), DeadRange { end: successor(last), since });
        for (other_start, other) in self.0.extract_if(from..successor(last), |_, _| true) {
            if other.since <= now {
                start = start.min(other_start);
                joined = DeadRange { end: joined.end.max(other.end), since: joined.since.max(other.since) };
            }
        }
        if self.0.len() >= MAX_RANGES {
            self.0.clear();
        }
        self.0.insert(start, joined);
    }

    /// Takes a key that may become visible out of its range.
    fn revive(&mut self, key: &[u8]) {
        let Some((start, range)) = self.around(key).map(|(start, range)| (start.clone(), range.clone()))
        else {
            return;
        };
        self.0.remove(&start);
        for (start, end) in [(start, key.to_vec()), (successor(key), range.end)] {
            if start < end && self.0.len() < MAX_RANGES {
                self.0.insert(start, DeadRange { end, since: range.since });
            }
        }
    }
}

/// The dead ranges of the two walks that a scan makes.
#[derive(Debug, Default)]
pub(in crate::tree::store) struct DeadKeys {
    /// By the keys of the entries.
    pub(super) plain: DeadRanges,
    /// By the visible keys of merged values.
    pub(super) merged: DeadRanges,
}

impl DeadKeys {
    pub(in crate::tree::store) fn is_empty(&self) -> bool {
        self.plain.is_empty() && self.merged.is_empty()
    }

    /// Corrects the ranges for a write to the entry of `key`.
    ///
    /// The entries of one key affect each other. A hidden entry can extend the deadline of an expired plain value, and
    /// deleting a plain value ends the deadlines that name it.
    pub(in crate::tree::store) fn before_write(&mut self, key: &[u8], is_live: bool) {
        let users_key = visible_key(key);
        if is_live {
            self.plain.revive(key);
        }
        if is_merged_key(key) {
            self.plain.revive(&users_key);
        }
        self.merged.revive(&users_key);
    }
}
