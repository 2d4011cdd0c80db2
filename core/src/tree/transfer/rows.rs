//! [`StoredRow`]: an internal key of a stream or consumer, as an export carries it.

use bytes::Bytes;
use prost::Message;

use crate::error::{Error, ErrorKind};
use crate::record::Mutation;
use crate::tree::streams::read;

/// The maximum number of rows in one record of an export, and in one write of an import.
const CHUNK_ROWS: usize = 1_000;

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
