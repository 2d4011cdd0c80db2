//! [`IntentFile`]: the file `INTENTS`, which holds the parts of the latest cycles.
//!
//! Each cycle appends one record. If that write is torn, its batches have not happened, and no log has anything of
//! them. Small parts then go into their logs without a sync, so their record is the only durable copy for a while. The
//! file is therefore overwritten from its start, or removed, only after those logs have been synced.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::intent::{self, Intent, RecordPlace};
use super::redo::redo;
use super::unsynced_logs::UnsyncedLogs;
use crate::disk::{Disk, DiskFile, OpenMode, read_whole};
use crate::error::{Error, ErrorKind};
use crate::id::TreeName;
use crate::tasks::Tasks;
use crate::wal::{DraftGroup, FileWrite, Mirror};

/// The name of the file in the data directory that holds the latest batches across trees. A clean stop removes it.
pub const INTENTS_FILE: &str = "INTENTS";
/// How long the check for a lost file waits for a write. One that hangs must not hold up the site's other checks.
const LOCK_WAIT: Duration = Duration::from_millis(100);

enum FileState {
    /// The file does not exist, and a crash cannot bring it back.
    Absent,
    Unknown,
    /// The file exists, and its name is durable.
    Open(Arc<dyn DiskFile>, RecordPlace),
}

/// What a cycle stores for one log.
pub(super) struct EncodedIntent {
    pub(super) bytes: Vec<u8>,
    /// The group, if it may be appended without a sync.
    pub(super) draft: Option<DraftGroup>,
}

/// The file, whose calls all block except for [`clear`](Self::clear).
pub(super) struct IntentFile {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) dir: PathBuf,
    path: PathBuf,
    /// The length at which the logs are synced and the file starts over.
    max_bytes: usize,
    state: Mutex<FileState>,
    /// The logs that may depend on the file for their latest groups. Used only while `state` is locked.
    unsynced: Mutex<UnsyncedLogs>,
    /// Whether those logs have to be synced before the next cycle.
    needs_sync: AtomicBool,
    /// The number of writes that have begun. A removal is cancelled when it changes.
    writes: AtomicU64,
    /// Set if the site has several nodes. The local file is then only read, at the start.
    mirror: Option<Arc<dyn Mirror>>,
}

