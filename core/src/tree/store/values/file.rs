//! [`ValueFile`]: an open, immutable file of values, and the damage that has been found in it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fmt, io};

use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::pressure::ValuePressure;
use super::reference::ValueReference;
use crate::disk::{Disk, DiskFile, OpenMode};
use crate::error::{Error, ErrorKind};
use crate::limits::Limits;
use crate::tasks::Tasks;

/// The subdirectory of a tree that contains its value files.
pub const VALUES_DIR: &str = "values";
/// The number of threads that may wait for reads of one tree's values. Each costs about 2 MB of memory.
const CONCURRENT_READS: usize = 8;

/// Identifies a value file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ValueFileInfo {
    /// The 64-bit xxh3 of the whole file, so files with different contents have different names.
    pub id: u64,
    /// The length of the file.
    pub bytes: u64,
}

impl ValueFileInfo {
    /// Returns the name of the file.
    pub fn name(&self) -> String {
        format!("{:016x}.val", self.id)
    }

    /// Returns the id in the name of a finished value file, or `None` for any other name.
    pub fn id_of(name: &str) -> Option<u64> {
        let id = u64::from_str_radix(name.strip_suffix(".val")?, 16).ok()?;
        (Self { id, bytes: 0 }.name() == name).then_some(id)
    }

    /// Returns the part of the id that references store. It is unique among the files of a state or a snapshot.
    pub(crate) fn number(&self) -> u32 {
        self.id as u32
    }
}

/// What the value files of one tree share.
pub(crate) struct ValueDirectory {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) path: PathBuf,
    pub(crate) tasks: Tasks,
    pub(crate) pressure: ValuePressure,
    reads: Arc<Semaphore>,
}

impl ValueDirectory {
    pub(crate) fn new(disk: Arc<dyn Disk>, path: PathBuf, limits: &Limits, tasks: Tasks) -> Self {
        Self {
            disk,
            path,
            tasks,
            pressure: ValuePressure::new(limits),
            reads: Arc::new(Semaphore::new(CONCURRENT_READS)),
        }
    }

    /// Returns the path of the empty file that marks a value file as damaged across restarts.
    pub(crate) fn damage_note(&self, info: ValueFileInfo) -> PathBuf {
        self.path.join(info.name()).with_extension("bad")
    }

    /// Runs `read` on another thread once it has a turn. The caller's future never owns a turn, because it may stop
    /// being polled, for example while a response waits for a slow client.
    pub(super) async fn read_in_turn<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        if let Ok(turn) = self.reads.clone().try_acquire_owned() {
            let read = move || {
                let _turn = turn;
                read()
            };
            return self.tasks.blocking(read).await?;
        }
        let (reads, tasks) = (self.reads.clone(), self.tasks.clone());
        let queued = async move {
            let _turn = reads.acquire().await;
            tasks.blocking(read).await?
        };
        Box::pin(self.tasks.finish("read of values", queued)).await
    }
}

impl fmt::Debug for ValueDirectory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.fmt(f)
    }
}

#[derive(Default)]
struct FileDamage {
    /// The offsets of the values whose last read failed. A mark belongs to a place and not to a key, so a slow reader
    /// cannot mark a value that has replaced the one it read.
    marks: BTreeSet<u32>,
    /// Whether all readable values have been moved out, so that the remaining ones are damaged.
    is_salvaged: bool,
    /// Whether a read has failed with an I/O error, which may not last.
    may_recover: bool,
}

/// A value file. It is not removed while this exists.
pub(crate) struct ValueFile {
    pub(crate) info: ValueFileInfo,
    pub(super) directory: Arc<ValueDirectory>,
    /// `None` if the file is missing.
    file: Option<Arc<dyn DiskFile>>,
    /// The length that the file had when it was opened.
    found_bytes: u64,
    has_failed: AtomicBool,
    damage: Mutex<FileDamage>,
}

