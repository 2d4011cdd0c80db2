//! Writes, lists and checks value files. Everything here blocks. See `docs/internals/format.md` for the layout.

use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::sync::Arc;

use xxhash_rust::xxh3::Xxh3Default;

use crate::disk::{DiskFile, OpenMode};
use crate::error::Error;
use crate::tree::store::{RECORD_HEAD_BYTES, ValueDirectory, ValueFile, ValueFileInfo, ValueScanner};

/// The magic, the version and two zero bytes.
const PREFIX: &[u8; 8] = b"TWV1\x01\0\0\0";
/// The prefix and a random number.
pub(super) const HEADER_BYTES: u64 = 16;
/// The ending of a file that is still being written.
pub(super) const UNFINISHED: &str = ".val.tmp";
/// The size of one write or read.
const PIECE_BYTES: usize = 256 * 1024;
/// A file is synced after this many bytes, because one large sync would stall the commits of the log.
const SYNC_BYTES: u64 = 4 * 1024 * 1024;

/// Writes one file. Dropping it before it has finished removes the file.
pub(super) struct ValueFileWriter<'a> {
    directory: &'a Arc<ValueDirectory>,
    file: Arc<dyn DiskFile>,
    path: PathBuf,
    is_finished: bool,
    pending: Vec<u8>,
    written: u64,
    hasher: Xxh3Default,
}

impl<'a> ValueFileWriter<'a> {
    /// `nonce` gives the file another id than an earlier one with the same records, which may be damaged.
    pub(super) fn create(directory: &'a Arc<ValueDirectory>, nonce: u64) -> io::Result<Self> {
        directory.disk.create_dir_all(&directory.path)?;
        let path = directory.path.join(format!("{nonce:016x}{UNFINISHED}"));
        let file = directory.disk.open(&path, OpenMode::CreateNew)?;
        let pending = [*PREFIX, nonce.to_le_bytes()].concat();
        Ok(Self {
            directory,
            file,
            path,
            is_finished: false,
            pending,
            written: 0,
            hasher: Xxh3Default::new(),
        })
    }

    /// Adds a record, and returns the offset of its key and the length of its value.
    pub(super) fn push(&mut self, key: &[u8], value: &[u8]) -> io::Result<(u32, u32)> {
        let length = u32::try_from(value.len()).map_err(io::Error::other)?;
        self.pending.extend(u16::try_from(key.len()).map_err(io::Error::other)?.to_le_bytes());
        self.pending.extend(length.to_le_bytes());
        let offset = u32::try_from(self.written + self.pending.len() as u64).map_err(io::Error::other)?;
        self.pending.extend_from_slice(key);
        self.pending.extend_from_slice(value);
        if self.pending.len() >= PIECE_BYTES {
            self.flush()?;
        }
        Ok((offset, length))
    }

    /// Writes the pending records, and describes the file as it is now.
    pub(super) fn flush(&mut self) -> io::Result<ValueFileInfo> {
        let before = self.written;
        self.file.write_all_at(&mut [IoSlice::new(&self.pending)], before)?;
        self.hasher.update(&self.pending);
        self.written += self.pending.len() as u64;
        self.pending.clear();
        if self.written / SYNC_BYTES > before / SYNC_BYTES {
            self.file.sync_data()?;
        }
        Ok(ValueFileInfo { id: self.hasher.digest(), bytes: self.written })
    }

    /// Makes the file durable under its final name. `info` is the result of the last [`flush`](Self::flush).
    pub(super) fn finish(mut self, info: ValueFileInfo) -> io::Result<Arc<ValueFile>> {
        let ValueDirectory { disk, path: dir, .. } = &**self.directory;
        self.file.sync_data()?;
        let path = dir.join(info.name());
        disk.rename(&self.path, &path)?;
        self.path = path;
        disk.sync_dir(dir)?;
        let file = ValueFile::open(self.directory, info)?;
        if file.has_failed() {
            return Err(io::Error::other("another program has changed the new file"));
        }
        self.is_finished = true;
        Ok(file)
    }
}

impl Drop for ValueFileWriter<'_> {
    fn drop(&mut self) {
        let ValueDirectory { disk, path: dir, .. } = &**self.directory;
        if !self.is_finished
            && let Err(error) = disk.remove(&self.path).and_then(|()| disk.sync_dir(dir))
        {
            tracing::warn!(%error, "cannot remove an unfinished value file; the next start removes it");
        }
    }
}

/// Returns the keys in a file. They are not checked, so a damaged file can yield wrong keys or too few.
pub(super) fn keys_in(file: &ValueFile) -> impl Iterator<Item = Vec<u8>> {
    let (mut scanner, mut offset) = (ValueScanner::default(), HEADER_BYTES);
    std::iter::from_fn(move || {
        let (key_bytes, value_bytes) =
            scanner.bytes_at(file, offset, RECORD_HEAD_BYTES)?.split_first_chunk()?;
        let key_bytes = Some(u16::from_le_bytes(*key_bytes)).filter(|bytes| *bytes > 0)?;
        let value_bytes = u32::from_le_bytes(value_bytes.try_into().ok()?);
        let key_at = offset + RECORD_HEAD_BYTES as u64;
        offset = key_at + u64::from(key_bytes) + u64::from(value_bytes);
        scanner.bytes_at(file, key_at, key_bytes.into()).map(<[u8]>::to_vec)
    })
    .fuse()
}

/// Reads a whole file, and marks it as failed unless it matches its id.
pub(super) fn check(file: &ValueFile) {
    file.check_name();
    match checksum(file) {
        Ok(checksum) if checksum == file.info.id => {}
        Ok(_) => file.fail(&file.corrupt("does not match its checksum")),
        Err(error) => file.fail(&error),
    }
}

fn checksum(file: &ValueFile) -> Result<u64, Error> {
    let (mut hasher, mut piece) = (Xxh3Default::new(), Vec::new());
    for offset in (0..file.info.bytes).step_by(PIECE_BYTES) {
        piece.resize((file.info.bytes - offset).min(PIECE_BYTES as u64) as usize, 0);
        file.read_exactly(&mut piece, offset)?;
        hasher.update(&piece);
    }
    Ok(hasher.digest())
}
