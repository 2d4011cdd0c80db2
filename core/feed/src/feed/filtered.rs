//! [`FeedOptions`] and [`FilteredBatch`]: reads that return only the records that match a filter.

use super::cursor::Cursor;
use crate::wal::{Filter, Selection};

/// The options of a filtered read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FeedOptions {
    /// Selects records by header and key. Values are not inspected, and skipped records use no memory.
    pub filter: Filter,
}

/// A range of the log and the records in it that match a filter. The cursor advances even if none match.
#[derive(Clone, Debug)]
pub struct FilteredBatch {
    selection: Selection,
    start: Cursor,
    end: Cursor,
}

impl FilteredBatch {
    /// Creates a batch of the matching records between `start` and `end`.
    #[doc(hidden)]
    pub fn new(selection: Selection, start: Cursor, end: Cursor) -> Self {
        Self { selection, start, end }
    }

    /// Returns the matching records, in log order.
    pub fn selection(&self) -> &Selection {
        &self.selection
    }

    /// Returns the cursor at which the batch starts.
    pub fn start(&self) -> Cursor {
        self.start
    }

    /// Returns the cursor from which to resume after this batch.
    pub fn end(&self) -> Cursor {
        self.end
    }
}
