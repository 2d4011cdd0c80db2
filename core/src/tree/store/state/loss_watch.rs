//! [`LossWatch`]: recognizes the late writes that turn a shortcut of a full site into a loss.
//!
//! A full site skips the deletes of absent keys, and frees expired values without waiting for its peers. Both are harmless
//! unless a put or an extension was still on its way. The keys and versions concerned are listed only in memory. Where that
//! list is incomplete, as after a restart, every late write that could be affected counts.

use std::collections::BTreeMap;

use super::State;
use crate::causal::VersionVector;
use crate::contract::stream_keys::is_stream_key;
use crate::id::{Hlc, Version};
use crate::record::merged::{ContributionKind, Deadline, contributions};

/// The filter of freed versions has this power of two of bits, which take 128 KiB. It cannot grow, because memory is full.
const FILTER_BITS: u32 = 20;
/// The memory for the keys of skipped deletes, and what each of them takes in addition to its bytes.
const MAX_LISTED_BYTES: usize = 1 << 20;
const KEY_OVERHEAD: usize = 64;

/// The shortcuts that may still turn out to be losses.
#[derive(Debug, Default)]
pub(in crate::tree) struct LossWatch {
    pub(in crate::tree) freed: FreedValues,
    pub(in crate::tree) skipped: SkippedDeletes,
    /// A key whose deadline was written in a form that does not merge. The next applied group turns it into a note.
    pub(in crate::tree) unmerged_deadline: Option<Vec<u8>>,
}

/// A filter of the versions that were freed early. It tells them from values that were deleted.
#[derive(Debug, Default)]
pub(in crate::tree) struct FreedValues {
    words: Vec<u64>,
    /// Whether an earlier process or the sender of a seed has freed values too.
    pub(in crate::tree) has_unlisted: bool,
}

/// Returns the word of the filter for a version, and the bit in it.
fn place_of(version: Version) -> (usize, u64) {
    let hash = (version.hlc.get() ^ version.origin.get()).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let bit = usize::try_from(hash >> (u64::BITS - FILTER_BITS)).unwrap_or_default();
    (bit / 64, 1 << (bit % 64))
}

impl FreedValues {
    pub(in crate::tree) fn is_watching(&self) -> bool {
        self.has_unlisted || !self.words.is_empty()
    }

    pub(in crate::tree) fn insert(&mut self, version: Version) {
        let (word, bit) = place_of(version);
        self.words.resize((1 << FILTER_BITS) / 64, 0);
        self.words[word] |= bit;
    }

    fn may_contain(&self, version: Version) -> bool {
        let (word, bit) = place_of(version);
        self.has_unlisted || self.words.get(word).is_some_and(|word| *word & bit != 0)
    }

    /// Returns whether a write that `is_new` extends a freed value of `key` beyond `now`.
    pub(in crate::tree) fn is_extended(
        &self,
        state: &State,
        key: &[u8],
        now: u64,
        is_new: impl Fn(Version) -> bool,
    ) -> bool {
        let parts = state.parts(key);
        // A newer value may be on its way. A seed that lacks a value leaves a tombstone of the same version, as does a discard.
        let is_freed = |named: Version| {
            self.may_contain(named)
                && named.hlc <= state.progress().reaped
                && state.latest_write(key).is_none_or(|(latest, _)| latest <= named)
                && !contributions(parts.own)
                    .any(|it| it.kind == ContributionKind::DISCARD && it.version() == named)
        };
        parts.plain.is_none()
            && contributions(parts.own)
                .live()
                .filter(|live| live.kind == ContributionKind::DEADLINE && is_new(live.version()))
                .filter_map(|live| Deadline::of(&live))
                .any(|deadline| deadline.at_ms > now && deadline.extends.is_some_and(is_freed))
    }
}

/// The deletes that were not stored, for as long as an older put can arrive.
#[derive(Debug, Default)]
pub(in crate::tree) struct SkippedDeletes {
    /// The last delete of each key.
    listed: BTreeMap<Vec<u8>, Hlc>,
    listed_bytes: usize,
    /// Up to this HLC, any other key may have been deleted too.
    pub(in crate::tree) unlisted_until: Hlc,
    /// The metadata says that deletes up to this HLC may have been skipped.
    pub(in crate::tree) stored_until: Hlc,
    /// The writes that had arrived before the first delete, or have been examined since.
    pub(in crate::tree) examined: VersionVector,
}

