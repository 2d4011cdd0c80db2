//! [`EarlyOverwrites`]: remembers the numbered keys that are overwritten while a tree is still looking for its key streams.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::source::split_key;
use crate::id::{Hlc, Version};
use crate::record::{Group, Kind};
use crate::tree::store::State;

/// The memory for all remembered keys. Most numbered keys belong to no stream.
const MAX_BYTES: usize = 1 << 20;
/// The approximate memory of a remembered key, in addition to its bytes.
const KEY_OVERHEAD: usize = 64;
/// Keeps a busy prefix from using all the memory. One key is enough to report a stream.
const MAX_KEYS_PER_PREFIX: usize = 64;

/// An overwritten key. It matters only to the streams that were created before the timestamp.
type Overwrite = (Vec<u8>, Hlc);

/// The overwrites that have to be checked once the key streams are known.
#[derive(Debug, Default)]
pub(super) struct EarlyOverwrites {
    is_recording: AtomicBool,
    recorded: Mutex<RecordedKeys>,
}

#[derive(Debug, Default)]
struct RecordedKeys {
    by_prefix: BTreeMap<Vec<u8>, Vec<Overwrite>>,
    bytes: usize,
}

impl RecordedKeys {
    fn insert(&mut self, prefix: &[u8], key: &[u8], hlc: Hlc) {
        if self.bytes >= MAX_BYTES {
            return;
        }
        let keys = self.by_prefix.entry(prefix.to_vec()).or_default();
        if keys.len() < MAX_KEYS_PER_PREFIX {
            keys.push((key.to_vec(), hlc));
            self.bytes += prefix.len() + key.len() + KEY_OVERHEAD;
        }
    }
}

impl EarlyOverwrites {
    pub(super) fn start(&self) {
        self.is_recording.store(true, Ordering::SeqCst);
    }

    /// Examines a group that is about to be applied to `state`.
    pub(super) fn record(&self, state: &State, group: &Group) {
        if !self.is_recording.load(Ordering::SeqCst) {
            return;
        }
        let mut recorded = self.recorded.lock();
        for block in group.blocks().iter().map(|framed| &framed.block) {
            for record in block.records().flatten().filter(|record| record.kind == Kind::Set) {
                let Some((prefix, _)) = split_key(record.key) else { continue };
                let Some(entry) = state.find(record.key) else { continue };
                let version = Version { hlc: record.hlc, origin: block.origin() };
                if entry.is_live() && !entry.has_value(record.value) {
                    recorded.insert(prefix, record.key, record.hlc.max(entry.version.hlc));
                } else if !entry.is_live() && entry.version < version {
                    // A key that was deleted before its stream was created has never been an item.
                    recorded.insert(prefix, record.key, entry.version.hlc);
                }
            }
        }
    }

    /// Stops recording, and returns the overwrites.
    pub(super) fn finish(&self) -> Vec<Overwrite> {
        self.is_recording.store(false, Ordering::SeqCst);
        let recorded = std::mem::take(&mut *self.recorded.lock());
        recorded.by_prefix.into_values().flatten().collect()
    }
}
