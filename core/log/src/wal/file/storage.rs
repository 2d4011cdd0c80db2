//! [`FileStorage`], the file-based log provider.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use async_trait::async_trait;
use parking_lot::{Mutex, RwLock};

use super::ahead::LogReader;
use super::buffers::ReadBuffers;
use super::opening::Opening;
use super::recovery::Visitor;
use super::segments::Segments;
use super::unsynced::UnsyncedTail;
use super::writing::given_up;
use crate::causal::OriginMarks;
use crate::disk::Disk;
use crate::error::{StorageError, StorageErrorKind, is_out_of_space};
use crate::id::{ClusterId, GroupSequence, Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId};
use crate::limits::Limits;
use crate::record::Group;
use crate::tasks::Tasks;
use crate::wal::{
    Bounds, Completion, CopiedFile, Filter, GroupReader, LogIdentity, PartitionExtent, PartitionKey,
    RedoStorage, Selection, WalStorage,
};

const GIVEN_UP: &str = "the read was interrupted";

/// An opened log and the positions at which it continues.
#[derive(Debug)]
pub struct OpenedLog {
    /// The provider.
    pub storage: Arc<FileStorage>,
    /// The position after the last record.
    pub next_lsn: Lsn,
    /// The number of the next group.
    pub next_group: GroupSequence,
}

/// A log stored in a directory of segment files.
pub struct FileStorage {
    pub(super) this: Weak<Self>,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) dir: PathBuf,
    pub(super) limits: Limits,
    pub(super) tasks: Tasks,
    manifest: RwLock<Arc<LogIdentity>>,
    enrolling: Mutex<()>,
    pub(super) segments: RwLock<Segments>,
    /// Locked before `segments`.
    pub(super) unsynced: Mutex<Option<UnsyncedTail>>,
    /// One trim at a time.
    pub(super) trimming: Mutex<()>,
    /// The index of the segment at which the next check for lost files continues.
    pub(super) next_checked: Mutex<usize>,
}

impl std::fmt::Debug for FileStorage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FileStorage").field("dir", &self.dir).finish_non_exhaustive()
    }
}

pub(super) fn failed(what: impl std::fmt::Display, error: io::Error) -> StorageError {
    let kind = if is_out_of_space(error.kind()) { StorageErrorKind::Full } else { StorageErrorKind::Io };
    StorageError::new(kind, what.to_string()).with_source(error)
}

impl FileStorage {
    /// Opens the log in `dir`, or creates it with the identity `new`. Blocks.
    ///
    /// Calls `visit` in order for every group that ends after `from`. The caller restores earlier data from a snapshot.
    ///
    /// # Errors
    /// Returns `Corrupt` if data before the torn tail is damaged, and `Unsupported` if the log belongs to another site
    /// or tree.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        new: LogIdentity,
        limits: Limits,
        tasks: Tasks,
        from: Lsn,
        visit: Visitor<'_>,
    ) -> Result<OpenedLog, StorageError> {
        let found = LogIdentity::load(disk.as_ref(), dir)?;
        Opening { found, new, limits, from }.run(disk, dir, tasks, visit)
    }

    pub(super) fn assemble(
        (disk, dir): (Arc<dyn Disk>, &Path),
        manifest: LogIdentity,
        limits: Limits,
        tasks: Tasks,
        segments: Segments,
    ) -> Arc<Self> {
        Arc::new_cyclic(|this| Self {
            this: this.clone(),
            disk,
            dir: dir.to_owned(),
            limits,
            tasks,
            manifest: RwLock::new(Arc::new(manifest)),
            enrolling: Mutex::new(()),
            segments: RwLock::new(segments),
            unsynced: Mutex::new(None),
            trimming: Mutex::new(()),
            next_checked: Mutex::new(0),
        })
    }

    /// Whether the segment that is being written was another one before.
    #[cfg(test)]
    pub(super) fn recycles(&self) -> bool {
        self.segments.read().list.last().is_some_and(|last| last.header.recycled)
    }

    /// Whether the next group goes into room that the file has already.
    #[cfg(test)]
    pub(super) fn has_room(&self) -> bool {
        self.segments.read().list.last().is_some_and(|last| last.file_bytes > last.end())
    }

    /// Where the last group ends in its file.
    #[cfg(test)]
    pub(super) fn active_end(&self) -> u64 {
        self.segments.read().list.last().map_or(0, |last| last.end())
    }

    /// Returns the identity stored in the log's manifest.
    pub fn manifest(&self) -> Arc<LogIdentity> {
        self.manifest.read().clone()
    }

    /// Runs blocking work on a thread for it; `given_up` is the error if it never ends.
    async fn beside<T: Send + 'static>(
        &self,
        given_up: &'static str,
        work: impl FnOnce(&Self) -> Result<T, StorageError> + Send + 'static,
    ) -> Result<T, StorageError> {
        let Some(this) = self.this.upgrade() else {
            return Err(StorageError::new(StorageErrorKind::Closed, "the log is closed"));
        };
        let done = self.tasks.blocking(move || work(&this)).await;
        done.map_err(|error| StorageError::new(StorageErrorKind::Closed, given_up).with_source(error))?
    }

    /// Does the work of [`WalStorage::enroll`] on the calling thread.
    ///
    /// # Errors
    /// Returns `Unsupported` if the origin is known with another incarnation, and `Io` if the manifest cannot be written.
    pub fn enroll_blocking(&self, origin: ClusterId, incarnation: Incarnation) -> Result<(), StorageError> {
        let guard = self.enrolling.lock();
        let mut manifest = self.manifest().as_ref().clone();
        match manifest.origins.insert(origin.tag(), (origin.clone(), incarnation)) {
            None => {
                manifest.store(self.disk.as_ref(), &self.dir)?;
                *self.manifest.write() = Arc::new(manifest);
            }
            Some(known) if known == (origin.clone(), incarnation) => {}
            // Two links may enroll the same origin concurrently. The first one determines its incarnation.
            Some((name, known)) => {
                let said = format!(
                    "cannot enroll {origin} with incarnation {incarnation}: the log already has {name} with \
                     incarnation {known}"
                );
                return Err(StorageError::new(StorageErrorKind::Unsupported, said));
            }
        }
        drop(guard);
        Ok(())
    }
}

