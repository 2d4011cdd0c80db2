//! Reads of single keys and of pages of keys.

use bytes::Bytes;

use crate::clock::HybridClock;
use crate::contract::stream_keys::is_stream_key;
use crate::error::Error;
use crate::id::Version;
use crate::tree::formats::read_position::ReadPosition;
use crate::tree::gate::Access;
use crate::tree::handle::Tree;
use crate::tree::store::{HeldEntry, HeldRow, HeldValue, Row, Value, ValueType, value_digest};
use crate::tree::write::applied_state::AppliedState;

/// A page of live keys, all read at the same point in time.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Page {
    /// The rows, in key order.
    pub rows: Vec<Row>,
    /// Whether more rows follow the last one.
    pub more: bool,
    /// Whether the prefix also covers keys outside this site's interest, which the rows lack.
    pub is_partial: bool,
    /// The position of the first change that the rows do not reflect. Pass it to [`Tree::changes_from`] to follow later
    /// changes.
    pub position: ReadPosition,
}

/// A [`Page`] without its values.
#[derive(Debug)]
pub struct KeyPage {
    /// The keys, in order.
    pub rows: Vec<KeyVersion>,
    /// Whether more keys follow the last one.
    pub more: bool,
}

/// A [`Row`] without its value.
#[derive(Debug)]
pub struct KeyVersion {
    /// The key.
    pub key: Bytes,
    /// The version of the write that set it.
    pub version: Version,
}

/// A [`Page`] whose values have not been read yet.
pub(in crate::tree) struct HeldPage {
    pub(in crate::tree) rows: Vec<HeldRow>,
    pub(in crate::tree) more: bool,
    is_partial: bool,
    types: Vec<ValueType>,
    position: ReadPosition,
}

impl HeldPage {
    pub(super) fn read(self) -> Result<(Page, Vec<ValueType>), Error> {
        let rows = self.rows.into_iter().map(HeldRow::read).collect::<Result<_, _>>()?;
        Ok((Page { rows, more: self.more, is_partial: self.is_partial, position: self.position }, self.types))
    }
}

/// Unwraps a read for a method that cannot return an error. An unreadable value must never pass for an absent one.
#[track_caller]
fn expect_readable<T>(read: Result<T, Error>) -> T {
    read.expect("a value on disk is unreadable, and this method cannot return the error")
}

/// Reads the live keys of a tree, for the parts that need nothing else of it.
#[derive(Clone, Copy)]
pub(in crate::tree) struct KeyReader<'t> {
    pub(in crate::tree) applied: &'t AppliedState,
    clock: &'t HybridClock,
}

