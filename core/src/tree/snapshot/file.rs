//! [`SnapshotFile`]: a finished snapshot whose header and footer are intact. Its chunks are checked as they are read.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;

use super::chunk::{Chunk, SealedChunk};
use super::footer::{SnapshotFooter, TAIL_BYTES};
use super::header::{PREFIX_BYTES, SnapshotHeader};
use super::name::SnapshotName;
use crate::disk::{Disk, DiskFile, OpenMode};
use crate::record::FormatError;
use crate::tree::store::ValueFileInfo;

/// Why a snapshot cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotFault {
    /// Reading the file failed.
    #[error("cannot read the file")]
    Io(#[from] io::Error),
    /// The file is damaged, or a newer release wrote it.
    #[error("{0}")]
    Format(#[from] FormatError),
}

impl SnapshotFault {
    /// Returns whether the file has an unknown format version. Such files are never removed.
    pub(in crate::tree) fn is_newer(&self) -> bool {
        matches!(self, Self::Format(FormatError::Version { .. }))
    }
}

/// An open snapshot file.
pub(crate) struct SnapshotFile {
    file: Arc<dyn DiskFile>,
    pub(in crate::tree) name: SnapshotName,
    pub(in crate::tree) header: SnapshotHeader,
    pub(in crate::tree) footer: SnapshotFooter,
    /// Bytes of the whole file.
    pub(in crate::tree) bytes: u64,
    /// Counts the bytes of the chunks that were read, which shows that the import of a seed advances.
    pub(in crate::tree) bytes_read: Arc<AtomicU64>,
}

impl SnapshotFile {
    /// Reads header and footer, and checks that they describe this file from its first byte to its last.
    pub(in crate::tree) fn open(
        disk: &dyn Disk,
        dir: &Path,
        name: SnapshotName,
    ) -> Result<Self, SnapshotFault> {
        let file = disk.open(&dir.join(name.file()), OpenMode::Read)?;
        let bytes = file.len()?;
        let (header, footer, chunks) = read_ends(file.as_ref(), bytes)?;
        let file = Self { file, name, header, footer, bytes, bytes_read: Arc::default() };
        file.check(chunks.start, chunks.end)?;
        Ok(file)
    }

    fn check(&self, first: u64, footer_at: u64) -> Result<(), FormatError> {
        if self.header.number != self.name.number() {
            return Err(FormatError::Field("the file name does not match the snapshot's number"));
        }
        let (mut at, mut entries) = (first, 0);
        for chunk in &self.footer.chunks {
            if chunk.at != at {
                return Err(FormatError::Field("the chunks of a snapshot are not contiguous"));
            }
            at = at.saturating_add(u64::from(chunk.length));
            entries += u64::from(chunk.entries);
        }
        if at != footer_at || entries != self.footer.entries || self.footer.end < self.header.covered {
            return Err(FormatError::Field("the footer of a snapshot does not match its contents"));
        }
        Ok(())
    }

    /// Number of chunks.
    pub(in crate::tree) fn chunks(&self) -> usize {
        self.footer.chunks.len()
    }

    /// Reads a range of chunks in one call, then verifies, decompresses and visits each.
    pub(in crate::tree) fn read(
        &self,
        run: Range<usize>,
        mut visit: impl FnMut(&Chunk) -> Result<(), SnapshotFault>,
    ) -> Result<(), SnapshotFault> {
        let mut chunk = Chunk::default();
        self.read_sealed(run, |sealed, _| {
            sealed.unpack(&mut chunk)?;
            visit(&chunk)
        })
    }

    /// Reads a range of chunks in one call, then verifies each and visits it with its raw bytes.
    pub(super) fn read_sealed(
        &self,
        run: Range<usize>,
        mut visit: impl FnMut(&SealedChunk<'_>, &Bytes) -> Result<(), SnapshotFault>,
    ) -> Result<(), SnapshotFault> {
        let places = self.footer.chunks.get(run.clone()).unwrap_or_default();
        let (Some(first), Some(last)) = (places.first(), places.last()) else { return Ok(()) };
        let length = usize::try_from(last.at + u64::from(last.length) - first.at).unwrap_or(usize::MAX);
        let mut rest = Bytes::from(read(self.file.as_ref(), first.at, length, self.bytes)?);
        for (index, place) in run.zip(places) {
            if rest.len() < place.length as usize {
                return Err(FormatError::Short("a chunk of a snapshot").into());
            }
            let bytes = rest.split_to(place.length as usize);
            let sealed = SealedChunk::open(&bytes, self.header.incarnation, index)?;
            if bytes.last_chunk() != Some(&place.crc.to_le_bytes()) || sealed.count() != place.entries {
                return Err(FormatError::Field("a chunk does not match its entry in the footer").into());
            }
            visit(&sealed, &bytes)?;
            self.bytes_read.fetch_add(u64::from(place.length), Ordering::Relaxed);
        }
        Ok(())
    }

    /// How many entries a run of chunks has.
    pub(super) fn entries(&self, run: Range<usize>) -> usize {
        let places = self.footer.chunks.get(run).unwrap_or_default();
        places.iter().map(|place| place.entries as usize).sum()
    }
}

/// Reads the header and the footer of a file of length `bytes`. Also returns the range between them.
fn read_ends(
    file: &dyn DiskFile,
    bytes: u64,
) -> Result<(SnapshotHeader, SnapshotFooter, Range<u64>), SnapshotFault> {
    let length = SnapshotHeader::length(&read(file, 0, PREFIX_BYTES, bytes)?)?;
    let header = SnapshotHeader::decode(&read(file, 0, length, bytes)?)?;
    let tail_at = bytes.saturating_sub(TAIL_BYTES as u64);
    let footer_bytes = SnapshotFooter::length(&read(file, tail_at, TAIL_BYTES, bytes)?)?;
    let footer_at = tail_at.checked_sub(footer_bytes as u64).ok_or(FormatError::Short("a snapshot"))?;
    let footer = SnapshotFooter::decode(&read(file, footer_at, footer_bytes, bytes)?, header.incarnation)?;
    Ok((header, footer, length as u64..footer_at))
}

/// Returns the value files that a snapshot refers to. Blocks.
///
/// # Errors
/// Returns `InvalidData` if the header or the footer is damaged or has an unknown version.
pub fn snapshot_value_files(file: &dyn DiskFile) -> io::Result<Vec<ValueFileInfo>> {
    match read_ends(file, file.len()?) {
        Ok((_, footer, _)) => Ok(footer.value_files),
        Err(SnapshotFault::Io(error)) => Err(error),
        Err(SnapshotFault::Format(error)) => Err(io::Error::new(io::ErrorKind::InvalidData, error)),
    }
}

/// Reads exactly `length` bytes. Never allocates more than the length of the file.
pub(in crate::tree) fn read(
    file: &dyn DiskFile,
    at: u64,
    length: usize,
    file_bytes: u64,
) -> Result<Vec<u8>, SnapshotFault> {
    if at.saturating_add(length as u64) > file_bytes {
        return Err(FormatError::Short("a snapshot").into());
    }
    let mut bytes = vec![0; length];
    if file.read_at(&mut bytes, at)? < length {
        return Err(FormatError::Short("a snapshot").into());
    }
    Ok(bytes)
}