impl SkippedDeletes {
    pub(in crate::tree) fn is_watching(&self) -> bool {
        !self.listed.is_empty() || self.unlisted_until.max(self.stored_until) > Hlc::ZERO
    }

    pub(in crate::tree) fn insert(&mut self, state: &State, key: &[u8], delete: Hlc) {
        if self.unlisted_until == Hlc::ZERO && self.listed.is_empty() {
            self.examined = state.claimed().frontier;
        }
        if let Some(last) = self.listed.get_mut(key) {
            *last = delete;
        } else if self.listed_bytes < MAX_LISTED_BYTES {
            self.listed_bytes += key.len() + KEY_OVERHEAD;
            self.listed.insert(key.to_vec(), delete);
        } else {
            self.unlisted_until = self.unlisted_until.max(delete);
        }
    }

    /// Returns whether `key` has a value that a skipped delete would have removed.
    pub(in crate::tree) fn has_survived(&self, state: &State, key: &[u8], now: u64) -> bool {
        self.listed.get(key).is_some_and(|delete| has_older_value(state, key, *delete, now))
            || self.may_have_survived_unlisted(state, key, now)
    }

    fn may_have_survived_unlisted(&self, state: &State, key: &[u8], now: u64) -> bool {
        if self.unlisted_until == Hlc::ZERO || is_stream_key(key) {
            return false;
        }
        let is_late = |write: Version| {
            write.origin != state.origin
                && self.examined.get(write.origin) < write.hlc
                && write.hlc < self.unlisted_until
        };
        let parts = state.parts(key);
        parts.plain_at(now).is_some_and(|plain| {
            // A value that had expired here returns with a late extension.
            let had_expired = plain.deadline_ms.is_some_and(|at_ms| at_ms <= self.unlisted_until.millis());
            is_late(plain.version)
                || (had_expired && contributions(parts.own).live().any(|live| is_late(live.version())))
        })
    }

    /// Returns whether `frontier` has writes that must be compared with the deletes that are not listed.
    pub(in crate::tree) fn needs_scan(&self, frontier: &VersionVector) -> bool {
        frontier.iter().any(|(origin, hlc)| self.examined.get(origin) < hlc.min(self.unlisted_until))
    }

    /// Looks for a value that may have survived such a delete in up to `most` slots, starting at `from`. Returns the next
    /// slot, or `None` at the end, and the key.
    pub(in crate::tree) fn scan(
        &self,
        state: &State,
        from: usize,
        most: usize,
        now: u64,
    ) -> (Option<usize>, Option<Vec<u8>>) {
        let end = state.entries.len().min(from + most);
        for slot in from..end {
            let entry = state.entries.get(slot);
            if !entry.is_gone() && self.may_have_survived_unlisted(state, entry.key(), now) {
                return (None, Some(entry.key().to_vec()));
            }
        }
        ((end < state.entries.len()).then_some(end), None)
    }

    /// Forgets the deletes that a value has survived, and returns the key of one. Also forgets those up to `arrived`,
    /// before which no write is missing.
    pub(in crate::tree) fn settle(&mut self, state: &State, arrived: Hlc, now: u64) -> Option<Vec<u8>> {
        let mut survivor = None;
        self.listed.retain(|key, delete| {
            let has_survived = has_older_value(state, key, *delete, now);
            if has_survived {
                survivor = Some(key.clone());
            }
            !has_survived && *delete > arrived
        });
        self.listed_bytes = self.listed.keys().map(|key| key.len() + KEY_OVERHEAD).sum();
        if self.unlisted_until <= arrived {
            self.unlisted_until = Hlc::ZERO;
        }
        survivor
    }
}

fn has_older_value(state: &State, key: &[u8], delete: Hlc, now: u64) -> bool {
    // The delete has judged expiry by its HLC, which may be ahead of the clock.
    state.parts(key).plain_at(now.max(delete.millis())).is_some_and(|plain| plain.version.hlc < delete)
}
