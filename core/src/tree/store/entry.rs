//! [`Entry`], the stored data of one key, and [`NewEntry`], a write that sets it.

use bytes::Bytes;

use super::packed_rows::PackedRows;
use super::values::{DiskValue, FileTable, StoredValue, ValueReference, is_movable, value_digest};
use crate::id::{Lsn, Version};

pub(super) const LIVE: u8 = 1;
pub(super) const EXPIRES: u8 = 2;
pub(super) const GONE: u8 = 4;
pub(super) const PACKED: u8 = 8;
/// The value is a reference to a file. A slot has no fifth bit, but a reaped entry is never live.
pub(super) const REFERENCE: u8 = LIVE | GONE;
const DEADLINE_BYTES: usize = 8;
/// The memory that an entry occupies in addition to its key and value, in bytes.
pub(super) const ENTRY_OVERHEAD: u64 = 60;

/// A borrowed view of the winning write of one key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry<'a> {
    pub(crate) version: Version,
    /// The position in this site's log of the write that set or deleted the key.
    pub(crate) lsn: Lsn,
    pub(super) data: Data<'a>,
    pub(super) key_bytes: usize,
    /// The length of the value, or of the reference that replaces it.
    pub(super) value_bytes: usize,
    pub(super) flags: u8,
}

/// Key, value, and the deadline if there is one.
#[derive(Clone, Copy, Debug)]
pub(super) enum Data<'a> {
    /// Stored contiguously in a cell.
    Own(&'a [u8]),
    /// A row that is still in its snapshot chunk. The deadline precedes the key.
    Packed { rows: &'a PackedRows, key_at: usize, value_at: usize },
    /// Like `Own`, with a reference to one of `files` in place of the value.
    Referenced { bytes: &'a [u8], files: &'a FileTable },
}

/// Where the value of an entry is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValuePlace {
    /// There is no value, or it always stays in memory.
    Fixed,
    /// In memory, from where it can move to a file.
    Buffer,
    /// In the file with this number.
    File(u32),
}

