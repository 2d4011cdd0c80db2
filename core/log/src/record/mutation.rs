//! [`Mutation`], a requested change to a key that has no position in the log yet.

use bytes::Bytes;

use super::error::FormatError;
use super::view::RecordView;

/// The effect of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(u8)]
pub enum Kind {
    /// Sets a key to a value.
    Set = 1,
    /// Deletes a key.
    Delete = 2,
    /// Deletes the keys in a range that have a lower version, including writes that arrive later.
    DeleteRange = 3,
    /// A maintenance record of the local log, which is never replicated.
    Mark = 4,
}

impl Kind {
    /// Decodes a kind from its byte.
    ///
    /// # Errors
    /// Returns `Kind` for an unknown byte, so that data from a newer version is rejected instead of misread.
    pub fn from_byte(byte: u8) -> Result<Self, FormatError> {
        match byte {
            1 => Ok(Self::Set),
            2 => Ok(Self::Delete),
            3 => Ok(Self::DeleteRange),
            4 => Ok(Self::Mark),
            other => Err(FormatError::Kind(other)),
        }
    }
}

/// A change to one key or to a range of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mutation {
    /// The effect on the key.
    pub kind: Kind,
    /// The key, or the first key of a range.
    pub key: Bytes,
    /// The exclusive end of a range.
    pub end_key: Option<Bytes>,
    /// The new value; empty for a delete.
    pub value: Bytes,
    /// The time at which the value expires, in milliseconds since the Unix epoch.
    pub deadline_ms: Option<u64>,
}

impl Mutation {
    /// Creates a mutation that sets a key.
    pub fn set(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self { kind: Kind::Set, key: key.into(), end_key: None, value: value.into(), deadline_ms: None }
    }

    /// Creates a mutation that deletes a key.
    pub fn delete(key: impl Into<Bytes>) -> Self {
        Self { kind: Kind::Delete, ..Self::set(key, Bytes::new()) }
    }

    /// Creates a mutation that deletes the keys in the range `from..to`.
    pub fn delete_range(from: impl Into<Bytes>, to: impl Into<Bytes>) -> Self {
        Self { kind: Kind::DeleteRange, end_key: Some(to.into()), ..Self::set(from, Bytes::new()) }
    }

    /// Returns the size of the encoded record in bytes.
    pub fn record_bytes(&self) -> usize {
        self.view().record_bytes()
    }

    /// Returns the mutation as a record that has no partition and no HLC yet.
    #[doc(hidden)]
    #[inline]
    pub fn view(&self) -> RecordView<'_> {
        let record = RecordView::unplaced(&self.key, Some(&self.value), self.deadline_ms);
        RecordView { kind: self.kind, end_key: self.end_key.as_deref(), ..record }
    }
}
