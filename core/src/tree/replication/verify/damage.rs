//! Test helpers that damage the in-memory state of a running tree without affecting its log or its peers.

use bytes::Bytes;

use crate::id::{Hlc, Version};
use crate::record::merged::is_merged_key;
use crate::tree::Tree;
use crate::tree::store::{Entry, NewEntry};

impl Tree {
    /// Flips one bit in the in-memory value of a key. Returns `false` if the key has no value or an empty one.
    pub fn flip_value(&self, key: &[u8]) -> bool {
        self.damage(key, |entry| {
            let mut value = entry.value()?.read().ok().filter(|value| !value.is_empty())?.into_owned();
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

    /// Removes the in-memory entry of a key without leaving a tombstone. Returns `false` if the key has no entry.
    pub fn lose_key(&self, key: &[u8]) -> bool {
        self.0.applied.write().remove_entry(key)
    }

    /// Returns a function that reverts the in-memory entry of a key to its current state, which loses any write or
    /// delete in between. Returns `None` if the key has no entry.
    pub fn save_entry(&self, key: &[u8]) -> Option<impl FnOnce() + use<>> {
        let state = self.0.applied.read();
        let entry = state.find(key)?;
        let value = entry.value().map(|value| value.read().map(Vec::from)).transpose().ok()?;
        let (tree, key) = (self.clone(), key.to_vec());
        let (deadline_ms, version, lsn) = (entry.deadline_ms(), entry.version, entry.lsn);
        Some(move || {
            tree.0.applied.write().overwrite(&NewEntry::new(
                &key,
                value.as_deref(),
                deadline_ms,
                version,
                lsn,
            ));
        })
    }

    /// Returns the keys of all entries that have a value, including internal keys.
    pub fn stored_keys(&self) -> Vec<Bytes> {
        let entries = self.0.applied.read().export(None, usize::MAX);
        entries.into_iter().filter(|entry| entry.value.is_some()).map(|entry| entry.key).collect()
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
