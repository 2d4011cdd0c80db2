//! [`GroupReader`]: reads whole groups for one follower of a log, and reads ahead while the follower is behind.

use std::sync::Arc;

use async_trait::async_trait;

use super::ahead::{Ahead, Reading};
use crate::error::StorageError;
use crate::id::Lsn;
use crate::record::Group;
use crate::wal::provider::storage::WalStorage;

/// A reader that returns the groups of a log to one follower. It is called once per batch of groups, never per record.
#[async_trait]
pub trait GroupReader: Send {
    /// Returns whole groups with verified checksums, starting with the first that ends after `from`. The result is
    /// empty at the end of the log. The reader may read ahead up to `end`. Must be cancel-safe.
    ///
    /// # Errors
    /// Fails like [`read`](WalStorage::read).
    async fn next(&mut self, from: Lsn, end: Lsn) -> Result<Vec<Arc<Group>>, StorageError>;

    /// Frees the reader's memory until the next call. Used when the next groups come from elsewhere or do not exist
    /// yet.
    fn rest(&mut self);
}

/// The reader for a provider that has none of its own: it reads one stretch ahead.
pub(super) struct GroupsAhead {
    storage: Arc<dyn WalStorage>,
    /// Bytes of a stretch.
    step: usize,
    ahead: Ahead<Vec<Arc<Group>>>,
}

impl GroupsAhead {
    pub(super) fn new(storage: Arc<dyn WalStorage>, step: usize) -> Self {
        Self { storage, step, ahead: Ahead::default() }
    }
}

fn read(storage: &Arc<dyn WalStorage>, from: Lsn, step: usize) -> Reading<Vec<Arc<Group>>> {
    let storage = storage.clone();
    Box::pin(async move { storage.read(from, step).await })
}

#[async_trait]
impl GroupReader for GroupsAhead {
    async fn next(&mut self, from: Lsn, end: Lsn) -> Result<Vec<Arc<Group>>, StorageError> {
        let Self { storage, step, ahead } = self;
        let groups = ahead.take(from, || read(storage, from, *step)).await?;
        if let Some(next) = groups.last().map(|last| last.next_lsn()).filter(|next| *next < end) {
            ahead.begin(next, read(storage, next, *step)).await;
        }
        Ok(groups)
    }

    fn rest(&mut self) {
        self.ahead.clear();
    }
}
