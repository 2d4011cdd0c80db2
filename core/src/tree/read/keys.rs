//! Reads of single keys and of pages of keys.

use super::position::ReadPosition;
use crate::error::Error;
use crate::tree::handle::Tree;
use crate::tree::store::{Row, Value};

/// Some of the live keys of a tree, as they were at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The rows, in key order.
    pub rows: Vec<Row>,
    /// Whether there are more behind the last one.
    pub more: bool,
    /// Where changes begin that the rows do not show.
    pub position: ReadPosition,
}

impl Tree {
    /// Reads the value of a key, or `None` if the key does not exist.
    ///
    /// Unlike [`get`](Self::get), this call is allowed to wait and to fail. Use it in code that serves clients.
    ///
    /// # Errors
    /// None while the entries are in this process's memory. Callers must handle an error all the same.
    pub async fn fetch(&self, key: impl AsRef<[u8]>) -> Result<Option<Value>, Error> {
        Ok(self.get(key))
    }

    /// Reads the same page as [`page`](Self::page), without blocking the async runtime: a page may first have to sort the
    /// keys that were added since the last one.
    ///
    /// # Errors
    /// `Unavailable` if the read cannot run because the process is stopping.
    pub async fn fetch_page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        (limit, bytes): (usize, usize),
    ) -> Result<Page, Error> {
        let (tree, prefix, after) = (self.clone(), prefix.to_vec(), after.map(<[u8]>::to_vec));
        self.0.tasks.blocking(move || tree.page(&prefix, after.as_deref(), (limit, bytes))).await
    }

    /// The value of a key, if it is there.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<Value> {
        self.0.applied.read().get(key.as_ref(), || self.0.clock.shown_millis())
    }

    /// Live rows in key order: those with the prefix, after a key, at most `limit`. One call sees one moment.
    pub fn scan(&self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Vec<Row> {
        let now = self.0.clock.shown_millis();
        self.0.applied.settle();
        self.0.applied.read().scan(prefix, after, (limit, usize::MAX), now).0
    }

    /// A page of live rows in key order: those with the prefix, after a key, at most `limit`, and no more once their keys and
    /// values have `bytes`. All of it is of one moment, so it shows a batch whole or not at all. Writes wait while it is
    /// copied: ask for a few MiB at most.
    pub fn page(&self, prefix: &[u8], after: Option<&[u8]>, (limit, bytes): (usize, usize)) -> Page {
        let now = self.0.clock.shown_millis();
        self.0.applied.settle();
        let (mut rows, mut more, position) = {
            let state = self.0.applied.read();
            // One row beyond the limit tells whether there are more.
            let (rows, more) = state.scan(prefix, after, (limit.saturating_add(1), bytes), now);
            (rows, more, self.position_at(state.next_lsn()))
        };
        more |= rows.len() > limit;
        rows.truncate(limit);
        Page { rows, more, position }
    }
}
