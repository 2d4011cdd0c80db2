//! `Transfers::import_streams`: applies the records of an export.
//!
//! A record depends only on records of an earlier kind, so the records are applied kind by kind. Within a kind, all
//! streams are written concurrently and share their syncs.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::future::{BoxFuture, join_all};

use crate::error::Error;
use crate::tree::formats::exported::ExportedRecord;
use crate::tree::handle::Tree;
use crate::tree::streams::StreamPosition;

/// An error, and the index of the record that caused it.
type Rejected = (usize, Error);

/// The items of one stream.
struct Items {
    /// The index of the first item's record.
    index: usize,
    expires_at_ms: Option<u64>,
    items: Vec<(StreamPosition, Bytes)>,
}

/// Imports consecutive records of an export into `tree`.
#[inline(never)]
pub(super) fn import_streams<'a>(
    tree: &'a Tree,
    records: &'a [ExportedRecord],
) -> BoxFuture<'a, Result<(), Rejected>> {
    Box::pin(async move {
        *tree.0.streams.imported_at.lock() = Some(tokio::time::Instant::now());
        // Find conflicts first, so that they do not leave the other streams created but without their items.
        for (index, record) in records.iter().enumerate() {
            if let ExportedRecord::Stream { path, state } = record {
                tree.stream(path).check_import(state).await.map_err(|error| (index, error))?;
            }
        }
        let (mut heads, mut parts, mut ends) = (Vec::new(), Vec::new(), Vec::new());
        let (mut items, mut consumers) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        for (index, record) in records.iter().enumerate() {
            match record {
                ExportedRecord::Stream { path, state } => {
                    heads.push(indexed(index, tree.stream(path).import(state.clone())));
                }
                ExportedRecord::StreamPart { path, state } => {
                    parts.push(indexed(index, async move { tree.stream(path).import_part(state).await }));
                }
                ExportedRecord::Item { path, position, value, expires_at_ms } => {
                    let first = || Items { index, expires_at_ms: *expires_at_ms, items: Vec::new() };
                    items.entry(path).or_insert_with(first).items.push((*position, value.clone()));
                }
                ExportedRecord::StreamEnd { path, last, trimmed_to, expires_at_ms } => {
                    ends.push(indexed(index, async move {
                        tree.stream(path).finish_import(*last, *trimmed_to, *expires_at_ms).await
                    }));
                }
                ExportedRecord::Consumer { name, state } => {
                    consumers.entry(name).or_default().push((index, state));
                }
            }
        }
        let (mut item_writes, mut consumer_writes) = (Vec::new(), Vec::new());
        for (path, Items { index, expires_at_ms, items }) in items {
            let write = async move { tree.stream(path).import_items(items, expires_at_ms).await };
            item_writes.push(indexed(index, write));
        }
        for (name, states) in consumers {
            consumer_writes.push(async move {
                for (index, state) in states {
                    indexed(index, tree.consumer(name).import(state)).await?;
                }
                Ok(())
            });
        }
        all(heads).await?;
        all(parts).await?;
        all(item_writes).await?;
        all(ends).await?;
        all(consumer_writes).await
    })
}

async fn indexed(index: usize, work: impl Future<Output = Result<(), Error>>) -> Result<(), Rejected> {
    work.await.map_err(|error| (index, error))
}

/// Runs all of `work` to its end, and returns the first error.
async fn all(work: Vec<impl Future<Output = Result<(), Rejected>>>) -> Result<(), Rejected> {
    join_all(work).await.into_iter().collect()
}
