//! [`LogSelector`]: reads the records of a log that pass a filter, for one follower. The next stretch is read while the
//! follower works on one.

use std::sync::Arc;

use super::ahead::{Ahead, Reading};
use super::filter::Filter;
use super::selection::Selection;
use crate::error::StorageError;
use crate::id::Lsn;
use crate::wal::provider::storage::WalStorage;

/// Bytes of the log that a reading looks at: what it brings is less, and the position moves over all of it.
const SELECTED_BYTES: usize = 4 * 1024 * 1024;

/// One follower's way through those records of a log that a filter wants.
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
    /// A filtered reader of a log.
    pub fn new(storage: Arc<dyn WalStorage>, filter: Filter) -> Self {
        Self { storage, filter: Arc::new(filter), ahead: Ahead::default() }
    }

    /// The filter.
    pub fn filter(&self) -> &Filter {
        &self.filter
    }

    /// The matching records of the next stretch from `from` on, not beyond `end`; there may be none. The answer says
    /// where the next stretch begins, which is being read already when this returns. If that is `from`, the log ends
    /// there. Cancel-safe.
    ///
    /// # Errors
    /// As [`read_filtered`](WalStorage::read_filtered).
    pub async fn next(&mut self, from: Lsn, end: Lsn) -> Result<Selection, StorageError> {
        let Self { storage, filter, ahead } = self;
        let selection = ahead.take(from, || read(storage, filter, (from, end))).await?;
        if (from.next()..end).contains(&selection.next()) {
            ahead.begin(selection.next(), read(storage, filter, (selection.next(), end))).await;
        }
        Ok(selection)
    }

    /// Frees its memory until the next call: the next groups come from memory, or do not exist yet.
    pub fn rest(&mut self) {
        self.ahead.clear();
    }
}

fn read(storage: &Arc<dyn WalStorage>, filter: &Arc<Filter>, range: (Lsn, Lsn)) -> Reading<Selection> {
    let (storage, filter) = (storage.clone(), filter.clone());
    Box::pin(async move { storage.read_filtered(range, &filter, SELECTED_BYTES).await })
}
