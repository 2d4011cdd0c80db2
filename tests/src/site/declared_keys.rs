//! Fails a simulation in which a site writes a metadata key that belongs to no declared family.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::error::MetaError;
use tidewire_core::meta::{KeyFamily, MemMeta, MetaChange, MetaStore};

/// Collects undeclared keys, and panics when it is dropped. The site would catch a panic in the commit itself.
#[derive(Default)]
pub(super) struct KeyCheck(Arc<Mutex<BTreeSet<String>>>);

impl KeyCheck {
    /// Returns a store that writes to `inner`, and whose keys are checked.
    pub(super) fn watch(&self, inner: MemMeta) -> Arc<dyn MetaStore> {
        Arc::new(CheckedMeta { inner, undeclared: self.0.clone() })
    }
}

impl Drop for KeyCheck {
    fn drop(&mut self) {
        let keys = self.0.lock();
        assert!(keys.is_empty() || std::thread::panicking(), "declare {keys:?} in core/log/src/meta/keys.rs");
    }
}

struct CheckedMeta {
    inner: MemMeta,
    undeclared: Arc<Mutex<BTreeSet<String>>>,
}

#[async_trait]
impl MetaStore for CheckedMeta {
    async fn get(&self, key: &str) -> Result<Option<Bytes>, MetaError> {
        self.inner.get(key).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<(String, Bytes)>, MetaError> {
        self.inner.list(prefix).await
    }

    async fn commit(&self, changes: Vec<MetaChange>) -> Result<(), MetaError> {
        for change in &changes {
            if let MetaChange::Put { key, .. } = change
                && KeyFamily::find(key).is_none()
            {
                self.undeclared.lock().insert(key.clone());
            }
        }
        self.inner.commit(changes).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[should_panic(expected = "declare {\"unknown/t\"}")]
    async fn an_undeclared_key_fails_the_simulation() {
        let check = KeyCheck::default();
        let puts = ["losses/t", "unknown/t"].map(|key| MetaChange::put(key, ""));
        check.watch(MemMeta::new()).commit(puts.into()).await.expect("stored");
    }
}