impl ValueFile {
    /// Opens a file and checks its length. A missing or short file opens too, and its lost values are damaged. Blocks.
    pub(crate) fn open(directory: &Arc<ValueDirectory>, info: ValueFileInfo) -> io::Result<Arc<Self>> {
        let file = match directory.disk.open(&directory.path.join(info.name()), OpenMode::Read) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            opened => Some(opened?),
        };
        let found_bytes = file.as_ref().map_or(Ok(0), |file| file.len())?;
        let damage = Mutex::new(FileDamage { is_salvaged: file.is_none(), ..FileDamage::default() });
        let (directory, has_failed) = (directory.clone(), AtomicBool::new(false));
        let opened = Self { info, directory, file, found_bytes, has_failed, damage };
        if found_bytes != info.bytes {
            opened.fail(&opened.corrupt(if opened.file.is_some() {
                "has the wrong length"
            } else {
                "is missing"
            }));
        } else if opened.directory.disk.exists(&opened.directory.damage_note(info))? {
            opened.fail(&opened.corrupt("had damaged values before this start"));
        }
        Ok(Arc::new(opened))
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.directory.path.join(self.info.name())
    }

    /// Fills `buffer` from `offset`, without checking the contents. Blocks.
    pub(crate) fn read_exactly(&self, buffer: &mut [u8], offset: u64) -> Result<(), Error> {
        match self.file.as_ref().ok_or_else(|| self.corrupt("is missing"))?.read_at(buffer, offset) {
            Ok(read) if read == buffer.len() => Ok(()),
            Ok(_) => Err(self.corrupt("is too short")),
            Err(error) => {
                let message = format!("cannot read the value file {}", self.path().display());
                Err(Error::new(ErrorKind::Unavailable, message).with_source(error))
            }
        }
    }

    pub(super) fn read_cached(&self, buffer: &mut [u8], offset: u64) -> bool {
        self.file.as_ref().is_some_and(|file| file.read_cached_at(buffer, offset))
    }

    /// Notices if the file was removed or replaced. It is still open, so its values can be saved. Blocks.
    pub(crate) fn check_name(&self) {
        if self.file.as_ref().is_some_and(|file| matches!(file.is_at(&self.path()), Ok(false))) {
            self.fail(&self.corrupt("was removed or replaced"));
        }
    }

    /// Returns the error for damage. `fault` continues a sentence about the file.
    pub(crate) fn corrupt(&self, fault: &str) -> Error {
        let message = format!(
            "the value file {} {fault}; repair the tree from a peer, restore a backup, or overwrite or delete the \
             affected keys",
            self.path().display()
        );
        Error::new(ErrorKind::Corrupt, message)
    }

    /// Notes that the file has failed a check, so that its readable values are moved out.
    pub(crate) fn fail(&self, error: &Error) {
        if !self.has_failed.swap(true, Ordering::AcqRel) {
            tracing::error!(%error, "a value file has failed a check; moving its intact values to a new file");
            self.directory.pressure.urgent.notify_one();
        }
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Acquire)
    }

    /// Marks a value whose read has failed.
    pub(super) fn mark(&self, offset: u32, error: &Error) {
        if self.file.is_some() {
            let mut damage = self.damage.lock();
            damage.marks.insert(offset);
            damage.may_recover |= error.kind() != ErrorKind::Corrupt;
        }
        self.fail(error);
    }

    /// Removes the mark of a value that has been read successfully.
    pub(super) fn unmark(&self, offset: u32) {
        if self.has_failed() {
            let mut damage = self.damage.lock();
            if damage.marks.remove(&offset) {
                damage.is_salvaged = false;
                self.directory.pressure.changed.notify_one();
            }
        }
    }

    pub(super) fn is_damaged(&self, reference: ValueReference, key_bytes: usize) -> bool {
        self.has_failed()
            && (reference.end(key_bytes) > self.found_bytes
                || self.damage.lock().marks.contains(&reference.offset))
    }

    /// Returns how many of the file's `live` values are known to be damaged.
    pub(crate) fn damaged_among(&self, live: u64) -> u64 {
        let damage = self.damage.lock();
        if damage.is_salvaged { live } else { live.min(damage.marks.len() as u64) }
    }

    pub(crate) fn needs_salvage(&self) -> bool {
        self.has_failed() && !self.damage.lock().is_salvaged
    }

    pub(crate) fn set_salvaged(&self) {
        self.damage.lock().is_salvaged = true;
    }

    /// Returns whether another attempt may read values that are marked as damaged.
    pub(crate) fn may_recover(&self) -> bool {
        self.has_failed() && self.damage.lock().may_recover
    }

    /// Makes the marked values be read once more.
    pub(crate) fn retry_salvage(&self) {
        let mut damage = self.damage.lock();
        (damage.is_salvaged, damage.may_recover) = (self.file.is_none(), false);
    }
}

impl Drop for ValueFile {
    fn drop(&mut self) {
        // The removal of the file may have waited for this handle.
        self.directory.pressure.changed.notify_one();
    }
}

impl PartialEq for ValueFile {
    fn eq(&self, other: &Self) -> bool {
        self.info == other.info
    }
}

impl Eq for ValueFile {}

impl fmt::Debug for ValueFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.info.name())
    }
}
