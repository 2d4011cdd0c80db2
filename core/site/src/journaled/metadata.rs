//! [`JournaledMeta`]: the metadata store, which is a map in memory whose transactions are journal entries.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::error::{Error, MetaError, MetaErrorKind};
use tidewire_core::meta::{MetaChange, MetaStore};

use super::entry::{Entry, MetaWrite};
use super::handle::Shared;
use super::queue::Encoded;

/// All keys and values of a cluster's metadata.
pub type Metadata = BTreeMap<String, Bytes>;

pub(super) fn apply_writes(metadata: &mut Metadata, writes: &[MetaWrite]) {
    for (key, value) in writes {
        match value {
            Some(value) => metadata.insert(key.clone(), value.clone()),
            None => metadata.remove(key),
        };
    }
}

/// The metadata with and without the transactions that are on their way to the store.
pub(super) struct MetaMaps {
    /// What reads see.
    confirmed: Metadata,
    /// What expectations are checked against, so that transactions need not wait for each other.
    latest: Metadata,
    /// The number of transactions that only `latest` contains.
    pending: usize,
}

impl MetaMaps {
    pub(super) fn new(metadata: Metadata) -> Self {
        Self { latest: metadata.clone(), confirmed: metadata, pending: 0 }
    }

    pub(super) fn copy(&self) -> Metadata {
        self.confirmed.clone()
    }

    /// Makes the oldest pending transaction visible.
    pub(super) fn confirm(&mut self, writes: &[MetaWrite]) {
        apply_writes(&mut self.confirmed, writes);
        self.pending -= 1;
    }

    /// Returns the writes of a transaction that change something, or the key of an expectation that is not met.
    fn decide(&self, changes: Vec<MetaChange>) -> Result<Vec<MetaWrite>, String> {
        let mut writes = BTreeMap::new();
        for change in changes {
            match change {
                MetaChange::Put { key, value } => _ = writes.insert(key, Some(value)),
                MetaChange::Delete { key } => _ = writes.insert(key, None),
                MetaChange::Expect { key, value } if self.latest.get(&key) != value.as_ref() => {
                    return Err(key);
                }
                MetaChange::Expect { .. } => {}
            }
        }
        Ok(writes.into_iter().filter(|(key, value)| self.latest.get(key) != value.as_ref()).collect())
    }
}

/// The metadata store of one ownership.
pub(super) struct JournaledMeta(pub(super) Arc<Shared>);

impl JournaledMeta {
    /// Reads the confirmed map. After a resignation, it may lack transactions that the store has.
    fn read<T>(&self, read: impl FnOnce(&Metadata) -> T) -> Result<T, MetaError> {
        self.0.check_owner().map_err(|error| {
            MetaError::new(MetaErrorKind::Closed, "cannot read the metadata").with_source(error)
        })?;
        Ok(read(&self.0.meta.lock().confirmed))
    }
}

fn unstored(error: Error) -> MetaError {
    MetaError::new(MetaErrorKind::Io, "cannot store the metadata").with_source(error)
}

#[async_trait]
impl MetaStore for JournaledMeta {
    async fn get(&self, key: &str) -> Result<Option<Bytes>, MetaError> {
        self.read(|metadata| metadata.get(key).cloned())
    }

    async fn list(&self, prefix: &str) -> Result<Vec<(String, Bytes)>, MetaError> {
        self.read(|metadata| {
            let from = metadata.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
            let matching = from.take_while(|(key, _)| key.starts_with(prefix));
            matching.map(|(key, value)| (key.clone(), value.clone())).collect()
        })
    }

    async fn commit(&self, changes: Vec<MetaChange>) -> Result<(), MetaError> {
        let (submitted, unmet, has_pending) = {
            let mut maps = self.0.meta.lock();
            match maps.decide(changes) {
                Ok(writes) if !writes.is_empty() => {
                    let entry = Encoded::new(Entry::Metadata(writes.clone()));
                    let applied = self.0.submit(&mut self.0.queue.lock(), entry).map_err(unstored)?;
                    apply_writes(&mut maps.latest, &writes);
                    maps.pending += 1;
                    (Some(applied), None, true)
                }
                // Sinks store their unchanged position every second, which must not cost an idle site a request.
                decided => (None, decided.err(), maps.pending > 0),
            }
        };
        match submitted {
            Some(applied) => applied.await,
            // The decision may rest on pending transactions, so it holds only once they are confirmed.
            None if has_pending => self.0.settled().await,
            None => self.0.check_owner(),
        }
        .map_err(unstored)?;
        unmet.map_or(Ok(()), |key| {
            Err(MetaError::new(MetaErrorKind::Conflict, format!("{key} does not have the expected value")))
        })
    }
}