impl IntentFile {
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        dir: &Path,
        max_bytes: usize,
        mirror: Option<Arc<dyn Mirror>>,
    ) -> Self {
        let (state, writes) = (Mutex::new(FileState::Unknown), AtomicU64::new(0));
        let (path, unsynced, needs_sync) = (dir.join(INTENTS_FILE), Mutex::default(), AtomicBool::new(false));
        Self { disk, dir: dir.to_owned(), path, max_bytes, state, unsynced, needs_sync, writes, mirror }
    }

    pub(super) fn is_mirrored(&self) -> bool {
        self.mirror.is_some()
    }

    /// Returns whether there is a mirror, and it has completed a write within `period`.
    pub(super) fn is_mirror_progressing(&self, period: Duration) -> bool {
        self.mirror.as_ref().and_then(|mirror| mirror.last_progress()).is_some_and(|at| at.elapsed() < period)
    }

    /// Hands the intents to the mirror, which stores them no later than the next groups of `trees`. After an error, no
    /// restart finds them.
    pub(super) fn write_ahead(&self, intents: &[Vec<u8>], trees: Vec<TreeName>) -> Result<(), Error> {
        let bytes = RecordPlace::default().encode(intents);
        *self.state.lock() = FileState::Unknown;
        self.mirror.as_ref().map_or(Ok(()), |mirror| mirror.write_intents(bytes.into(), trees))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the intents when the site starts, and redoes the writes that a crash may have undone in the logs.
    pub(super) fn load(&self) -> Result<Vec<Intent>, Error> {
        match read(&*self.disk, &self.path)? {
            // The previous process may have been killed while it was removing the file, or after a failed write. A
            // power failure must not bring back intents that this process has not completed.
            Some(intents) if intents.is_empty() => self.remove(0).map(|()| intents),
            Some(intents) if self.is_mirrored() => Ok(intents),
            Some(intents) => redo(&*self.disk, &self.dir, &intents).map(|()| intents),
            None => {
                if self.disk.sync_dir(&self.dir).is_ok() {
                    *self.state.lock() = FileState::Absent;
                }
                Ok(Vec::new())
            }
        }
    }

    /// Makes the contents durable that the previous process has left. It may have been killed before its sync.
    pub(super) fn make_durable(&self) -> Result<(), Error> {
        make_durable(&*self.disk, &self.dir).map_err(|error| failure("write", error))
    }

    /// Stores the intents of a cycle durably, and then appends their drafts. Returns for each intent whether its append
    /// has been started. After an error, a restart may find the intents until the file is cleared.
    pub(super) fn write(&self, intents: Vec<EncodedIntent>) -> Result<Vec<bool>, Error> {
        self.writes.fetch_add(1, Ordering::SeqCst);
        let (encoded, planned): (Vec<_>, Vec<_>) =
            intents.into_iter().map(|intent| self.plan(intent)).unzip();
        let mut state = self.state.lock();
        let end = self.append_record(&mut state, &encoded)?;
        let mut unsynced = self.unsynced.lock();
        let mut append = |(draft, write): (DraftGroup, FileWrite)| {
            unsynced.add(draft.storage());
            draft.append_unsynced(&write)
        };
        let started = planned.into_iter().map(|planned| planned.is_some_and(&mut append)).collect();
        let is_full = end >= self.max_bytes || unsynced.is_full();
        self.needs_sync.store(is_full && !unsynced.is_empty(), Ordering::Relaxed);
        Ok(started)
    }

    /// Finds the place of a draft in its log, and adds the write to the intent. Drops the draft if a restart could not
    /// redo that write.
    fn plan(&self, intent: EncodedIntent) -> (Vec<u8>, Option<(DraftGroup, FileWrite)>) {
        let EncodedIntent { mut bytes, draft } = intent;
        let planned = draft.and_then(|draft| {
            let write = draft.plan()?;
            let path = intent::storable_path(write.path.strip_prefix(&self.dir).ok()?)?;
            intent::push_redo(&mut bytes, path, &write);
            Some((draft, write))
        });
        (bytes, planned)
    }

    /// Returns the end of the new record.
    fn append_record(&self, state: &mut FileState, intents: &[Vec<u8>]) -> Result<usize, Error> {
        let known = std::mem::replace(state, FileState::Unknown);
        let mut place = match known {
            FileState::Open(_, place) if !self.unsynced.lock().is_empty() => place,
            _ => self.sync_logs().map(|()| RecordPlace::default())?,
        };
        let (offset, record) = (place.offset as u64, place.encode(intents));
        let file = self.write_to(known, offset, &record).map_err(|error| failure("write", error))?;
        *state = FileState::Open(file, place);
        Ok(place.offset)
    }

    fn write_to(&self, state: FileState, offset: u64, record: &[u8]) -> io::Result<Arc<dyn DiskFile>> {
        let (file, has_durable_name) = match state {
            FileState::Open(file, _) => (file, true),
            _ if self.disk.exists(&self.path)? => (self.disk.open(&self.path, OpenMode::Write)?, false),
            _ => (self.disk.open(&self.path, OpenMode::CreateNew)?, false),
        };
        file.write_all_at(&mut [IoSlice::new(record)], offset)?;
        file.sync_data()?;
        if !has_durable_name {
            self.disk.sync_dir(&self.dir)?;
        }
        Ok(file)
    }

    /// Returns whether [`sync`](Self::sync) is due.
    pub(super) fn needs_sync(&self) -> bool {
        self.needs_sync.load(Ordering::Relaxed)
    }

    /// Makes the logs independent of the records that the file has now, so that it can start over.
    pub(super) fn sync(&self) -> Result<(), Error> {
        let _state = self.state.lock();
        self.sync_logs()
    }

    /// Returns whether another program has removed or replaced the open file. If so, a sync is due, and the next write
    /// creates the file again.
    pub(super) fn notice_loss(&self) -> bool {
        let Some(mut state) = self.state.try_lock_for(LOCK_WAIT) else { return false };
        let is_lost =
            matches!(&*state, FileState::Open(file, _) if matches!(file.is_at(&self.path), Ok(false)));
        if is_lost {
            *state = FileState::Unknown;
            self.needs_sync.store(true, Ordering::Relaxed);
        }
        is_lost
    }

    fn sync_logs(&self) -> Result<(), Error> {
        self.unsynced.lock().sync()?;
        self.needs_sync.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Syncs the logs that depend on the file, and removes it durably. This needs no free space.
    pub(super) async fn clear(self: &Arc<Self>, tasks: &Tasks) -> Result<(), Error> {
        if let Some(mirror) = &self.mirror {
            // No cycle runs while the file is cleared, so no write can overtake the removal.
            let is_absent = matches!(*self.state.lock(), FileState::Absent);
            if !is_absent {
                mirror.remove_intents().await?;
                *self.state.lock() = FileState::Absent;
            }
            return Ok(());
        }
        let (file, writes) = (self.clone(), self.writes.load(Ordering::SeqCst));
        tasks.blocking(move || file.remove(writes)).await?
    }

    /// Keeps a [`clear`](Self::clear) that is no longer awaited from removing the file of the site's next run.
    pub(super) fn cancel_removal(&self) {
        self.writes.fetch_add(1, Ordering::SeqCst);
    }

    /// Removes the file, unless the caller has stopped waiting and a later write has overtaken it.
    fn remove(&self, writes: u64) -> Result<(), Error> {
        let mut state = self.state.lock();
        let is_wanted = || self.writes.load(Ordering::SeqCst) == writes;
        if is_wanted() {
            self.sync_logs()?;
        }
        if matches!(*state, FileState::Absent) || !is_wanted() {
            return Ok(());
        }
        *state = FileState::Unknown;
        let removed = match self.disk.remove(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => self.disk.sync_dir(&self.dir),
        };
        removed.map_err(|error| failure("remove", error))?;
        *state = FileState::Absent;
        Ok(())
    }
}

/// Returns the intents in a file, which are none if its first record is torn, or `None` if it does not exist.
pub(super) fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Vec<Intent>>, Error> {
    if !disk.exists(path).map_err(|error| failure("read", error))? {
        return Ok(None);
    }
    let bytes = read_whole(disk, path).map_err(|error| failure("read", error))?;
    intent::decode(&bytes).map(|(intents, _)| Some(intents)).map_err(|error| {
        let message = format!(
            "cannot decode {}: {error}; restore a backup, or remove the file if you accept that the last batches \
             across trees may be incomplete or lost",
            path.display()
        );
        Error::new(ErrorKind::Corrupt, message)
    })
}

/// Writes the file again with the same bytes, because a sync alone does not cover pages whose write-back has failed.
pub(super) fn make_durable(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    let path = dir.join(INTENTS_FILE);
    let (bytes, file) = (read_whole(disk, &path)?, disk.open(&path, OpenMode::Write)?);
    file.write_all_at(&mut [IoSlice::new(&bytes)], 0)?;
    file.sync_data()?;
    disk.sync_dir(dir)
}

fn failure(action: &str, error: io::Error) -> Error {
    Error::new(ErrorKind::Unavailable, format!("cannot {action} {INTENTS_FILE}")).with_source(error)
}
