//! [`DeadRanges`]: ranges of keys in which scans have found only tombstones, so that later scans can jump over them.
//!
//! Tombstones stay while a peer is away. A queue whose oldest key is read and then deleted would otherwise walk all
//! of them for each read.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

/// The most ranges that are kept. A range that is forgotten only costs another walk.
const MAX_RANGES: usize = 1_024;

/// Disjoint ranges that contain no live entry.
#[derive(Debug, Default)]
pub(in crate::tree::store) struct DeadRanges {
    /// The exclusive end of each range, by its start.
    ends: BTreeMap<Vec<u8>, Vec<u8>>,
}

/// Returns the least key that is greater than `key`.
fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

impl DeadRanges {
    pub(in crate::tree::store) fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// Returns the start and the end of the range that contains `key`.
    pub(super) fn around(&self, key: &[u8]) -> Option<(&[u8], &[u8])> {
        let (start, end) = self.ends.range::<[u8], _>((Unbounded, Included(key))).next_back()?;
        (key < &end[..]).then_some((start, end))
    }

    /// Notes that no key from `first` to `last` is live, and joins the ranges that overlap those keys.
    pub(super) fn add(&mut self, first: &[u8], last: &[u8]) {
        let start = self.around(first).map_or(first, |(start, _)| start).to_vec();
        let end = self.around(last).map_or_else(|| successor(last), |(_, end)| end.to_vec());
        self.ends.extract_if(start.clone()..end.clone(), |_, _| true).for_each(drop);
        if self.ends.len() >= MAX_RANGES {
            self.ends.clear();
        }
        self.ends.insert(start, end);
    }

    /// Takes a key that is about to become live out of its range.
    #[cold]
    pub(in crate::tree::store) fn revive(&mut self, key: &[u8]) {
        let Some((start, end)) = self.around(key).map(|(start, end)| (start.to_vec(), end.to_vec())) else {
            return;
        };
        self.ends.remove(&start);
        for (start, end) in [(start, key.to_vec()), (successor(key), end)] {
            if start < end && self.ends.len() < MAX_RANGES {
                self.ends.insert(start, end);
            }
        }
    }
}
