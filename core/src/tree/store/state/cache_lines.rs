//! Loads the entries of several keys into the processor's cache before they are looked up.
//!
//! A lookup follows a table, a slot and a cell, and waits for memory each time. Here each of these steps runs for all
//! keys before the next one, so that the waits overlap.

use std::hint::black_box;

use super::State;
use crate::tree::store::key_table::KeyTag;

/// The most keys of one call: at least as many memory reads as a core has in flight.
const MAX_KEYS: usize = 32;
/// A state with fewer entries stays in the cache anyway.
const MIN_ENTRIES: usize = 8_192;

impl State {
    /// Reads the plain entry or else the own entry of the first keys, and discards the result.
    pub(crate) fn load_cache_lines<'k>(&self, keys: impl Iterator<Item = &'k [u8]>) {
        if self.entries.len() < MIN_ENTRIES {
            return;
        }
        let (mut tags, mut slots, mut ids) = ([None; MAX_KEYS], [None; MAX_KEYS], [None; MAX_KEYS]);
        for (tag, key) in tags.iter_mut().zip(keys) {
            *tag = Some(KeyTag::of(key));
        }
        for (at, tag) in tags.into_iter().map_while(|tag| tag).enumerate() {
            slots[at] = self.table.find(tag, |_| true);
            ids[at] = self.merged.as_ref().and_then(|index| index.candidate(tag));
        }
        if let Some(index) = &self.merged {
            for (slot, id) in slots.iter_mut().zip(ids) {
                *slot = slot.or_else(|| index.own_slot(id?));
            }
        }
        for slot in slots.iter().flatten() {
            black_box(self.entries.key_bytes(*slot as usize));
        }
        for slot in slots.iter().flatten() {
            let key = self.entries.key(*slot as usize);
            black_box((key.first().copied(), key.last().copied()));
        }
    }
}
