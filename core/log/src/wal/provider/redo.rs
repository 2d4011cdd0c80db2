//! Appends without a sync. The caller first stores the exact bytes in a file of its own, and redoes the write after a
//! crash. This is how a batch across trees gets by with one sync.

use std::io::{self, IoSlice};
use std::path::PathBuf;

use bytes::Bytes;

use super::completion::Completion;
use crate::disk::{Disk, DiskFile, OpenMode};
use crate::error::{StorageError, is_out_of_space};
use crate::record::Group;

/// The bytes that a group adds to a file of its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileWrite {
    /// The file.
    pub path: PathBuf,
    /// The position of the group in the file.
    pub offset: u64,
    /// The bytes just before that position. They end with a checksum, so they identify what the group follows.
    pub preceding: [u8; 8],
    /// The group, as the file stores it.
    pub bytes: Bytes,
}

impl FileWrite {
    /// Reads the bytes before `offset`, or returns `None` if the file ends earlier.
    pub(in crate::wal) fn read_preceding(file: &dyn DiskFile, offset: u64) -> io::Result<Option<[u8; 8]>> {
        let mut preceding = [0; 8];
        let Some(start) = offset.checked_sub(preceding.len() as u64) else { return Ok(None) };
        Ok((file.read_at(&mut preceding, start)? == preceding.len()).then_some(preceding))
    }

    /// Returns whether the file has the bytes of this write. They may not be durable.
    fn is_in(&self, file: &dyn DiskFile) -> io::Result<bool> {
        let mut found = vec![0; self.bytes.len()];
        Ok(file.read_at(&mut found, self.offset)? == found.len() && found == self.bytes)
    }

    /// Durably repeats the writes of one log, which must not be open. Calls `before_change` before each write that the
    /// file lacks. Blocks.
    ///
    /// Skips a write if its file was trimmed, or if the log was cut or replaced and lacks the preceding group.
    ///
    /// # Errors
    /// Fails if a file cannot be read, written or synced, or if `before_change` fails.
    pub fn redo_all(
        writes: &[Self],
        disk: &dyn Disk,
        before_change: &mut dyn FnMut() -> io::Result<()>,
    ) -> io::Result<()> {
        for writes in writes.chunk_by(|one, next| one.path == next.path) {
            let file = match disk.open(&writes[0].path, OpenMode::Write) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                file => file?,
            };
            for write in writes {
                if Self::read_preceding(&*file, write.offset)? != Some(write.preceding) {
                    continue;
                }
                let is_there = write.is_in(&*file)?;
                if !is_there {
                    before_change()?;
                }
                // After a failed sync, readable bytes may be in the page cache only, so they are written in any case.
                match file.write_all_at(&mut [IoSlice::new(&write.bytes)], write.offset) {
                    Err(error) if is_there && is_out_of_space(error.kind()) => {}
                    written => written?,
                }
            }
            file.sync_data()?;
        }
        Ok(())
    }
}

/// A log provider that can append a group without a sync. All calls block.
pub trait RedoStorage: Send + Sync {
    /// Returns the write that would append `group`, or `None` if it has to be appended in the ordinary way.
    fn plan(&self, group: &Group) -> Option<FileWrite>;

    /// Appends a group as planned, once `write` is durable elsewhere. No other append may come between the two calls.
    fn append_unsynced(&self, group: &Group, write: &FileWrite, done: Completion);

    /// Makes all groups durable that were appended without a sync. It may run while other groups are appended.
    ///
    /// # Errors
    /// Fails if the disk does. The call may then be repeated.
    fn sync(&self) -> Result<(), StorageError>;
}
