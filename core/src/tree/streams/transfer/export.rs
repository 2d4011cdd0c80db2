//! [`StreamDump`]: produces the records that export one stream.

use std::collections::VecDeque;

use bytes::Bytes;
use prost::Message;

use super::image::{StreamImage, encode};
use crate::error::Error;
use crate::tree::formats::exported::{ExportedRecord, StoredRow, in_chunks};
use crate::tree::handle::Tree;
use crate::tree::streams::handle::Stream;
use crate::tree::streams::keys::{self, Part};
use crate::tree::streams::position::{StreamEpoch, StreamPosition};
use crate::tree::streams::records::read_item;

/// The maximum size of the producers and forks in one record.
const PART_BYTES: usize = 256 * 1024;

/// Returns the path of the stream that `key` belongs to, and the length of the key's prefix that names the stream.
pub(in crate::tree) fn stream_of_key(key: &[u8]) -> Option<(&str, usize)> {
    keys::parse(key).map(|(path, ..)| (path, keys::of_path(path).len()))
}

/// If `key` is the key of an item, returns the first key after all items of its epoch.
pub(in crate::tree) fn end_of_items(key: &[u8]) -> Option<Vec<u8>> {
    let (_, _, rest) = keys::parse(key).filter(|(_, _, rest)| rest.first() == Some(&(Part::Item as u8)))?;
    Some([&key[..key.len() - rest.len()], &[Part::Item as u8 + 1]].concat())
}

/// The export of one stream.
pub(in crate::tree) struct StreamDump {
    path: String,
    first_epoch: Option<StreamEpoch>,
    /// The records that come before the items.
    head: Vec<ExportedRecord>,
    /// For each epoch that has items left to export, the number of its last item.
    unread: VecDeque<(StreamEpoch, u64)>,
    /// The key of the last exported item.
    after: Option<Bytes>,
    /// The number of the first retained item when the export started.
    first: u64,
    last: Option<StreamPosition>,
    expires_at_ms: Option<u64>,
}

impl StreamDump {
    /// Prepares the export of a stream from its rows. Returns `None` for a deleted stream that no other depends on.
    /// For a key stream, `last_key` is its last item just before the rows were read.
    pub(in crate::tree) fn new(
        stream: &Stream,
        rows: Vec<StoredRow>,
        last_key: Option<StreamPosition>,
    ) -> Result<Option<Self>, Error> {
        let path = stream.path().to_owned();
        let mut image = StreamImage::of_rows(&path, rows)?;
        // A former home can still write the state of an epoch that was deleted.
        image.states.retain(|epoch, _| image.records.contains_key(epoch));
        if let Some(now) = stream.chain()?.stretches.last()
            && let Some(state) = image.states.get_mut(&now.epoch)
        {
            // The copy starts after the items that a former home has removed.
            state.first = state.first.max(now.first.min(state.last + 1));
        }
        if let Some(now) = image.chain().stretches.last()
            && let Some(last_key) = last_key.filter(|last| image.chain().holds(*last))
            && let Some(state) = image.states.get_mut(&now.epoch)
        {
            // The home may not have recorded the newest keys yet, and a dump has no tombstones to tell of them.
            let keys = state.keys.get_or_insert_default();
            keys.last = keys.last.max(last_key.number);
        }
        if let Some(now) = image.chain().stretches.last()
            && let Some(state) = image.states.get_mut(&now.epoch)
            && stream.has_expired(now, state)
        {
            // The background task has not deleted it yet. An import would otherwise restart its time to live.
            (state.first, state.deleted) = (state.last + 1, true);
        }
        let (chain, last) = (image.chain(), image.last());
        // A deleted fork is exported too, so that the import releases the items that its source retains for it.
        let is_fork = image.records.values().any(|record| record.fork.is_some());
        if image.records.is_empty() || last.is_none() && image.forks.is_empty() && !is_fork {
            return Ok(None);
        }
        let has_items = |epoch: &StreamEpoch| !chain.gone.contains(epoch) || image.forks.contains_key(epoch);
        let unread = image.states.iter().filter(|(epoch, _)| has_items(epoch));
        let unread = unread.map(|(epoch, state)| (*epoch, state.last)).collect();

        // Forks come first, because the import keeps a deleted stream only if it has one.
        let mut others: Vec<StoredRow> = image.others.iter().map(|(_, row)| row.clone()).collect();
        others.sort_by_key(|row| row.suffix.get(12) != Some(&(Part::Fork as u8)));
        let mut parts = in_chunks(others, PART_BYTES, StoredRow::encoded_len).into_iter();
        let state = encode(image.epoch_rows().chain(parts.next().unwrap_or_default()).collect());
        let mut head = vec![ExportedRecord::Stream { path: path.clone(), state }];
        head.extend(parts.map(|rows| ExportedRecord::StreamPart { path: path.clone(), state: encode(rows) }));

        Ok(Some(Self {
            path,
            first_epoch: chain.beginning().map(|own| own.epoch).or_else(|| chain.known.first().copied()),
            head,
            unread,
            after: None,
            first: last.and_then(|last| image.states.get(&last.epoch)).map_or(1, |state| state.first.max(1)),
            last,
            expires_at_ms: chain.stretches.last().and_then(|now| now.options.expires_at_ms),
        }))
    }

    /// Returns the epoch in which the stream was created.
    pub(in crate::tree) fn first_epoch(&self) -> Option<StreamEpoch> {
        self.first_epoch
    }

    /// Returns the next records, with items up to `limits` in number and bytes. The last record is the `StreamEnd`.
    pub(in crate::tree) fn next_records(
        &mut self,
        tree: &Tree,
        limits: (usize, usize),
    ) -> Result<Vec<ExportedRecord>, Error> {
        let mut records = std::mem::take(&mut self.head);
        let expires_at_ms = self.expires_at_ms;
        let Some(&(epoch, last)) = self.unread.front() else {
            let trimmed_to = self.trimmed_to(&tree.stream(&self.path))?;
            let (path, last) = (self.path.clone(), self.last);
            records.push(ExportedRecord::StreamEnd { path, last, trimmed_to, expires_at_ms });
            return Ok(records);
        };
        let prefix = keys::of_part(&self.path, epoch, Part::Item);
        let page = tree.held_page(&prefix, self.after.as_deref(), limits);
        let mut has_more = page.more;
        for row in page.rows {
            let number = row.key[prefix.len()..].try_into().map_or(u64::MAX, u64::from_be_bytes);
            if number > last {
                // It was appended after the export started.
                has_more = false;
                break;
            }
            let (position, value) =
                (StreamPosition { epoch, number }, read_item(&self.path, &row.value.read()?)?);
            records.push(ExportedRecord::Item { path: self.path.clone(), position, value, expires_at_ms });
            self.after = Some(row.key);
        }
        if !has_more {
            self.unread.pop_front();
            self.after = None;
        }
        Ok(records)
    }

    /// Returns the number below which items may have been removed before they were read.
    fn trimmed_to(&self, stream: &Stream) -> Result<Option<u64>, Error> {
        let Some(last) = self.last else { return Ok(None) };
        let first = match stream.local_info()? {
            Some(info) if stream.has_position(last)? => info.first.min(last.number + 1),
            _ => last.number + 1,
        };
        Ok((first > self.first).then_some(first))
    }
}
