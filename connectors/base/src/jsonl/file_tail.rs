//! [`FileTail`]: detects that a file was truncated, even if another program has made it grow again.

use std::io;

use bytes::Bytes;
use tidewire_core::disk::DiskFile;

use super::tail_note::TailNote;

/// How many bytes are compared.
const TAIL_BYTES: usize = 4096;

/// The last bytes that the sink appended, and where they end.
#[derive(Clone)]
pub(super) struct FileTail {
    pub(super) end: u64,
    bytes: Bytes,
}

impl FileTail {
    /// Returns the tail of a file that the sink has not appended to yet.
    pub(super) fn at(end: u64) -> Self {
        Self { end, bytes: Bytes::new() }
    }

    /// Appends `lines` to `file` and returns the new tail.
    pub(super) fn append(file: &dyn DiskFile, lines: &[u8]) -> io::Result<Self> {
        let bytes = Bytes::copy_from_slice(&lines[lines.len().saturating_sub(TAIL_BYTES)..]);
        Ok(Self { end: file.append(lines)?, bytes })
    }

    pub(super) fn note(&self) -> Option<TailNote> {
        TailNote::new(self.end, &self.bytes)
    }

    /// Whether `file` still has these bytes at the same offset.
    pub(super) fn is_in(&self, file: &dyn DiskFile) -> io::Result<bool> {
        if self.bytes.is_empty() {
            return Ok(file.len()? >= self.end);
        }
        let mut found = vec![0_u8; self.bytes.len()];
        let read = file.read_at(&mut found, self.end.saturating_sub(self.bytes.len() as u64))?;
        Ok(self.bytes == found[..read])
    }
}
