//! Finds the keys that outlive a dropped delete.
//!
//! Another site may have delivered that delete. A sink that this site gets later resends the keys after a takeover.

use super::contribution_pairs::pairs;
use crate::contract::stream_keys::is_stream_key;
use crate::dead_letters::{Dropped, DroppedWrites, Letter};
use crate::id::Version;
use crate::record::Kind;
use crate::record::merged::is_merged_key;
use crate::tree::store::State;

/// The most keys that are listed for a range delete. A sink could not store more.
const MAX_RANGE_KEYS: usize = 1_000;

/// Returns the keys that a dead letter would have removed, each with the version of its delete.
pub(super) fn surviving_keys(state: &State, letter: &Letter) -> DroppedWrites {
    let mut keys = DroppedWrites::default();
    for record in letter.parsed() {
        let version = Version { hlc: record.hlc, origin: letter.origin };
        if is_merged_key(record.key) {
            let stored = state.find(record.key).and_then(|entry| entry.value()).unwrap_or_default();
            let mut both = pairs(stored, record.value).filter_map(|(old, new)| old.zip(new));
            if both.any(|(old, new)| old.is_live() && new.removal.is_some() && old.removal != new.removal) {
                keys.insert(version, record.key);
            }
        } else if let Some(end) = record.end_key.filter(|_| !is_stream_key(record.key)) {
            state.walk(
                |key| key < record.key,
                |entry| {
                    let is_inside = entry.key() < end;
                    let is_internal = is_stream_key(entry.key()) || is_merged_key(entry.key());
                    if is_inside && !is_internal && entry.is_live() && entry.version < version {
                        keys.insert(version, entry.key());
                    }
                    is_inside && keys.len() <= MAX_RANGE_KEYS
                },
            );
            if keys.len() > MAX_RANGE_KEYS {
                keys.insert_span(letter.origin, record.hlc, record.hlc);
            }
        } else if record.kind == Kind::Delete && still_survives(state, Dropped::Write(version, record.key)) {
            keys.insert(version, record.key);
        }
    }
    keys
}

/// Returns whether the state may still have what a dropped delete would have removed.
pub(super) fn still_survives(state: &State, delete: Dropped<'_>) -> bool {
    let Dropped::Write(version, key) = delete else { return true };
    state.find(key).is_some_and(|entry| entry.is_live() && (is_merged_key(key) || entry.version < version))
}
