//! The forms of a value: [`StoredValue`] borrows from the locked state, and [`HeldValue`] outlives the lock.
//!
//! Files never change, so a [`ValueHandle`] returns the value of the moment at which it was taken.

#[cfg(any(test, feature = "test-util"))]
use std::borrow::Cow;
use std::sync::Arc;

use bytes::{Buf, Bytes};

use super::file::ValueFile;
use super::reference::{REFERENCE_BYTES, ValueReference, value_digest};
use crate::error::Error;
use crate::id::Version;

/// The value of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StoredValue<'a> {
    Resident(&'a [u8]),
    OnDisk(DiskValue<'a>),
}

impl<'a> StoredValue<'a> {
    #[inline]
    pub(crate) fn len(self) -> usize {
        match self {
            Self::Resident(bytes) => bytes.len(),
            Self::OnDisk(value) => value.len(),
        }
    }

    /// Returns the bytes if they are in memory.
    #[inline]
    pub(crate) fn resident(self) -> Option<&'a [u8]> {
        if let Self::Resident(bytes) = self { Some(bytes) } else { None }
    }

    /// Copies the bytes or takes a handle. Reads no file.
    #[inline]
    pub(crate) fn hold(self) -> HeldValue {
        match self {
            Self::Resident(bytes) => HeldValue::Resident(Bytes::copy_from_slice(bytes)),
            Self::OnDisk(value) => HeldValue::OnDisk(value.handle()),
        }
    }

    /// Returns the bytes. Blocks if they are on disk.
    #[cfg(any(test, feature = "test-util"))]
    pub(crate) fn read(self) -> Result<Cow<'a, [u8]>, Error> {
        match self {
            Self::Resident(bytes) => Ok(Cow::Borrowed(bytes)),
            Self::OnDisk(value) => Ok(Cow::Owned(value.handle().read()?.into())),
        }
    }
}

/// A value in a file, with the fields of its entry that its checksum covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DiskValue<'a> {
    pub(crate) file: &'a Arc<ValueFile>,
    /// The encoded reference.
    pub(crate) encoded: &'a [u8; REFERENCE_BYTES],
    pub(in crate::tree::store) key_bytes: usize,
    pub(in crate::tree::store) version: Version,
    /// Zero if there is no deadline.
    pub(in crate::tree::store) deadline_ms: u64,
}

impl DiskValue<'_> {
    pub(crate) fn reference(self) -> ValueReference {
        ValueReference::decode(self.encoded).expect("the array has the length of a reference")
    }

    pub(crate) fn len(self) -> usize {
        self.reference().length as usize
    }

    pub(crate) fn digest(self) -> u128 {
        self.reference().digest
    }

    /// Returns whether the value is known to be unreadable.
    pub(crate) fn is_damaged(self) -> bool {
        self.file.is_damaged(self.reference(), self.key_bytes)
    }

    pub(crate) fn handle(self) -> ValueHandle {
        let Self { file, encoded, key_bytes, version, deadline_ms } = self;
        ValueHandle { file: file.clone(), encoded: *encoded, key_bytes, version, deadline_ms }
    }
}

/// A value that was taken from the state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HeldValue {
    Resident(Bytes),
    OnDisk(ValueHandle),
}

impl From<Bytes> for HeldValue {
    fn from(bytes: Bytes) -> Self {
        Self::Resident(bytes)
    }
}

impl HeldValue {
    pub(crate) fn len(&self) -> usize {
        self.as_stored().len()
    }

    /// Returns the bytes if they are in memory.
    pub(crate) fn resident(&self) -> Option<&Bytes> {
        if let Self::Resident(bytes) = self { Some(bytes) } else { None }
    }