impl<'a> Entry<'a> {
    pub(crate) fn key(&self) -> &'a [u8] {
        match self.data {
            Data::Own(bytes) | Data::Referenced { bytes, .. } => &bytes[..self.key_bytes],
            Data::Packed { rows, key_at, .. } => &rows.keys()[key_at..][..self.key_bytes],
        }
    }

    /// Whether it holds a value, expired or not.
    pub(crate) fn is_live(&self) -> bool {
        self.flags & LIVE != 0
    }

    /// The value, expired or not; None for a tombstone.
    #[inline]
    pub(crate) fn value(&self) -> Option<StoredValue<'a>> {
        self.is_live().then(|| match self.data {
            Data::Referenced { files, .. } => StoredValue::OnDisk(
                self.disk_value(files).expect("references are checked when they are loaded"),
            ),
            _ => StoredValue::Resident(self.contents()),
        })
    }

    /// The value of a key whose values never move to disk, such as a hidden entry.
    #[inline]
    pub(crate) fn resident(&self) -> Option<&'a [u8]> {
        assert!(!is_reference(self.flags), "only plain values and stream items move to disk");
        self.is_live().then(|| self.contents())
    }

    /// The value, or the encoded reference that replaces it.
    #[inline]
    pub(super) fn contents(&self) -> &'a [u8] {
        match self.data {
            Data::Own(bytes) | Data::Referenced { bytes, .. } => &bytes[self.key_bytes..][..self.value_bytes],
            Data::Packed { rows, value_at, .. } => &rows.values()[value_at..][..self.value_bytes],
        }
    }

    #[inline]
    fn reference(&self) -> Option<ValueReference> {
        if is_reference(self.flags) { ValueReference::decode(self.contents()) } else { None }
    }

    fn disk_value(&self, files: &'a FileTable) -> Option<DiskValue<'a>> {
        Some(DiskValue {
            file: &files.get(self.reference()?.file)?.file,
            encoded: self.contents().try_into().ok()?,
            key_bytes: self.key_bytes,
            version: self.version,
            deadline_ms: self.deadline_ms().unwrap_or_default(),
        })
    }

    #[inline]
    pub(super) fn value_length(&self) -> usize {
        self.reference().map_or(self.value_bytes, |reference| reference.length as usize)
    }

    pub(crate) fn place(&self) -> ValuePlace {
        match self.reference() {
            Some(reference) => ValuePlace::File(reference.file),
            None if is_movable(self.key(), self.contents()) => ValuePlace::Buffer,
            None => ValuePlace::Fixed,
        }
    }

    /// Whether its value is on disk, and known to be unreadable.
    pub(crate) fn is_damaged(&self) -> bool {
        is_reference(self.flags)
            && matches!(self.value(), Some(StoredValue::OnDisk(value)) if value.is_damaged())
    }

    /// The digest of a live entry that is not hidden. Reads no file.
    pub(crate) fn plain_digest(&self) -> Option<u128> {
        let compute = || value_digest(self.key(), self.version, self.deadline_ms(), self.contents());
        self.is_live().then(|| self.reference().map_or_else(compute, |reference| reference.digest))
    }

    /// Returns whether this plain entry holds `value`. Reads no file.
    pub(crate) fn has_value(&self, value: &[u8]) -> bool {
        self.plain_digest() == Some(value_digest(self.key(), self.version, self.deadline_ms(), value))
    }

    /// Returns the value, unless it has expired at `now`.
    pub(super) fn value_at(&self, now: u64) -> Option<StoredValue<'a>> {
        if self.deadline_ms().is_some_and(|deadline| deadline <= now) { None } else { self.value() }
    }

    /// Whether it was reaped.
    pub(crate) fn is_gone(&self) -> bool {
        self.flags & (LIVE | GONE) == GONE
    }

    /// Whether nothing of it is left.
    pub(super) fn is_vacant(&self) -> bool {
        self.is_gone() && self.key_bytes == 0
    }

    /// When it expires, in milliseconds since 1970.
    pub(crate) fn deadline_ms(&self) -> Option<u64> {
        if self.flags & EXPIRES == 0 {
            return None;
        }
        let before = match self.data {
            Data::Own(bytes) | Data::Referenced { bytes, .. } => bytes,
            Data::Packed { rows, key_at, .. } => &rows.keys()[..key_at],
        };
        let (_, deadline) = before.split_last_chunk()?;
        Some(u64::from_le_bytes(*deadline))
    }

    /// The size of the key, the value and the deadline, wherever the value is.
    pub(crate) fn bytes(&self) -> usize {
        self.key_bytes + self.value_length() + deadline_bytes(self.flags)
    }

    /// The size of the key, the deadline, and the value or its reference.
    pub(crate) fn resident_bytes(&self) -> usize {
        self.key_bytes + self.value_bytes + deadline_bytes(self.flags)
    }
}

pub(super) fn flags(live: bool, expires: bool) -> u8 {
    match (live, expires) {
        (false, _) => 0,
        (true, false) => LIVE,
        (true, true) => LIVE | EXPIRES,
    }
}

pub(super) fn is_reference(flags: u8) -> bool {
    flags & REFERENCE == REFERENCE
}

pub(super) fn deadline_bytes(flags: u8) -> usize {
    if flags & EXPIRES == 0 { 0 } else { DEADLINE_BYTES }
}

/// The contents of an entry that is about to be written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NewEntry<'a> {
    pub(super) key: &'a [u8],
    /// None for a tombstone.
    pub(super) value: Option<&'a [u8]>,
    pub(super) deadline_ms: Option<u64>,
    pub(super) version: Version,
    pub(super) lsn: Lsn,
}

impl<'a> NewEntry<'a> {
    /// A value of None is a tombstone, and a tombstone has no deadline.
    pub(crate) fn new(
        key: &'a [u8],
        value: Option<&'a [u8]>,
        deadline_ms: Option<u64>,
        version: Version,
        lsn: Lsn,
    ) -> Self {
        Self { key, value, deadline_ms: value.and(deadline_ms), version, lsn }
    }

    pub(super) fn flags(&self) -> u8 {
        flags(self.value.is_some(), self.deadline_ms.is_some())
    }
}

/// The value of a live key, with its metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Value {
    /// The value.
    pub value: Bytes,
    /// The version of the write that set it.
    pub version: Version,
    /// The time when the value expires, in milliseconds since 1970, or `None` if it never expires.
    pub deadline_ms: Option<u64>,
}

/// One row of a scan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The key.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
    /// The version of the write that set it.
    pub version: Version,
    /// The time when the value expires, in milliseconds since 1970, or `None` if it never expires.
    pub deadline_ms: Option<u64>,
}
