//! [`StateRow`]: snapshot rows, for consumers that need data that is not in the log.

use bytes::Bytes;

use crate::id::Version;

/// A snapshot row: the current state of a key whose last write came from a seed or was trimmed from the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateRow {
    /// The key.
    pub key: Bytes,
    /// The value, or `None` if the key was deleted.
    pub value: Option<Bytes>,
    /// When the value expires, in milliseconds since 1970.
    pub deadline_ms: Option<u64>,
    /// The version of the last write or delete.
    pub version: Version,
}

impl StateRow {
    /// Returns the combined size of the key and the value in bytes.
    pub fn bytes(&self) -> u64 {
        (self.key.len() + self.value.as_ref().map_or(0, Bytes::len)) as u64
    }
}

/// A page of snapshot rows in key order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StateRows {
    /// The rows. A page can be empty even if more pages follow.
    pub rows: Vec<StateRow>,
    /// The key after which the next page starts, or `None` if this is the last page.
    pub after: Option<Bytes>,
}
