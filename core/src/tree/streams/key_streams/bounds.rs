//! [`KeyIndex`]: looks up the items of a key stream, and tracks where they begin and end.
//!
//! With the keys `3 4 6 7 9`, of which 1, 2 and 5 were deleted and 8 was never written, the stream has the items 3 to 7.
//! Item 5 is *removed*, and 8 is a *gap*, which hides 9 until it is filled.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::source::{KeySource, MAX_DIGITS, MAX_NUMBER, split_key};
use crate::causal::VersionVector;
use crate::id::{SeedNumber, Version};
use crate::tree::handle::Tree;
use crate::tree::store::{HeldEntry, ValueType};
use crate::tree::streams::position::StreamEpoch;
use crate::tree::streams::records::{KeyProgress, WriteRecord};

/// The number of keys that a scan visits under one lock.
const KEYS_AT_ONCE: usize = 4_096;
/// The number of removed items that are looked up one by one, before the prefix is scanned for the next key instead.
const MAX_PROBES: u64 = 2_048;

/// What this site has for an item number.
pub(super) enum Lookup {
    Present(HeldEntry),
    /// The tombstone or the expired value of its key.
    Removed(Version),
    Absent,
}

/// The extent of a key stream on this site.
pub(super) struct KeyBounds {
    /// The first number that was not trimmed.
    pub(super) floor: u64,
    /// The first item whose key was not removed, or `last + 1`.
    pub(super) first: u64,
    /// The number up to which every key has been written.
    pub(super) last: u64,
    /// Whether this site has all writes up to `last`, so that a missing key must have been removed.
    pub(super) has_arrived: bool,
    /// The number after `last`, if a higher key exists.
    pub(super) gap: Option<u64>,
}

/// The results of earlier lookups, which spare later ones from starting over.
#[derive(Debug, Default)]
pub(super) struct Known {
    /// The first number that was not trimmed.
    pub(super) floor: u64,
    pub(super) last: u64,
    /// The newest write of each origin among the keys up to `last`.
    pub(super) writes: VersionVector,
    /// No key below this item number exists, as of `seed`.
    first: u64,
    seed: Option<SeedNumber>,
    /// Counts the puts up to `last`. A search for `first` that overlaps one may have missed it.
    rewrites: u64,
    /// The highest item number whose key was seen.
    pub(super) highest: u64,
    /// The latest seed when the prefix was last scanned for `highest`.
    pub(super) scanned: Option<SeedNumber>,
    /// The current gap, and when it was first seen.
    pub(super) gap: Option<(u64, Instant)>,
}

/// The in-memory state of one key stream. Its size does not depend on the number of keys.
#[derive(Debug)]
pub(super) struct KeyIndex {
    pub(super) path: Arc<str>,
    /// The epoch in which the stream was created.
    pub(super) epoch: StreamEpoch,
    pub(super) source: KeySource,
    pub(super) known: Mutex<Known>,
}

impl KeyIndex {
    pub(super) fn new(path: Arc<str>, epoch: StreamEpoch, source: KeySource) -> Self {
        Self { path, epoch, source, known: Mutex::default() }
    }

    pub(super) fn note_put(&self, item: u64) {
        let mut known = self.known.lock();
        known.highest = known.highest.max(item);
        if item <= known.last {
            (known.first, known.rewrites) = (known.first.min(item), known.rewrites + 1);
        }
    }

    /// Looks up an item under each spelling of its number, from the shortest on.
    pub(super) fn lookup(&self, tree: &Tree, item: u64) -> Lookup {
        let (mut key, prefix_bytes) = (self.source.key_of(item).into_bytes(), self.source.prefix.len());
        let (state, now) = (tree.0.applied.read(), tree.0.clock.shown_millis());
        let mut found = Lookup::Absent;
        while item <= MAX_NUMBER && key.len() - prefix_bytes <= MAX_DIGITS {
            if let Some((value, ValueType::Plain)) = state.visible(&key, || now) {
                return Lookup::Present(value);
            }
            // A tombstone from before the stream was created is ignored, because it might as well have been reaped.
            if let Some(entry) = state.find(&key)
                && (entry.is_live() || entry.version.hlc > self.epoch.begun)
            {
                found = Lookup::Removed(entry.version);
            }
            key.insert(prefix_bytes, b'0');
        }
        found
    }