    pub(crate) fn as_stored(&self) -> StoredValue<'_> {
        match self {
            Self::Resident(bytes) => StoredValue::Resident(bytes),
            Self::OnDisk(handle) => StoredValue::OnDisk(handle.borrowed()),
        }
    }

    /// Returns the bytes. Blocks if they are on disk.
    #[inline]
    pub(crate) fn read(self) -> Result<Bytes, Error> {
        match self {
            Self::Resident(bytes) => Ok(bytes),
            Self::OnDisk(handle) => handle.read(),
        }
    }

    /// Returns the bytes without blocking the thread.
    pub(crate) async fn fetch(self) -> Result<Bytes, Error> {
        match self {
            Self::Resident(bytes) => Ok(bytes),
            Self::OnDisk(handle) => handle.fetch().await,
        }
    }
}

/// The owned form of a [`DiskValue`]. It keeps its file from being removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ValueHandle {
    pub(super) file: Arc<ValueFile>,
    encoded: [u8; REFERENCE_BYTES],
    key_bytes: usize,
    version: Version,
    deadline_ms: u64,
}

impl ValueHandle {
    fn borrowed(&self) -> DiskValue<'_> {
        let Self { ref file, ref encoded, key_bytes, version, deadline_ms } = *self;
        DiskValue { file, encoded, key_bytes, version, deadline_ms }
    }

    pub(crate) fn len(&self) -> usize {
        self.borrowed().len()
    }

    pub(crate) fn digest(&self) -> u128 {
        self.borrowed().digest()
    }

    /// Returns whether the value is known to be unreadable.
    pub(crate) fn is_damaged(&self) -> bool {
        self.borrowed().is_damaged()
    }

    /// Returns the offset and the combined length of the key and the value.
    pub(super) fn extent(&self) -> (u32, usize) {
        (self.borrowed().reference().offset, self.key_bytes + self.len())
    }

    /// Returns the value in the bytes of the [extent](Self::extent), if they match the checksum.
    pub(super) fn verify(&self, record: Vec<u8>) -> Option<Bytes> {
        let (key, value) = record.split_at(self.key_bytes);
        if value_digest(key, self.version, Some(self.deadline_ms), value) != self.digest() {
            return None;
        }
        self.file.unmark(self.extent().0);
        let mut value = Bytes::from(record);
        value.advance(self.key_bytes);
        Some(value)
    }

    /// Reads and checks the value. A failure marks it as damaged until a read succeeds. Blocks.
    pub(crate) fn read(&self) -> Result<Bytes, Error> {
        let (offset, length) = self.extent();
        let mut record = vec![0; length];
        let mismatch = || self.file.corrupt(&format!("has a damaged value at byte {offset}"));
        self.file
            .read_exactly(&mut record, offset.into())
            .and_then(|()| self.verify(record).ok_or_else(mismatch))
            .inspect_err(|error| self.file.mark(offset, error))
    }

    /// Returns the value if it is intact and the operating system has cached it.
    pub(crate) fn read_cached(&self) -> Option<Bytes> {
        let (offset, length) = self.extent();
        let mut record = vec![0; length];
        if self.file.read_cached(&mut record, offset.into()) { self.verify(record) } else { None }
    }

    /// Like [`read`](Self::read), but waits for the disk on another thread.
    pub(crate) async fn fetch(&self) -> Result<Bytes, Error> {
        if let Some(value) = self.read_cached() {
            return Ok(value);
        }
        let handle = self.clone();
        self.file.directory.read_in_turn(move || handle.read()).await
    }

    /// Fetches several values, and changes threads at most once.
    pub(crate) async fn fetch_all(handles: Vec<Self>) -> Result<Vec<Bytes>, Error> {
        let mut values: Vec<Bytes> = handles.iter().map_while(Self::read_cached).collect();
        let Some(first_cold) = handles.get(values.len()) else { return Ok(values) };
        let directory = first_cold.file.directory.clone();
        let read_rest = move || {
            for handle in &handles[values.len()..] {
                values.push(handle.read()?);
            }
            Ok(values)
        };
        directory.read_in_turn(read_rest).await
    }
}
