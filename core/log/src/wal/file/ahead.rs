//! [`LogReader`], which reads the log for one follower and reads ahead while the follower is behind.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;

use super::buffers::ReadBuffers;
use super::storage::FileStorage;
use crate::error::{StorageError, StorageErrorKind};
use crate::id::Lsn;
use crate::record::Group;
use crate::tasks::{Begun, Threads};
use crate::wal::GroupReader;

/// Most stretches that are read at a time: one for each core of a small machine.
const DEPTH: usize = 2;

/// A stretch of the log that is being read from the disk.
struct ReadAhead {
    from: Lsn,
    until: Lsn,
    work: Begun<Result<Vec<Arc<Group>>, StorageError>>,
}

/// A reader that returns the groups of a log on disk to one follower, and reads ahead.
pub struct LogReader {
    storage: Arc<FileStorage>,
    /// Bytes of a stretch.
    step: usize,
    /// In order.
    ahead: VecDeque<ReadAhead>,
    /// None while what follows comes from elsewhere.
    buffers: Option<ReadBuffers>,
}

impl std::fmt::Debug for LogReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogReader").field("storage", &self.storage).finish_non_exhaustive()
    }
}

impl LogReader {
    /// Creates a reader for `storage`.
    pub fn new(storage: Arc<FileStorage>) -> Self {
        let step = storage.limits.read_bytes;
        Self { storage, step, ahead: VecDeque::new(), buffers: None }
    }

    /// Limits each read to about `bytes` bytes, for a follower that may hold the groups for a long time.
    #[must_use]
    pub fn in_steps(self, bytes: usize) -> Self {
        Self { step: bytes.min(self.step), ..self }
    }

    /// Returns whole groups with verified checksums, starting with the first that ends after `from`. The result is
    /// empty at the end of the log.
    ///
    /// The following groups, up to `end`, are read ahead for the next call. Cancel-safe.
    ///
    /// # Errors
    /// Fails like [`read`](crate::wal::WalStorage::read).
    pub async fn next(&mut self, from: Lsn, end: Lsn) -> Result<Vec<Arc<Group>>, StorageError> {
        if self.ahead.front().is_none_or(|front| front.from != from) {
            self.ahead.clear();
        }
        self.begin(from, end);
        let Some(front) = self.ahead.front_mut() else { return Ok(Vec::new()) };
        let done = (&mut front.work).await;
        self.ahead.pop_front();
        let done = done.unwrap_or_else(|error| {
            let lost = StorageError::new(StorageErrorKind::Closed, "the read was interrupted");
            Err(lost.with_source(error))
        });
        if done.is_err() {
            self.ahead.clear();
        }
        done
    }

    /// Has stretches read from `from` on, behind those that are being read.
    fn begin(&mut self, from: Lsn, end: Lsn) {
        let Self { storage, step, ahead, buffers } = self;
        let buffers = &*buffers.get_or_insert_default();
        let depth = if storage.tasks.threads() == Threads::Spawn { DEPTH } else { 1 };
        let mut from = ahead.back().map_or(from, |last| last.until);
        while ahead.len() < depth && from < end {
            let until = storage.stride(from, *step);
            if until <= from {
                break;
            }
            let (reading, buffers) = (storage.clone(), buffers.clone());
            let read = move || reading.read_stride(from, until, &buffers);
            ahead.push_back(ReadAhead { from, until, work: storage.tasks.begin_blocking(read) });
            from = until;
        }
    }

    /// Frees the buffers until the next call. Use this when the next groups come from memory or do not exist yet.
    pub fn rest(&mut self) {
        self.ahead.clear();
        self.buffers = None;
    }
}

#[async_trait]
impl GroupReader for LogReader {
    async fn next(&mut self, from: Lsn, end: Lsn) -> Result<Vec<Arc<Group>>, StorageError> {
        Self::next(self, from, end).await
    }

    fn rest(&mut self) {
        Self::rest(self);
    }
}