    /// Returns the current extent of the stream, given what its home has recorded.
    pub(super) fn bounds(&self, tree: &Tree, stored: &KeyProgress) -> KeyBounds {
        let (floor, seed) = (stored.first.max(self.source.first_item()), tree.0.seeds.joined());
        let (mut last, highest) = {
            let known = self.known.lock();
            (known.last.max(stored.last).max(floor - 1), known.highest)
        };
        let mut writes = VersionVector::default();
        for write in stored.writes.iter().map(WriteRecord::version) {
            writes.raise(write.origin, write.hlc);
        }
        let has_arrived = tree.0.seeds.whole().is_some_and(|whole| whole.is_all())
            && tree.past_seals(tree.seen_now()).covers(&writes);
        while let Lookup::Present(HeldEntry { version, .. }) | Lookup::Removed(version) =
            self.lookup(tree, last + 1)
        {
            writes.raise(version.origin, version.hlc);
            last += 1;
        }
        let (from, rewrites) = {
            let mut known = self.known.lock();
            (known.floor, known.last) = (floor, known.last.max(last));
            known.writes.join(&writes);
            (if known.seed == Some(seed) { known.first.max(floor) } else { floor }, known.rewrites)
        };
        let first = self.skip_removed(tree, from.min(last + 1), last, has_arrived);
        let mut known = self.known.lock();
        if known.rewrites == rewrites {
            (known.first, known.seed) = (first, Some(seed));
        }
        KeyBounds { floor, first, last, has_arrived, gap: (highest > last).then_some(last + 1) }
    }

    /// Takes the extent from what the home has recorded, without looking at any key.
    pub(super) fn set_recorded(&self, stored: &KeyProgress) {
        let mut known = self.known.lock();
        known.floor = stored.first.max(self.source.first_item());
        known.last = stored.last.max(known.floor - 1);
        for write in stored.writes.iter().map(WriteRecord::version) {
            known.writes.raise(write.origin, write.hlc);
        }
    }

    /// Continues from the index of a replay, and adds the items that the home has not recorded yet.
    pub(super) fn restore(&self, tree: &Tree, replayed: &Self) {
        let mut known = std::mem::take(&mut *replayed.known.lock());
        while let Lookup::Present(HeldEntry { version, .. }) | Lookup::Removed(version) =
            self.lookup(tree, known.last.saturating_add(1))
        {
            known.writes.raise(version.origin, version.hlc);
            known.last += 1;
        }
        *self.known.lock() = known;
    }

    /// Returns the first number from `from` on that is not a removed item. It is at most `last + 1`.
    pub(super) fn skip_removed(&self, tree: &Tree, from: u64, last: u64, has_arrived: bool) -> u64 {
        for item in from..=last {
            match self.lookup(tree, item) {
                Lookup::Present(_) => return item,
                Lookup::Absent if !has_arrived => return item,
                _ if has_arrived && item - from >= MAX_PROBES => {
                    let numbers = key_numbers(tree, &self.source.prefix).flatten();
                    let items = numbers.map(|number| self.source.item_number(number));
                    return items.filter(|next| *next > item).fold(last + 1, u64::min);
                }
                _ => {}
            }
        }
        last + 1
    }
}

/// Returns the numbers of the existing keys with a prefix, in pages. Key order is not numeric order: `10` precedes `9`.
pub(super) fn key_numbers<'t>(tree: &'t Tree, prefix: &'t str) -> impl Iterator<Item = Vec<u64>> + 't {
    let end = [prefix.as_bytes(), &[b'9' + 1]].concat();
    let mut next = Some([prefix.as_bytes(), b"0"].concat());
    std::iter::from_fn(move || {
        let from = next.take()?;
        tree.0.applied.settle();
        let (state, now) = (tree.0.applied.read(), tree.0.clock.shown_millis());
        let mut keys = Vec::new();
        state.walk(
            |key| key < &from[..],
            |entry| {
                if entry.key() >= &end[..] {
                    return false;
                }
                if keys.len() == KEYS_AT_ONCE {
                    next = Some(entry.key().to_vec());
                    return false;
                }
                keys.push(entry.key());
                true
            },
        );
        let exists = |key: &[u8]| matches!(state.visible(key, || now), Some((_, ValueType::Plain)));
        let number_of = |key: &[u8]| {
            split_key(key)
                .filter(|(before, _)| *before == prefix.as_bytes() && exists(key))
                .map(|(_, number)| number)
        };
        Some(keys.into_iter().filter_map(number_of).collect())
    })
}
