//! [`MemMeta`], an in-memory metadata store.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;

use super::contract::{MetaChange, MetaStore};
use crate::error::{MetaError, MetaErrorKind};

/// An in-memory metadata store. Clones share the store and belong to the same simulated process.
///
/// Every change is durable immediately. [`crash`](Self::crash) ends the process, after which its handles fail.
#[derive(Clone, Default)]
pub struct MemMeta(Arc<Mutex<MetaState>>);

#[derive(Clone, Default)]
struct MetaState {
    entries: BTreeMap<String, Bytes>,
    dead: bool,
}

impl MetaState {
    fn check(&self) -> Result<(), MetaError> {
        if self.dead {
            return Err(MetaError::new(
                MetaErrorKind::Closed,
                "the process that opened this store has crashed",
            ));
        }
        Ok(())
    }
}

impl MemMeta {
    /// Creates an empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// Simulates a crash and returns the store that the next process sees. All later calls on this store and its clones
    /// fail.
    #[must_use = "this store is dead from here on"]
    pub fn crash(&self) -> Self {
        let mut state = self.0.lock();
        let next = Self(Arc::new(Mutex::new(MetaState { entries: state.entries.clone(), dead: false })));
        state.dead = true;
        next
    }

    /// Returns an independent store with the same entries, like a backup.
    #[must_use]
    pub fn copy(&self) -> Self {
        Self(Arc::new(Mutex::new(self.0.lock().clone())))
    }
}

#[async_trait]
impl MetaStore for MemMeta {
    async fn get(&self, key: &str) -> Result<Option<Bytes>, MetaError> {
        let state = self.0.lock();
        state.check()?;
        Ok(state.entries.get(key).cloned())
    }

    async fn list(&self, prefix: &str) -> Result<Vec<(String, Bytes)>, MetaError> {
        let state = self.0.lock();
        state.check()?;
        let from_prefix = state.entries.range(prefix.to_owned()..);
        Ok(from_prefix
            .take_while(|(key, _)| key.starts_with(prefix))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect())
    }

    async fn commit(&self, changes: Vec<MetaChange>) -> Result<(), MetaError> {
        let mut state = self.0.lock();
        state.check()?;
        for change in &changes {
            if let MetaChange::Expect { key, value } = change
                && state.entries.get(key) != value.as_ref()
            {
                return Err(MetaError::new(MetaErrorKind::Conflict, format!("{key} has changed")));
            }
        }
        for change in changes {
            match change {
                MetaChange::Put { key, value } => drop(state.entries.insert(key, value)),
                MetaChange::Delete { key } => drop(state.entries.remove(&key)),
                MetaChange::Expect { .. } => {}
            }
        }
        Ok(())
    }
}
