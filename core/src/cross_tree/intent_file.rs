//! [`IntentFile`]: the file `INTENTS`, which holds the parts of the latest cycle.
//!
//! A cycle ends only when all its parts are in their logs, so the next one may overwrite the file in place. If that write
//! is torn, its batches have not happened, and no log has anything of them.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::intent::{self, Intent};
use crate::disk::{Disk, DiskFile, OpenMode, read_whole, write_atomically};
use crate::error::{Error, ErrorKind};
use crate::id::TreeName;
use crate::tasks::Tasks;
use crate::wal::Mirror;

/// The name of the file in the data directory that holds the latest batches across trees. A clean stop removes it.
pub const INTENTS_FILE: &str = "INTENTS";

enum FileState {
    /// The file does not exist, and a crash cannot bring it back.
    Absent,
    Unknown,
    /// The file exists, and its name is durable.
    Open(Arc<dyn DiskFile>),
}

/// The file, whose calls all block except for [`clear`](Self::clear).
pub(super) struct IntentFile {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    path: PathBuf,
    state: Mutex<FileState>,
    /// The number of writes that have begun.
    writes: AtomicU64,
    /// Set if the site has several nodes. The local file is then only read, at the start.
    mirror: Option<Arc<dyn Mirror>>,
}

impl IntentFile {
    pub(super) fn new(disk: Arc<dyn Disk>, dir: &Path, mirror: Option<Arc<dyn Mirror>>) -> Self {
        let (state, writes) = (Mutex::new(FileState::Unknown), AtomicU64::new(0));
        Self { disk, dir: dir.to_owned(), path: dir.join(INTENTS_FILE), state, writes, mirror }
    }

    pub(super) fn is_mirrored(&self) -> bool {
        self.mirror.is_some()
    }

    /// Hands the intents to the mirror, which stores them no later than the next groups of `trees`. After an error, no
    /// restart finds them.
    pub(super) fn write_ahead(&self, bytes: Vec<u8>, trees: Vec<TreeName>) -> Result<(), Error> {
        *self.state.lock() = FileState::Unknown;
        self.mirror.as_ref().map_or(Ok(()), |mirror| mirror.write_intents(bytes.into(), trees))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the intents when the site starts.
    pub(super) fn load(&self) -> Result<Vec<Intent>, Error> {
        match read(&*self.disk, &self.path)? {
            // The previous process may have been killed while it was removing the file, or after a failed write. A
            // power failure must not bring back intents that this process has not completed.
            Some(intents) if intents.is_empty() => self.remove(0).map(|()| intents),
            Some(intents) => Ok(intents),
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
        let bytes = read_whole(&*self.disk, &self.path).map_err(|error| failure("read", error))?;
        write_atomically(&*self.disk, &self.path, &bytes).map_err(|error| failure("write", error))
    }

    /// Replaces the intents durably. After an error, a restart may find the new ones until the file is cleared.
    pub(super) fn write(&self, bytes: &[u8]) -> Result<(), Error> {
        self.writes.fetch_add(1, Ordering::SeqCst);
        let mut state = self.state.lock();
        let known = std::mem::replace(&mut *state, FileState::Unknown);
        *state = FileState::Open(self.write_to(known, bytes).map_err(|error| failure("write", error))?);
        Ok(())
    }

    fn write_to(&self, state: FileState, bytes: &[u8]) -> io::Result<Arc<dyn DiskFile>> {
        let (file, has_durable_name) = match state {
            FileState::Open(file) => (file, true),
            _ if self.disk.exists(&self.path)? => (self.disk.open(&self.path, OpenMode::Write)?, false),
            _ => (self.disk.open(&self.path, OpenMode::CreateNew)?, false),
        };
        file.write_all_at(&mut [IoSlice::new(bytes)], 0)?;
        file.sync_data()?;
        if !has_durable_name {
            self.disk.sync_dir(&self.dir)?;
        }
        Ok(file)
    }

    /// Removes the file durably, which works on a full disk too.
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

    /// Removes the file, unless the caller has stopped waiting and a later write has overtaken it.
    fn remove(&self, writes: u64) -> Result<(), Error> {
        let mut state = self.state.lock();
        if matches!(*state, FileState::Absent) || self.writes.load(Ordering::SeqCst) != writes {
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

/// Returns the intents in a file, which are none if its last write was torn, or `None` if it does not exist.
pub(super) fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Vec<Intent>>, Error> {
    if !disk.exists(path).map_err(|error| failure("read", error))? {
        return Ok(None);
    }
    let bytes = read_whole(disk, path).map_err(|error| failure("read", error))?;
    intent::intact(&bytes).map_or(Ok(Vec::new()), intent::decode).map(Some).map_err(|error| {
        let message = format!(
            "cannot decode {}: {error}; restore a backup, or remove the file if you accept that the last batches \
             across trees may be incomplete",
            path.display()
        );
        Error::new(ErrorKind::Corrupt, message)
    })
}

fn failure(action: &str, error: io::Error) -> Error {
    Error::new(ErrorKind::Unavailable, format!("cannot {action} {INTENTS_FILE}")).with_source(error)
}
