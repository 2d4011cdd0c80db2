//! [`Tree::delete_where`]: deletes the keys of a range or prefix whose value matches a filter.
//!
//! A scan collects the matching keys in short steps, between which writers run. One transaction then checks each of them
//! again and deletes those that still match. The log records only ordinary deletes, so no other site sees the filter.

mod filter;
mod json_value;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use futures::future::BoxFuture;

pub use self::filter::ValueFilter;
use super::keys::check_range;
use crate::error::{Error, ErrorKind};
use crate::id::Version;
use crate::record::{Mutation, RecordView};
use crate::tree::gate::Access;
use crate::tree::handle::Tree;
use crate::tree::merged::KeysRead;
use crate::tree::merged::refusals::outside_interest;
use crate::tree::{Transaction, ValueType};

/// The keys that a delete by condition looks at.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeySelection {
    /// The keys that start with these bytes. An empty prefix selects the whole tree.
    Prefix(Bytes),
    /// The keys from the first (inclusive) to the second (exclusive).
    Range(Bytes, Bytes),
}

impl KeySelection {
    /// Selects the keys that start with `prefix`.
    pub fn prefix(prefix: impl Into<Bytes>) -> Self {
        Self::Prefix(prefix.into())
    }

    /// Selects the keys from `from` (inclusive) to `to` (exclusive).
    pub fn range(from: impl Into<Bytes>, to: impl Into<Bytes>) -> Self {
        Self::Range(from.into(), to.into())
    }
}

/// The result of [`Tree::delete_where`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeletedKeys {
    /// The keys that were deleted, in key order.
    pub keys: Vec<Bytes>,
    /// The version that the deletes share, or `None` if no key matched and nothing was written.
    pub version: Option<Version>,
}

/// A key that matched during the scan, with the version of its value if that was a plain one.
type Candidate = (Bytes, Option<Version>);

