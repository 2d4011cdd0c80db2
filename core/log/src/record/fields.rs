//! [`Fields`], the byte reader for every stored format. It reads little-endian numbers and byte strings from the front
//! of a slice, and never past its end.

use super::FormatError;

/// The unread part of a structure. A read that needs more bytes than are left fails with [`FormatError::Short`].
#[derive(Clone, Debug)]
pub struct Fields<'a> {
    rest: &'a [u8],
    /// The name of the structure, for error messages.
    what: &'static str,
}

impl<'a> Fields<'a> {
    /// Starts at the front of `bytes`. Errors call the structure `what`.
    #[inline]
    pub fn new(what: &'static str, bytes: &'a [u8]) -> Self {
        Self { rest: bytes, what }
    }

    /// Reads the next `N` bytes without copying them.
    #[inline]
    pub fn array<const N: usize>(&mut self) -> Result<&'a [u8; N], FormatError> {
        let (head, rest) = self.rest.split_first_chunk().ok_or(FormatError::Short(self.what))?;
        self.rest = rest;
        Ok(head)
    }

    /// Reads one byte.
    #[inline]
    pub fn u8(&mut self) -> Result<u8, FormatError> {
        self.array().map(|[byte]| *byte)
    }

    /// Reads a 16-bit number.
    #[inline]
    pub fn u16(&mut self) -> Result<u16, FormatError> {
        self.array().map(|bytes| u16::from_le_bytes(*bytes))
    }

    /// Reads a 32-bit number.
    #[inline]
    pub fn u32(&mut self) -> Result<u32, FormatError> {
        self.array().map(|bytes| u32::from_le_bytes(*bytes))
    }

    /// Reads a 64-bit number.
    #[inline]
    pub fn u64(&mut self) -> Result<u64, FormatError> {
        self.array().map(|bytes| u64::from_le_bytes(*bytes))
    }

    /// Reads the next `count` bytes without copying them.
    #[inline]
    pub fn bytes(&mut self, count: usize) -> Result<&'a [u8], FormatError> {
        let (head, rest) = self.rest.split_at_checked(count).ok_or(FormatError::Short(self.what))?;
        self.rest = rest;
        Ok(head)
    }

    /// Reads a 32-bit length, followed by that many bytes.
    #[inline]
    pub fn string(&mut self) -> Result<&'a [u8], FormatError> {
        let length = self.u32()?;
        self.bytes(length as usize)
    }

    /// Reads a 32-bit count of items that take at least `least` bytes each. Fails if that many items cannot fit in the
    /// remaining bytes, so that a damaged count cannot cause a large allocation.
    #[inline]
    pub fn count(&mut self, least: usize) -> Result<usize, FormatError> {
        let count = self.u32()? as usize;
        if count > self.rest.len() / least { Err(FormatError::Short(self.what)) } else { Ok(count) }
    }

    /// Returns the unread bytes.
    #[inline]
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Returns whether all bytes have been read.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Fails if any bytes are unread.
    #[inline]
    pub fn finish(self) -> Result<(), FormatError> {
        if self.rest.is_empty() {
            Ok(())
        } else {
            Err(FormatError::Field("a snapshot structure has trailing bytes"))
        }
    }
}