#[async_trait]
impl WalStorage for FileStorage {
    fn append(&self, group: Arc<Group>, done: Completion) {
        let written = self.write(&group, &done);
        done.complete(written);
    }

    fn redo_storage(&self) -> Option<Arc<dyn RedoStorage>> {
        Some(self.this.upgrade()?)
    }

    async fn read(&self, from: Lsn, limit: usize) -> Result<Vec<Arc<Group>>, StorageError> {
        self.beside(GIVEN_UP, move |this| this.read_blocking(from, limit)).await
    }

    async fn read_filtered(
        &self,
        (from, until): (Lsn, Lsn),
        filter: &Filter,
        limit: usize,
    ) -> Result<Selection, StorageError> {
        let until = self.stride(from, limit).min(until);
        let middle = if limit < self.limits.parallel_read_bytes {
            until
        } else {
            self.stride(from, limit / 2).min(until)
        };
        let read = |range| {
            let filter = filter.clone();
            move |this: &Self| this.select(range, &filter, &ReadBuffers::default())
        };
        if until <= middle {
            return self.beside(GIVEN_UP, read((from, until))).await;
        }
        // Verify and parse the two halves on two cores.
        let halves =
            (self.beside(GIVEN_UP, read((from, middle))), self.beside(GIVEN_UP, read((middle, until))));
        let (first, second) = futures::join!(halves.0, halves.1);
        // The readable groups are returned first, then the error of the unreadable ones.
        first.map(|first| match second {
            Ok(second) => first.followed_by(second),
            Err(_) => first,
        })
    }

    fn reader(&self, step: usize) -> Option<Box<dyn GroupReader>> {
        let this = self.this.upgrade()?;
        Some(Box::new(LogReader::new(this).in_steps(step)))
    }

    async fn read_partition(
        &self,
        key: PartitionKey,
        from: Offset,
        until: Lsn,
        limit: usize,
    ) -> Result<Selection, StorageError> {
        self.beside(GIVEN_UP, move |this| this.read_partition(key, from, until, limit)).await
    }

    fn bounds(&self) -> Bounds {
        self.segments.read().bounds()
    }

    fn bounds_after_trim(&self, before: Lsn) -> Bounds {
        Self::bounds_after_trim(self, before)
    }

    fn first_at_or_above(&self, hlc: Hlc) -> Lsn {
        Self::first_at_or_above(self, hlc)
    }

    fn hlc_near(&self, lsn: Lsn) -> Option<Hlc> {
        Self::hlc_near(self, lsn)
    }

    fn partition(&self, key: PartitionKey) -> PartitionExtent {
        Self::partition(self, key)
    }

    fn files(&self) -> io::Result<Option<Vec<CopiedFile>>> {
        self.copied_files().map(Some)
    }

    fn lost_file(&self) -> Option<PathBuf> {
        self.find_lost_file()
    }

    fn bytes_after(&self, lsn: Lsn) -> u64 {
        self.segments.read().bytes_after(lsn)
    }

    fn first_uncovered(&self, origin: OriginTag, held: Option<&OriginMarks>) -> Lsn {
        let segments = self.segments.read();
        let first = segments.list.iter().find(|segment| segment.may_hold_uncovered(origin, held));
        first.or(segments.list.last()).map_or(Lsn::ZERO, |segment| {
            if first.is_some() { segment.header.first_lsn } else { segment.next_lsn() }
        })
    }

    fn trimmed_end(&self, origin: OriginTag, partition: PartitionId) -> Offset {
        self.segments.read().trimmed_end((origin, partition))
    }

    async fn trim(&self, before: Lsn) -> Result<(), StorageError> {
        self.beside("trimming the log was interrupted", move |this| this.trim_blocking(before)).await
    }

    fn reconcile(&self, done: Completion) {
        let cut = if done.fate().is_given_up() { Err(given_up()) } else { self.cut() };
        done.complete(cut);
    }

    async fn enroll(&self, origin: &ClusterId, incarnation: Incarnation) -> Result<(), StorageError> {
        let origin = origin.clone();
        self.beside("enrolling the origin was interrupted", move |this| {
            this.enroll_blocking(origin, incarnation)
        })
        .await
    }
}
