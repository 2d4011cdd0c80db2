//! Copies the streams and consumers of a tree to another tree, as a sequence of [`ExportedRecord`]s.
//!
//! `export` produces the records and `import` applies them. The parts that know how streams and consumers are stored
//! are in the `transfer` modules next to those types. `collections` does the same for the elements of collections.

mod collections;
mod export;
mod import;
mod rows;
#[cfg(test)]
mod tests;

use bytes::Bytes;
pub use collections::{CollectionExport, ElementRecord};
pub use export::StreamExport;
pub(super) use rows::{StoredRow, damaged, decode, in_chunks};

use super::streams::StreamPosition;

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
