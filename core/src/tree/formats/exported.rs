//! [`ExportedRecord`] and [`StoredRow`]: streams and consumers as an export carries them.

use bytes::Bytes;
use prost::Message;

use super::stream_position::StreamPosition;
use super::values::read;
use crate::error::{Error, ErrorKind};
use crate::record::Mutation;

/// The maximum number of rows in one record of an export, and in one write of an import.
const CHUNK_ROWS: usize = 1_000;

/// One record of an export. A stream is exported as one `Stream`, any number of `StreamPart`s and `Item`s, and one
/// `StreamEnd`. A source comes before its forks, and consumers come after all streams.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExportedRecord {
    /// Creates a stream without its items.
    Stream {
        /// The path of the stream.
        path: String,
        /// The encoded epochs, options, producers and forks of the stream.
        state: Bytes,
    },
    /// More producers and forks of a stream that has too many for one record.
    StreamPart {
        /// The path of the stream.
        path: String,
        /// The encoded producers and forks.
        state: Bytes,
    },
    /// An item of a stream.
    Item {
        /// The path of the stream that stores the item. Forks that share the item do not repeat it.
        path: String,
        /// The position of the item.
        position: StreamPosition,
        /// The appended data.
        value: Bytes,
        /// The time at which the stream is deleted, in milliseconds since 1970.
        expires_at_ms: Option<u64>,
    },
    /// Ends a stream. The import checks that none of its items is missing.
    StreamEnd {
        /// The path of the stream.
        path: String,
        /// The position of the last item, or `None` if the stream was deleted and is kept only for its forks.
        last: Option<StreamPosition>,
        /// Set if the stream was trimmed or deleted during the export. Items with lower numbers may be missing.
        trimmed_to: Option<u64>,
        /// The time at which the stream is deleted, in milliseconds since 1970.
        expires_at_ms: Option<u64>,
    },
    /// A consumer. A consumer with many positions takes several records.
    Consumer {
        /// The name of the consumer.
        name: String,
        /// The encoded options, positions and skipped items of the consumer.
        state: Bytes,
    },
}

/// An internal key with its value.
#[derive(Clone, PartialEq, Message)]
pub(in crate::tree) struct StoredRow {
    /// The key without the prefix that names its stream or consumer, so that a row cannot affect any other.
    #[prost(bytes = "bytes", tag = "1")]
    pub(in crate::tree) suffix: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(in crate::tree) value: Bytes,
    #[prost(uint64, optional, tag = "3")]
    pub(in crate::tree) deadline_ms: Option<u64>,
}

impl StoredRow {
    /// Returns the write that stores this row under `prefix`.
    pub(in crate::tree) fn mutation(&self, prefix: &[u8]) -> Mutation {
        let key = [prefix, &self.suffix[..]].concat();
        Mutation { deadline_ms: self.deadline_ms, ..Mutation::set(key, self.value.clone()) }
    }
}

/// Splits `rows` into chunks of at most `most_bytes`. A larger row gets a chunk of its own.
pub(in crate::tree) fn in_chunks<T>(
    rows: impl IntoIterator<Item = T>,
    most_bytes: usize,
    size_of: impl Fn(&T) -> usize,
) -> Vec<Vec<T>> {
    let (mut chunks, mut bytes) = (Vec::<Vec<T>>::new(), 0);
    for row in rows {
        let size = size_of(&row);
        bytes += size;
        match chunks.last_mut() {
            Some(chunk) if chunk.len() < CHUNK_ROWS && bytes <= most_bytes => chunk.push(row),
            _ => {
                chunks.push(vec![row]);
                bytes = size;
            }
        }
    }
    chunks
}

/// Decodes a value of an export. `name` is the stream or consumer that it belongs to.
pub(in crate::tree) fn decode<M: Message + Default>(name: &str, value: &[u8]) -> Result<M, Error> {
    read(name, value).map_err(|_| damaged(name))
}

/// Returns the error for a state that cannot be decoded.
pub(in crate::tree) fn damaged(name: &str) -> Error {
    let message = format!("the state of {name:?} is damaged, or was written by a newer version of Tidewire");
    Error::new(ErrorKind::Invalid, message)
}