impl Tree {
    /// Deletes the selected keys whose value matches `filter`, as one atomic batch. Returns once the deletes are durable
    /// and visible.
    ///
    /// The filter is applied on this site only. Other sites and sinks receive an ordinary delete for each key. Writes
    /// continue while the keys are scanned: a key that stops matching meanwhile is never deleted, and one that starts
    /// matching may be missed. Collections and expired values never match.
    ///
    /// # Errors
    /// Fails like [`put`](Self::put), except that it works while memory is full. Also returns:
    /// - `Invalid` if a range is empty, or if this site does not hold all selected keys.
    /// - `TooLarge` if more than `range_delete_keys` keys match, or if their deletes exceed the size of a batch.
    ///   Nothing is deleted in that case.
    ///
    /// # Examples
    /// ```
    /// # use tidewire_core::tree::{KeySelection, ValueFilter};
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// tree.put("order-17", r#"{"status":"cancelled"}"#).await?;
    /// tree.put("order-18", r#"{"status":"paid"}"#).await?;
    ///
    /// let cancelled = ValueFilter::json_field("status", r#""cancelled""#)?;
    /// let deleted = tree.delete_where(KeySelection::prefix("order-"), cancelled).await?;
    /// assert_eq!(deleted.keys, ["order-17"]);
    /// assert!(tree.fetch("order-18").await?.is_some());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn delete_where(&self, keys: KeySelection, filter: ValueFilter) -> Result<DeletedKeys, Error> {
        self.delete_where_boxed(keys, filter).await
    }

    #[inline(never)]
    fn delete_where_boxed(
        &self,
        keys: KeySelection,
        filter: ValueFilter,
    ) -> BoxFuture<'_, Result<DeletedKeys, Error>> {
        Box::pin(async move {
            let candidates = self.find_matches(keys, &filter).await?;
            self.delete_matches(candidates, filter).await
        })
    }

    /// Returns the keys that [`delete_where`](Self::delete_where) would delete, in key order, and writes nothing.
    ///
    /// # Errors
    /// Fails like [`delete_where`](Self::delete_where) if the selection is invalid or too many keys match.
    pub async fn keys_where(&self, keys: KeySelection, filter: ValueFilter) -> Result<Vec<Bytes>, Error> {
        self.keys_where_boxed(keys, filter).await
    }

    #[inline(never)]
    fn keys_where_boxed(
        &self,
        keys: KeySelection,
        filter: ValueFilter,
    ) -> BoxFuture<'_, Result<Vec<Bytes>, Error>> {
        Box::pin(async move {
            Ok(self.find_matches(keys, &filter).await?.into_iter().map(|(key, _)| key).collect())
        })
    }

    /// Validates a selection, and returns its first key and the key after its last one.
    fn bounds_of(&self, keys: KeySelection) -> Result<(Bytes, Option<Bytes>), Error> {
        match keys {
            KeySelection::Range(from, to) => {
                check_range(&from, &to)?;
                self.check_interest(&Mutation::delete_range(from.clone(), to.clone()))?;
                Ok((from, Some(to)))
            }
            KeySelection::Prefix(prefix) => {
                if !prefix.is_empty() {
                    Self::check_key(&prefix)?;
                }
                let interest = self.interest();
                if !interest.contains(&prefix) {
                    return Err(outside_interest(&self.0.identity, &interest, true));
                }
                let last = prefix.iter().rposition(|byte| *byte < u8::MAX);
                let end = last.map(|last| Bytes::from([&prefix[..last], &[prefix[last] + 1][..]].concat()));
                Ok((prefix, end))
            }
        }
    }

    /// Scans the selected keys. Beyond the limits it only counts the matches, for the error message.
    async fn find_matches(&self, keys: KeySelection, filter: &ValueFilter) -> Result<Vec<Candidate>, Error> {
        let (first, end) = self.bounds_of(keys)?;
        self.admit(Access::Decision).await?;
        let limits = &self.0.limits;
        let (max_keys, max_bytes) =
            (limits.range_delete_keys(), limits.pending_bytes.max(limits.max_record_bytes));
        let (mut candidates, mut count, mut bytes, mut first_excess) = (Vec::new(), 0, 0, None);
        let mut next = Some(first);
        while let Some(from) = next {
            let step = || {
                let (tree, from, end, filter) = (self.clone(), from.clone(), end.clone(), filter.clone());
                self.0.tasks.blocking(move || tree.match_step(&from, end.as_deref(), &filter))
            };
            let (found, rest) = self.read_between_merges(step).await??;
            for (key, version) in found {
                (count, bytes) = (count + 1, bytes + delete_bytes(&key));
                if count <= max_keys && bytes <= max_bytes {
                    candidates.push((key, version));
                } else {
                    first_excess.get_or_insert(key);
                }
            }
            next = rest;
            tokio::task::yield_now().await;
        }
        let Some(split) = first_excess else { return Ok(candidates) };
        let excess = if count > max_keys {
            format!("range_delete_keys is {max_keys}")
        } else {
            format!("their deletes take {bytes} bytes, and a batch can have {max_bytes}")
        };
        let message = format!(
            "{count} keys match, but {excess}; nothing was deleted. Use smaller ranges: the first can end at \"{}\"",
            split.escape_ascii()
        );
        Err(Error::new(ErrorKind::TooLarge, message))
    }

    /// Returns the matches of one step of the scan, and where the next step begins.
    fn match_step(
        &self,
        from: &[u8],
        to: Option<&[u8]>,
        filter: &ValueFilter,
    ) -> Result<(Vec<Candidate>, Option<Bytes>), Error> {
        let now = self.0.clock.shown_millis();
        self.0.applied.settle();
        // The lock is released first, so that writers do not wait while the values are read and parsed.
        let (values, next) = self.0.applied.read().scan_step(from, to, now);
        let mut matching = Vec::new();
        for found in values {
            if filter.matches(&found.value.read()?) {
                matching.push((found.key, found.version));
            }
        }
        Ok((matching, next))
    }

    /// Deletes the candidates that still match, in one transaction.
    async fn delete_matches(
        &self,
        candidates: Vec<Candidate>,
        filter: ValueFilter,
    ) -> Result<DeletedKeys, Error> {
        if candidates.is_empty() {
            return self.admit_update().await.map(|()| DeletedKeys { keys: Vec::new(), version: None });
        }
        let bytes = candidates.iter().map(|(key, _)| delete_bytes(key)).sum();
        let read = KeysRead { known: Vec::new(), any: true };
        let decided = self.transact_with(bytes, &read, move |transaction| {
            let mut deleted = Vec::new();
            for (key, version) in &candidates {
                if still_matches(transaction, key, *version, &filter)? {
                    transaction.delete(key)?;
                    deleted.push(key.clone());
                }
            }
            Ok(deleted)
        });
        let decided = decided.await?;
        Ok(DeletedKeys { keys: decided.value, version: decided.version })
    }
}

fn delete_bytes(key: &[u8]) -> usize {
    RecordView::unplaced(key, None, None).record_bytes()
}

/// Checks a candidate again. Writers are waiting, so a plain value that the scan has seen is not parsed a second time.
fn still_matches(
    transaction: &Transaction<'_>,
    key: &[u8],
    scanned: Option<Version>,
    filter: &ValueFilter,
) -> Result<bool, Error> {
    let Some((info, value)) = transaction.shown(key) else { return Ok(false) };
    let is_same = info.value_type == ValueType::Plain && scanned == Some(info.version);
    Ok(is_same || !info.value_type.is_collection() && filter.matches(&transaction.read_text(value)?))
}
