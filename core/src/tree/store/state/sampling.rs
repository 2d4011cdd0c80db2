//! Samples the ordinary keys of a [`State`], for eviction.

use bytes::Bytes;

use super::State;
use crate::contract::stream_keys::is_stream_key;
use crate::id::Version;
use crate::tree::store::KeyTag;
use crate::tree::store::entry::{ENTRY_OVERHEAD, Entry};

/// A key that holds data. Keys sort in the order in which they are evicted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::tree) struct SampledKey {
    /// The last write, or `None` if the key has expired.
    pub(in crate::tree) written: Option<Version>,
    pub(in crate::tree) key: Bytes,
    /// An estimate of its memory, with its value even if that is on disk.
    pub(in crate::tree) bytes: u64,
}

impl State {
    /// Returns the number of places that can be sampled. Each key is in exactly one of them.
    pub(in crate::tree) fn sampling_places(&self) -> u64 {
        u64::from(self.slot_limit()) + self.merged_id_limit() as u64
    }

    /// Returns the key in a place, which is a slot or, after the slots, an entry in the index of merged values.
    pub(in crate::tree) fn sample(&self, place: u64, now: u64) -> Option<SampledKey> {
        let memory = |entry: Entry<'_>| entry.bytes() as u64 + ENTRY_OVERHEAD;
        let Some(id) = place.checked_sub(self.slot_limit().into()) else {
            let entry = self.entry(u32::try_from(place).ok()?);
            let key = entry.is_live().then(|| entry.key()).filter(|key| !is_stream_key(key))?;
            return self.merged_id(KeyTag::of(key), key).is_none().then(|| SampledKey {
                written: entry.value_at(now).map(|_| entry.version),
                key: Bytes::copy_from_slice(key),
                bytes: memory(entry),
            });
        };
        let merged = self.merged_key(u32::try_from(id).ok()?).filter(|merged| !merged.is_removed)?;
        let parts = self.parts(merged.key());
        // The element in the middle stands for all of them.
        let elements = parts.collections().filter_map(|(part, count)| {
            Some(count as u64 * memory(self.entry(merged.order(part)?.slot_at(count / 2)?)))
        });
        let own = self.find(merged.key()).into_iter().chain(merged.own.map(|slot| self.entry(slot)));
        Some(SampledKey {
            // A new deadline counts as a write, so sessions that are in use stay.
            written: parts.info(now).map(|info| info.version.max(merged.version)),
            key: Bytes::copy_from_slice(merged.key()),
            bytes: merged.index_bytes() + own.map(memory).chain(elements).sum::<u64>(),
        })
    }
}
