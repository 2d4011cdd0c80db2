//! [`GroupReader`]: reads whole groups for one follower of a log, and reads ahead while the follower is behind.

use std::sync::Arc;

use async_trait::async_trait;

use super::ahead::{Ahead, Reading};
use crate::error::StorageError;
use crate::id::Lsn;
use crate::record::Group;
use crate::wal::provider::storage::WalStorage;

/// One follower's way through the groups of a log. Called once for each stretch of the log, never for a record.
#[async_trait]
pub trait GroupReader: Send {
    /// Whole groups from the first that reaches beyond `from`, checksums verified; none if the log ends there. What follows
    /// may be read already, as far as `end`. Cancel-safe.
    ///
    /// # Errors
    /// As [`read`](WalStorage::read).
    async fn next(&mut self, from: Lsn, end: Lsn) -> Result<Vec<Arc<Group>>, StorageError>;

    /// Frees its memory until the next call: the next groups come from elsewhere, or do not exist yet.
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
