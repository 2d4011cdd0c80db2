//! Test helpers that damage the in-memory state of a running tree without affecting its log or its peers.

use crate::id::{Hlc, Version};
use crate::record::merged::is_merged_key;
use crate::tree::Tree;
use crate::tree::store::{Entry, NewEntry};

impl Tree {
    /// Flips one bit in the in-memory value of a key. Returns `false` if the key has no value or an empty one.
    pub fn flip_value(&self, key: &[u8]) -> bool {
        self.damage(key, |entry| {
            let mut value = entry.value().filter(|value| !value.is_empty())?.to_vec();
            // The contributions of a merged value begin with a header.
            let at = if is_merged_key(key) { value.len() - 1 } else { 0 };
            value[at] ^= 1;
            Some((value, entry.version))
        })
    }

    /// Replaces the in-memory entry of a key with an older value, as if its last write had never been applied. Returns
    /// `false` if the key has no entry.
    pub fn lose_write(&self, key: &[u8]) -> bool {
        self.damage(key, |entry| Some((b"lost".to_vec(), Version { hlc: Hlc::new(1), ..entry.version })))
    }

    fn damage(&self, key: &[u8], damaged: impl Fn(Entry<'_>) -> Option<(Vec<u8>, Version)>) -> bool {
        let mut state = self.0.applied.write();
        let Some(entry) = state.find(key) else { return false };
        let (deadline_ms, lsn) = (entry.deadline_ms(), entry.lsn);
        let Some((value, version)) = damaged(entry) else { return false };
        state.overwrite(&NewEntry::new(key, Some(&value), deadline_ms, version, lsn));
        true
    }
}
