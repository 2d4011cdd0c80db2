//! Reads of single keys and of pages of keys.

use crate::clock::HybridClock;
use crate::error::Error;
use crate::tree::formats::read_position::ReadPosition;
use crate::tree::handle::Tree;
use crate::tree::store::{Row, Value, ValueType};
use crate::tree::write::applied_state::AppliedState;

/// A page of live keys, all read at the same point in time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The rows, in key order.
    pub rows: Vec<Row>,
    /// Whether more rows follow the last one.
    pub more: bool,
    /// The position of the first change that the rows do not reflect. Pass it to [`Tree::changes_from`] to follow later
    /// changes.
    pub position: ReadPosition,
}

/// Reads the live keys of a tree, for the parts that need nothing else of it.
#[derive(Clone, Copy)]
pub(in crate::tree) struct KeyReader<'t> {
    pub(in crate::tree) applied: &'t AppliedState,
    clock: &'t HybridClock,
}

impl KeyReader<'_> {
    /// See [`Tree::get`].
    pub(in crate::tree) fn get(self, key: impl AsRef<[u8]>) -> Option<Value> {
        self.applied.read().visible(key.as_ref(), || self.clock.shown_millis()).map(|(value, _)| value)
    }

    /// See [`Tree::scan`].
    pub(in crate::tree) fn scan(self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Vec<Row> {
        let now = self.clock.shown_millis();
        self.applied.settle();
        self.applied.read().scan_visible(prefix, after, (limit, usize::MAX), now).0
    }
}

impl Tree {
    pub(in crate::tree) fn key_reader(&self) -> KeyReader<'_> {
        let inner = &**self.0;
        KeyReader { applied: &inner.applied, clock: &inner.clock }
    }

    /// Reads the value of a key, or `None` if the key does not exist.
    ///
    /// Unlike [`get`](Self::get), this call is allowed to wait and to fail. Use it in code that serves clients. It
    /// waits while a seed is being merged, when `get` and [`scan`](Self::scan) may show only some keys of a batch.
    ///
    /// # Errors
    /// Returns `Conflict` if a newer version of Tidewire wrote a part of a merged value, and `Unavailable` if another
    /// node may have taken this site over or the merge of a seed takes too long.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// let version = tree.put("order-17", "paid").await?;
    ///
    /// let found = tree.fetch("order-17").await?.expect("the key was just written");
    /// assert_eq!(found.value, "paid");
    /// assert_eq!(found.version, version);
    /// assert_eq!(tree.fetch("order-18").await?, None);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn fetch(&self, key: impl AsRef<[u8]>) -> Result<Option<Value>, Error> {
        Ok(self.fetch_typed(key).await?.map(|(value, _)| value))
    }

    /// Reads the same page as [`page`](Self::page), without blocking the async runtime. Reading a page can be slow,
    /// because it first sorts the keys that were added since the previous read.
    ///
    /// # Errors
    /// Returns `Unavailable` if the read cannot run because the process is stopping, if another node may have
    /// taken this site over, or if the merge of a seed takes too long.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// for key in ["order-3", "order-1", "user-1", "order-2"] {
    ///     tree.put(key, "value").await?;
    /// }
    /// let limits = (2, 1 << 20); // two rows or about 1 MiB per page
    ///
    /// let first = tree.fetch_page(b"order-", None, limits).await?;
    /// let keys: Vec<_> = first.rows.iter().map(|row| &row.key).collect();
    /// assert_eq!(keys, ["order-1", "order-2"]);
    /// assert!(first.more);
    ///
    /// // To get the next page, pass the last key of this one.
    /// let after = first.rows.last().map(|row| &row.key[..]);
    /// let second = tree.fetch_page(b"order-", after, limits).await?;
    /// let keys: Vec<_> = second.rows.iter().map(|row| &row.key).collect();
    /// assert_eq!(keys, ["order-3"]);
    /// assert!(!second.more);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn fetch_page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        (limit, bytes): (usize, usize),
    ) -> Result<Page, Error> {
        Ok(self.fetch_typed_page(prefix, after, (limit, bytes)).await?.0)
    }

    /// Like [`fetch_page`](Self::fetch_page), but also returns the type of each row.
    ///
    /// # Errors
    /// Fails like [`fetch_page`](Self::fetch_page).
    pub async fn fetch_typed_page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limits: (usize, usize),
    ) -> Result<(Page, Vec<ValueType>), Error> {
        let read = || {
            let (tree, prefix, after) = (self.clone(), prefix.to_vec(), after.map(<[u8]>::to_vec));
            self.0.tasks.blocking(move || tree.typed_page(&prefix, after.as_deref(), limits))
        };
        self.read_between_merges(read).await
    }

    /// Returns the value of a key, or `None` if the key does not exist or has expired.
    ///
    /// A counter is returned as decimal text, and a collection as a summary such as `{"type":"set","count":3}`. Scans
    /// show them in the same way. Use [`fetch_typed`](Self::fetch_typed) to distinguish them from plain values.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// tree.put("order-17", "paid").await?;
    /// assert_eq!(tree.get("order-17").unwrap().value, "paid");
    ///
    /// tree.delete("order-17").await?;
    /// assert_eq!(tree.get("order-17"), None);
    /// # Ok(())
    /// # }
    /// ```
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<Value> {
        self.key_reader().get(key)
    }

    /// Returns up to `limit` live rows whose keys start with `prefix`, in key order. If `after` is set, the scan starts
    /// after that key. All rows are read at the same point in time.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// for key in ["order-2", "user-1", "order-1"] {
    ///     tree.put(key, "value").await?;
    /// }
    /// let keys: Vec<_> = tree.scan(b"order-", None, 10).into_iter().map(|row| row.key).collect();
    /// assert_eq!(keys, ["order-1", "order-2"]);
    /// # Ok(())
    /// # }
    /// ```
    pub fn scan(&self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Vec<Row> {
        self.key_reader().scan(prefix, after, limit)
    }

    /// Returns a page of live rows whose keys start with `prefix`, in key order. If `after` is set, the page starts
    /// after that key.
    ///
    /// The page ends after `limit` rows, or once its keys and values total at least `bytes`. A limit of 0 counts as 1,
    /// so a page with [`more`](Page::more) always has a last row to continue from.
    ///
    /// All rows are read at the same point in time, so a page never shows part of an atomic batch's effect, unless a
    /// seed is being merged. Writes wait while the page is copied, so request a few MiB at most. See
    /// [`fetch_page`](Self::fetch_page) for an example.
    pub fn page(&self, prefix: &[u8], after: Option<&[u8]>, (limit, bytes): (usize, usize)) -> Page {
        self.typed_page(prefix, after, (limit, bytes)).0
    }

    fn typed_page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        (limit, bytes): (usize, usize),
    ) -> (Page, Vec<ValueType>) {
        let (limit, bytes) = (limit.max(1), bytes.max(1));
        let now = self.0.clock.shown_millis();
        self.0.applied.settle();
        let state = self.0.applied.read();
        // One row beyond the limit tells whether there are more.
        let (mut rows, mut more) = state.scan_visible(prefix, after, (limit.saturating_add(1), bytes), now);
        more |= rows.len() > limit;
        rows.truncate(limit);
        let info = |row: &Row| state.has_merged_values().then(|| state.parts(&row.key).info(now)).flatten();
        let types =
            rows.iter().map(|row| info(row).map_or(ValueType::Plain, |info| info.value_type)).collect();
        (Page { rows, more, position: self.position_at(state.next_lsn()) }, types)
    }
}
