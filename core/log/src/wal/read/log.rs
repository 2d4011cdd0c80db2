//! [`Log`]: reads the recent groups from memory and older ones from the provider.

use std::sync::Arc;

use super::group_reader::{GroupReader, GroupsAhead};
use super::recent::Recent;
use crate::error::StorageError;
use crate::id::Lsn;
use crate::record::Group;
use crate::wal::provider::storage::WalStorage;

/// The read side of a log, with a cache of recent groups that all followers share.
pub struct Log {
    storage: Arc<dyn WalStorage>,
    recent: Recent,
}

impl std::fmt::Debug for Log {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Log").field("bounds", &self.storage.bounds()).finish_non_exhaustive()
    }
}

impl Log {
    /// Creates the read side of `storage`, with a cache of `recent_bytes` bytes.
    pub fn new(storage: Arc<dyn WalStorage>, recent_bytes: usize) -> Self {
        Self { storage, recent: Recent::new(recent_bytes) }
    }

    /// Changes the size of the cache, and evicts the oldest groups that no longer fit.
    pub fn resize_cache(&self, recent_bytes: usize) {
        self.recent.resize(recent_bytes);
    }

    /// Adds an applied group to the cache.
    pub fn remember(&self, group: &Arc<Group>) {
        self.recent.push(group.clone());
    }

    /// Reads about `limit` bytes of whole groups, starting with the first group that ends after `from`.
    ///
    /// # Errors
    /// Fails like [`WalStorage::read`].
    pub async fn read(&self, from: Lsn, limit: usize) -> Result<Vec<Arc<Group>>, StorageError> {
        match self.recent.read(from, limit) {
            Some(groups) => Ok(groups),
            None => self.storage.read(from, limit).await,
        }
    }

    /// Reads like [`read`](Self::read), but only from the cache. Returns `None` if the groups must be read from
    /// storage.
    pub fn recent(&self, from: Lsn, limit: usize) -> Option<Vec<Arc<Group>>> {
        self.recent.read(from, limit)
    }

    /// Returns a reader of stored groups for one follower, which reads in steps of about `step` bytes.
    pub fn reader(&self, step: usize) -> Box<dyn GroupReader> {
        self.storage.reader(step).unwrap_or_else(|| Box::new(GroupsAhead::new(self.storage.clone(), step)))
    }

    /// Returns the size of the cached groups in bytes.
    pub fn recent_bytes(&self) -> u64 {
        self.recent.bytes()
    }

    /// Returns the provider that stores the log.
    pub fn storage(&self) -> &Arc<dyn WalStorage> {
        &self.storage
    }
}
