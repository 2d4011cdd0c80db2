//! [`LogSelector`]: reads the records of a log that pass a filter, for one follower. The next stretch is read while the
//! follower works on one.

use std::sync::Arc;

use super::ahead::{Ahead, Reading};
use super::filter::Filter;
use super::selection::Selection;
use crate::error::StorageError;
use crate::id::Lsn;
use crate::wal::provider::storage::WalStorage;

/// The number of log bytes that one read scans. It returns fewer, but the position advances over all of them.
const SELECTED_BYTES: usize = 4 * 1024 * 1024;

/// A reader that returns the records matching a filter to one follower, and reads ahead.
pub struct LogSelector {
    storage: Arc<dyn WalStorage>,
    filter: Arc<Filter>,
    ahead: Ahead<Selection>,
}

impl std::fmt::Debug for LogSelector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogSelector").field("filter", &self.filter).finish_non_exhaustive()
    }
}

impl LogSelector {
    /// Creates a reader for the records of `storage` that match `filter`.
    pub fn new(storage: Arc<dyn WalStorage>, filter: Filter) -> Self {
        Self { storage, filter: Arc::new(filter), ahead: Ahead::default() }
    }

    /// Returns the filter.
    pub fn filter(&self) -> &Filter {
        &self.filter
    }

    /// Returns the matching records, if any, of the next part of the log in `from..end`.
    ///
    /// The result includes the position of the following part, which is already being read when this returns. If that
    /// position equals `from`, the log ends there. Cancel-safe.
    ///
    /// # Errors
    /// Fails like [`read_filtered`](WalStorage::read_filtered).
    pub async fn next(&mut self, from: Lsn, end: Lsn) -> Result<Selection, StorageError> {
        let Self { storage, filter, ahead } = self;
        let selection = ahead.take(from, || read(storage, filter, (from, end))).await?;
        if (from.next()..end).contains(&selection.next()) {
            ahead.begin(selection.next(), read(storage, filter, (selection.next(), end))).await;
        }
        Ok(selection)
    }

    /// Frees the reader's memory until the next call. Use this when the next groups come from memory or do not exist
    /// yet.
    pub fn rest(&mut self) {
        self.ahead.clear();
    }
}

fn read(storage: &Arc<dyn WalStorage>, filter: &Arc<Filter>, range: (Lsn, Lsn)) -> Reading<Selection> {
    let (storage, filter) = (storage.clone(), filter.clone());
    Box::pin(async move { storage.read_filtered(range, &filter, SELECTED_BYTES).await })
}