impl KeyReader<'_> {
    /// See [`Tree::local_value`]. Use this only for keys that never move to disk.
    pub(in crate::tree) fn get(self, key: impl AsRef<[u8]>) -> Option<Value> {
        self.held(key.as_ref()).map(|found| expect_readable(found.read()))
    }

    /// Like [`get`](Self::get), but reads no file.
    pub(in crate::tree) fn held(self, key: &[u8]) -> Option<HeldEntry> {
        self.applied.read().visible(key, || self.clock.shown_millis()).map(|(value, _)| value)
    }

    /// See [`Tree::local_rows`]. Use this only for keys that never move to disk.
    pub(in crate::tree) fn scan(self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Vec<Row> {
        self.held_rows(prefix, after, limit).into_iter().map(|row| expect_readable(row.read())).collect()
    }

    /// Returns the first key that a scan would find, and reads no file.
    pub(in crate::tree) fn first_key(self, prefix: &[u8], after: Option<&[u8]>) -> Option<Bytes> {
        self.held_rows(prefix, after, 1).pop().map(|row| row.key)
    }

    fn held_rows(self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Vec<HeldRow> {
        self.applied.prepare_scan(prefix, after, (limit, usize::MAX), || self.clock.shown_millis());
        let state = self.applied.read();
        state.scan_visible(prefix, after, (limit, usize::MAX), self.clock.shown_millis()).0
    }
}

impl Tree {
    pub(in crate::tree) fn key_reader(&self) -> KeyReader<'_> {
        let inner = &**self.0;
        KeyReader { applied: &inner.applied, clock: &inner.clock }
    }

    /// Reads the value of a key, or `None` if the key does not exist or has expired. The call waits while a seed is
    /// being merged, so it never shows part of a batch.
    ///
    /// A counter is returned as decimal text, and a collection as a summary such as `{"type":"set","count":3}`. Pages
    /// show them in the same way. Use [`fetch_typed`](Self::fetch_typed) to distinguish them from plain values.
    ///
    /// # Errors
    /// - `Unavailable` after a wait of a few seconds if the tree is known to be incomplete, as during its first catch-up.
    ///   Also if another node may have taken this site over, or the merge of a seed takes too long.
    /// - `Invalid` if the key is outside this site's interest.
    /// - `Conflict` if a newer version of Tidewire wrote a part of a merged value.
    /// - For a value on disk, `Corrupt` if it is damaged and `Unavailable` if the disk fails.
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

    /// Reads a page of live rows whose keys start with `prefix`, in key order. If `after` is set, the page starts
    /// after that key.
    ///
    /// The page ends after `limit` rows, or once its keys and values total at least `bytes`. A limit of 0 counts as 1,
    /// so a page with [`more`](Page::more) always has a last row to continue from.
    ///
    /// All rows are read at the same point in time, so a page never shows part of an atomic batch's effect. Writes wait
    /// while the page is copied, so request a few MiB at most. A read first sorts the keys that were added since the
    /// previous one, which can be slow.
    ///
    /// # Errors
    /// Fails like [`fetch`](Self::fetch). Returns `Invalid` only if this site stores no key with the prefix, and otherwise
    /// sets [`is_partial`](Page::is_partial). Returns `Unavailable` if the process is stopping.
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
        self.admit(Access::Read).await?;
        self.check_covers_prefix(prefix)?;
        self.salvage_page(prefix, after, limits).await
    }

    /// Like [`fetch_typed_page`](Self::fetch_typed_page), but also reads a tree that is known to be incomplete.
    ///
    /// # Errors
    /// Fails like [`fetch_page`](Self::fetch_page) otherwise.
    #[doc(hidden)]
    pub async fn salvage_page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limits: (usize, usize),
    ) -> Result<(Page, Vec<ValueType>), Error> {
        let read = || {
            let (tree, prefix, after) = (self.clone(), prefix.to_vec(), after.map(<[u8]>::to_vec));
            self.0.tasks.blocking(move || tree.held_page(&prefix, after.as_deref(), limits).read())
        };
        self.read_between_merges(read).await?
    }

    /// Returns a page of keys without the checks of [`fetch_key_page`](Self::fetch_key_page), and reads no file.
    #[doc(hidden)]
    pub fn key_page(&self, prefix: &[u8], after: Option<&[u8]>, limits: (usize, usize)) -> KeyPage {
        let HeldPage { rows, more, .. } = self.held_page(prefix, after, limits);
        KeyPage {
            rows: rows.into_iter().map(|row| KeyVersion { key: row.key, version: row.version }).collect(),
            more,
        }
    }

    /// Returns the keys of a [`fetch_page`](Self::fetch_page).
    ///
    /// # Errors
    /// Fails like `fetch_page`, but never because of a value.
    #[doc(hidden)]
    pub async fn fetch_key_page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limits: (usize, usize),
    ) -> Result<KeyPage, Error> {
        self.admit(Access::Read).await?;
        let read = || {
            let (tree, prefix, after) = (self.clone(), prefix.to_vec(), after.map(<[u8]>::to_vec));
            self.0.tasks.blocking(move || tree.key_page(&prefix, after.as_deref(), limits))
        };
        self.read_between_merges(read).await
    }

    /// Returns the version of a stream item or another internal key if it exists, and reads no file.
    pub(in crate::tree) fn stored_version(&self, key: impl AsRef<[u8]>) -> Option<Version> {
        self.0.applied.read().plain(key.as_ref(), || self.0.clock.shown_millis()).map(|plain| plain.version)
    }

    /// Returns the version of the snapshot row with this key, which may be a delete, and reads no file.
    #[doc(hidden)]
    pub fn row_version(&self, key: &[u8]) -> Option<Version> {
        let state = self.0.applied.read();
        state.entries_of(key).iter().map(|entry| entry.version).max().filter(|_| !is_stream_key(key))
    }

    /// Returns whether [`local_value`](Self::local_value) would find `value`. A value on disk is compared by its digest.
    #[doc(hidden)]
    pub fn has_value(&self, key: &[u8], value: Option<&[u8]>) -> bool {
        let state = self.0.applied.read();
        let Some((found, _)) = state.visible(key, || self.0.clock.shown_millis()) else {
            return value.is_none();
        };
        value.is_some_and(|value| match found.value {
            HeldValue::Resident(stored) => stored == value,
            // The digest covers the deadline that was written with the value, and not a later one.
            HeldValue::OnDisk(stored) => state.find(key).is_some_and(|entry| {
                stored.digest() == value_digest(key, entry.version, entry.deadline_ms(), value)
            }),
        })
    }

    pub(in crate::tree) fn held_page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        (limit, bytes): (usize, usize),
    ) -> HeldPage {
        let (limit, bytes) = (limit.max(1), bytes.max(1));
        self.0
            .applied
            .prepare_scan(prefix, after, (limit.saturating_add(1), bytes), || self.0.clock.shown_millis());
        let (state, now) = (self.0.applied.read(), self.0.clock.shown_millis());
        // One row beyond the limit tells whether there are more.
        let (mut rows, mut more) = state.scan_visible(prefix, after, (limit.saturating_add(1), bytes), now);
        more |= rows.len() > limit;
        rows.truncate(limit);
        let info =
            |row: &HeldRow| state.has_merged_values().then(|| state.parts(&row.key).info(now)).flatten();
        let types =
            rows.iter().map(|row| info(row).map_or(ValueType::Plain, |info| info.value_type)).collect();
        let is_partial = !state.interest().contains(prefix);
        HeldPage { rows, more, is_partial, types, position: self.position_at(state.next_lsn()) }
    }
}
