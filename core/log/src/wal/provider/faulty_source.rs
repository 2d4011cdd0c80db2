//! [`FaultySource`], which adds fault injection to the logs of any source.

use std::sync::Arc;

use async_trait::async_trait;

use super::faults::WalFaults;
use super::faulty::FaultyStorage;
use super::identity::LogIdentity;
use crate::error::StorageError;
use crate::id::{Lsn, TreeName};
use crate::tasks::Tasks;
use crate::wal::{FoundLog, LogSource, LogStart, Mirror, Visitor};

/// A log source that forwards calls to another source, and wraps each opened log in a [`FaultyStorage`].
pub struct FaultySource {
    inner: Arc<dyn LogSource>,
    faults: WalFaults,
    tasks: Tasks,
}

impl FaultySource {
    /// Wraps `inner`. Delayed calls and results run on `tasks`.
    pub fn new(inner: Arc<dyn LogSource>, faults: WalFaults, tasks: Tasks) -> Self {
        Self { inner, faults, tasks }
    }
}

#[async_trait]
impl LogSource for FaultySource {
    fn name(&self) -> &str {
        self.inner.name()
    }

    fn location(&self, tree: &TreeName) -> String {
        self.inner.location(tree)
    }

    async fn find(&self, tree: &TreeName) -> Result<Option<FoundLog>, StorageError> {
        self.inner.find(tree).await
    }

    async fn open(&self, new: LogIdentity, from: Lsn, visit: Visitor) -> Result<LogStart, StorageError> {
        let opened = self.inner.open(new, from, visit).await?;
        let storage = FaultyStorage::new(opened.storage, self.faults.clone(), self.tasks.clone());
        Ok(LogStart { storage: Arc::new(storage), ..opened })
    }

    async fn remove(&self, tree: &TreeName) -> Result<(), StorageError> {
        self.inner.remove(tree).await
    }

    async fn estimate_replay_bytes(&self, tree: &TreeName, from: Lsn) -> Option<u64> {
        self.inner.estimate_replay_bytes(tree, from).await
    }

    fn mirror(&self) -> Option<Arc<dyn Mirror>> {
        self.inner.mirror()
    }
}
