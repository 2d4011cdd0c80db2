//! The groups at the end of a [`FileStorage`] that were appended without a sync.
//!
//! If a write-back fails, the operating system reports that only once, and may drop the pages. So the log keeps these
//! groups in memory until a sync has succeeded, and writes them again after one that has failed.

use std::io::{self, IoSlice};
use std::sync::Arc;

use super::append::stored_form;
use super::storage::FileStorage;
use crate::disk::DiskFile;
use crate::error::StorageError;
use crate::record::Group;
use crate::wal::{Completion, FileWrite, RedoStorage};

/// Consecutive groups at the end of the last segment. The caller of `append_unsynced` limits their size.
pub(super) struct UnsyncedTail {
    file: Arc<dyn DiskFile>,
    offset: u64,
    bytes: Vec<u8>,
    has_failed_sync: bool,
}

impl FileStorage {
    /// Runs `write` and syncs `file`, which also makes the unsynced groups of that file durable.
    pub(super) fn write_and_sync(
        &self,
        file: &Arc<dyn DiskFile>,
        write: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        let mut unsynced = self.unsynced.lock();
        let Some(tail) = unsynced.as_mut().filter(|tail| Arc::ptr_eq(&tail.file, file)) else {
            // If this hangs, the repair must be able to continue in another file.
            drop(unsynced);
            return write().and_then(|()| file.sync_data());
        };
        // The lock stays held. Otherwise a concurrent sync could receive the failure of this write.
        write()?;
        tail.sync()?;
        *unsynced = None;
        Ok(())
    }

    fn write_planned(&self, group: &Group, write: &FileWrite, done: &Completion) -> Result<(), StorageError> {
        let (file, epoch) = {
            let segments = self.segments.read();
            let last = segments.list.last().filter(|last| last.end() == write.offset);
            let last = last.filter(|_| segments.next_group == group.sequence());
            (last.ok_or_else(super::writing::given_up)?.file.clone(), segments.epoch)
        };
        file.write_all_at(&mut [IoSlice::new(&write.bytes)], write.offset)
            .map_err(|error| self.write_failure(error))?;
        // A repair that starts from here on waits for this lock, and then finds the group in the tail.
        let mut unsynced = self.unsynced.lock();
        self.make_readable(group, done, epoch, 0)?;
        let tail = unsynced.get_or_insert_with(|| UnsyncedTail {
            file,
            offset: write.offset,
            bytes: Vec::new(),
            has_failed_sync: false,
        });
        tail.bytes.extend_from_slice(&write.bytes);
        Ok(())
    }
}

impl UnsyncedTail {
    fn sync(&mut self) -> io::Result<()> {
        if self.has_failed_sync {
            self.rewrite()?;
        }
        self.file.sync_data().inspect_err(|_| {
            self.has_failed_sync = true;
            // Readers need the groups before the next attempt too.
            let _retried_later = self.rewrite();
        })
    }

    fn rewrite(&self) -> io::Result<()> {
        self.file.write_all_at(&mut [IoSlice::new(&self.bytes)], self.offset)
    }
}

impl RedoStorage for FileStorage {
    fn plan(&self, group: &Group) -> Option<FileWrite> {
        let (file, header, offset) = {
            let segments = self.segments.read();
            let last = segments.list.last().filter(|last| !self.is_full(&segments, last, group))?;
            (last.file.clone(), last.header, last.end())
        };
        // The file may have lost unsynced bytes.
        let unsynced = self.unsynced.lock().as_ref().and_then(|tail| tail.bytes.last_chunk().copied());
        Some(FileWrite {
            path: self.dir.join(header.number.file_name()),
            offset,
            preceding: unsynced.or_else(|| FileWrite::read_preceding(&*file, offset).ok()?)?,
            bytes: stored_form(group, header.seed()).into(),
        })
    }

    fn append_unsynced(&self, group: &Group, write: &FileWrite, done: Completion) {
        let written = self.write_planned(group, write, &done);
        done.complete(written);
    }

    fn sync(&self) -> Result<(), StorageError> {
        let mut unsynced = self.unsynced.lock();
        if let Some(tail) = &mut *unsynced {
            tail.sync().map_err(|error| self.write_failure(error))?;
        }
        *unsynced = None;
        Ok(())
    }
}
