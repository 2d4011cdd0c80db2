//! [`StreamExport`]: reads the streams and consumers of a tree as they were at one position of its log.
//!
//! Everything that can change is copied at once. Items never change, so they are read later, page by page.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::contract::stream_keys::{SOURCE_KEYS, STREAMS};
use crate::error::Error;
use crate::record::is_saga_key;
use crate::record::merged::{AFTER_MERGED_KEYS, is_merged_key};
use crate::tree::consumers::current_rows;
use crate::tree::formats::exported::{ExportedRecord, StoredRow};
use crate::tree::formats::read_position::ReadPosition;
use crate::tree::handle::Tree;
use crate::tree::streams::{StreamDump, end_of_items, key_stream_ends, stream_of_key};

/// A page ends once it has this many records.
const PAGE_RECORDS: usize = 1_000;
/// A page ends once its records have this many bytes.
const PAGE_BYTES: usize = 1024 * 1024;

/// The rows of each stream or consumer, by path or name.
type RowsByName = Vec<(String, Vec<StoredRow>)>;

/// An export in progress.
pub struct StreamExport {
    tree: Tree,
    position: ReadPosition,
    bytes: usize,
    streams: VecDeque<StreamDump>,
    consumers: VecDeque<(String, Vec<StoredRow>)>,
}

/// Copies all keys of streams and consumers except items, under one lock. The rows have their full keys.
fn rows_without_items(tree: &Tree) -> (Vec<StoredRow>, ReadPosition) {
    tree.0.applied.settle();
    let (state, now) = (tree.0.applied.read(), tree.0.clock.shown_millis());
    let (mut rows, mut next) = (Vec::new(), Some(STREAMS.to_vec()));
    // Each walk stops at the first item of an epoch, and the next one starts after that epoch's last item.
    // Merged values are skipped in the same way.
    while let Some(from) = next.take() {
        state.walk(
            |key| key < &from[..],
            |entry| {
                let is_merged = is_merged_key(entry.key());
                next = if is_merged { Some(AFTER_MERGED_KEYS.to_vec()) } else { end_of_items(entry.key()) };
                if next.is_some() || entry.key() >= &SOURCE_KEYS[..] {
                    return false;
                }
                let deadline_ms = entry.deadline_ms();
                let is_wanted = !is_saga_key(entry.key()) && deadline_ms.is_none_or(|end| end > now);
                if let Some(value) = entry.resident().filter(|_| is_wanted) {
                    let [suffix, value] = [entry.key(), value].map(Bytes::copy_from_slice);
                    rows.push(StoredRow { suffix, value, deadline_ms });
                }
                true
            },
        );
    }
    (rows, tree.position_at(state.next_lsn()))
}

impl StreamExport {
    /// Copies the state of all streams and consumers. Blocks.
    pub(super) fn new(tree: &Tree) -> Result<Self, Error> {
        let last_keys = key_stream_ends(tree);
        let (rows, position) = rows_without_items(tree);
        let bytes = rows.iter().map(|row| row.suffix.len() + row.value.len()).sum();
        let (mut streams, consumers) = (RowsByName::new(), current_rows(&rows));
        for row in rows {
            let Some((name, prefix_bytes)) = stream_of_key(&row.suffix) else { continue };
            let shortened = StoredRow { suffix: row.suffix.slice(prefix_bytes..), ..row.clone() };
            match streams.last_mut() {
                Some((last, rows)) if last.as_str() == name => rows.push(shortened),
                _ => streams.push((name.to_owned(), vec![shortened])),
            }
        }
        let mut dumps = Vec::new();
        for (path, rows) in streams {
            dumps.extend(StreamDump::new(&tree.stream(&*path), rows, last_keys.get(&*path).copied())?);
        }
        // A fork is newer than its source, so this puts sources first.
        dumps.sort_by_key(StreamDump::first_epoch);
        Ok(Self { tree: tree.clone(), position, bytes, streams: dumps.into(), consumers: consumers.into() })
    }

    /// Returns the position of the first change that the export does not reflect.
    pub fn position(&self) -> &ReadPosition {
        &self.position
    }

    /// Returns the size of the copied state in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the next records, or no records at the end. Blocks.
    ///
    /// # Errors
    /// Fails if an item or a consumer was written by a newer version of Tidewire, or an item cannot be read from disk.
    pub fn next_page(&mut self) -> Result<Vec<ExportedRecord>, Error> {
        let (mut page, mut bytes) = (Vec::new(), 0);
        while page.len() < PAGE_RECORDS && bytes < PAGE_BYTES {
            let records = if let Some(stream) = self.streams.front_mut() {
                let records = stream.next_records(&self.tree, (PAGE_RECORDS, PAGE_BYTES))?;
                if matches!(records.last(), Some(ExportedRecord::StreamEnd { .. })) {
                    self.streams.pop_front();
                }
                records
            } else if let Some((name, rows)) = self.consumers.pop_front() {
                self.tree.consumer(name).export(rows)?
            } else {
                break;
            };
            bytes += records.iter().map(payload_bytes).sum::<usize>();
            page.extend(records);
        }
        Ok(page)
    }
}

fn payload_bytes(record: &ExportedRecord) -> usize {
    match record {
        ExportedRecord::Stream { state, .. }
        | ExportedRecord::StreamPart { state, .. }
        | ExportedRecord::Consumer { state, .. } => state.len(),
        ExportedRecord::Item { value, .. } => value.len(),
        ExportedRecord::StreamEnd { .. } => 0,
    }
}
