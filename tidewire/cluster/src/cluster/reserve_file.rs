//! [`ReserveFile`]: a file that a site removes when its disk is full and it has a use for the space.
//!
//! Refusing writes keeps the site's own log from taking the last byte, but not other programs. Without any free space,
//! the site could store neither the positions of its readers nor a new start of its log, and so could never trim it.
//! The file stays until then, because the program that has filled the disk would take that space too. For the same reason,
//! a snapshot is first written over it.
//!
//! A site that lacks the file, such as one that an earlier release has filled, takes that space from its logs when it starts.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::disk::{Disk, OpenMode};
use tidewire_core::limits::{DiskSpace, Limits};
use tidewire_core::random::Random;
use tidewire_core::wal::file::LogFiles;
use tokio::time::Instant;

/// The name of the file in the data directory.
pub(super) const RESERVE_FILE: &str = "RESERVE";
/// The file that exists while the site tries how much it can write.
const TRIAL_FILE: &str = "RESERVE.tmp";
/// A trial takes the last byte for a moment, which can fail another write, so it is not repeated more often.
const TRIAL_INTERVAL: Duration = Duration::from_secs(5);

/// The reserve file of one data directory. All methods block.
pub(super) struct ReserveFile {
    disk: Arc<dyn Disk>,
    root: PathBuf,
    bytes: u64,
    is_complete: AtomicBool,
    last_trial: Mutex<Instant>,
}

impl ReserveFile {
    pub(super) fn new(disk: Arc<dyn Disk>, root: &Path, limits: &Limits) -> Self {
        Self {
            disk,
            root: root.to_owned(),
            bytes: DiskSpace::unit_of(limits),
            is_complete: false.into(),
            last_trial: Instant::now().into(),
        }
    }

    /// Makes room for small files on a disk that is completely full. The logs in `log_dirs` must be closed.
    pub(super) fn make_room_at_start(&self, log_dirs: impl Iterator<Item = PathBuf>) {
        let free = |dir: &Path| self.disk.available(dir).ok().flatten();
        let wanted = self.bytes / 2;
        self.release_if_needed(self.try_writing(wanted).or_else(|| free(&self.root)));
        for dir in log_dirs.filter(|dir| free(dir).is_some_and(|free| free < wanted)) {
            // Opening the log reports what is wrong with it.
            if LogFiles::open(self.disk.clone(), &dir).and_then(|log| log.shrink(wanted)).is_ok() {
                tracing::info!(dir = %dir.display(), "the disk is full; removed the optional parts of the log");
            }
        }
    }

    /// Removes the file if `free` is less than half of its size, and returns whether it did.
    pub(super) fn release_if_needed(&self, free: Option<u64>) -> bool {
        if free.is_none_or(|free| free >= self.bytes / 2) {
            return false;
        }
        self.is_complete.store(false, Ordering::Relaxed);
        let is_removed = self.disk.remove(&self.root.join(RESERVE_FILE)).is_ok();
        if is_removed {
            let _ = self.disk.sync_dir(&self.root);
            tracing::info!("the disk is full; removed the reserve file to make room for trimming the logs");
        }
        is_removed
    }

    /// Offers the file to a partial snapshot, if the disk is so full that it would otherwise be removed. Returns whether
    /// it did.
    pub(super) fn lend(&self, space: &DiskSpace) -> bool {
        let path = self.root.join(RESERVE_FILE);
        let length = || self.disk.open(&path, OpenMode::Read)?.len();
        if space.free().is_some_and(|free| free < self.bytes / 2)
            && let Ok(bytes) = length()
        {
            self.is_complete.store(false, Ordering::Relaxed);
            space.lend_file(path, bytes);
            return true;
        }
        false
    }

    /// Creates the file if it is missing and the disk has room for it.
    pub(super) fn restore(&self, space: &DiskSpace) {
        let has_room = space.free().is_some_and(|free| free >= space.reserved() + 2 * self.bytes);
        if has_room && !self.is_complete.load(Ordering::Relaxed) {
            // After a failure, the next round tries again. A disk that fails is reported by the logs.
            self.is_complete.store(self.create().is_ok(), Ordering::Relaxed);
        }
    }

    /// Corrects `space` if the disk accepts less than the system reports. `has_freed` says that files were just removed.
    pub(super) fn verify(&self, space: &DiskSpace, has_freed: bool) {
        let is_due = has_freed || self.last_trial.lock().elapsed() >= TRIAL_INTERVAL;
        space.verify(is_due, |wanted| {
            *self.last_trial.lock() = Instant::now();
            self.try_writing(wanted)
        });
    }

    /// Returns how many of `wanted` bytes a new file can take, or `None` if it is all of them.
    fn try_writing(&self, wanted: u64) -> Option<u64> {
        let (free, path) = (self.disk.available(&self.root).ok()??, self.root.join(TRIAL_FILE));
        let _left_by_a_crash = self.disk.remove(&path);
        // Filling the disk for a moment is only worth it if the system may be wrong.
        if free < wanted {
            return None;
        }
        let (piece, mut written) = (noise(self.bytes / 16), 0);
        let outcome = self.disk.open(&path, OpenMode::CreateNew).and_then(|file| {
            while written < wanted {
                file.write_all_at(&mut [IoSlice::new(&piece)], written)?;
                written += piece.len() as u64;
            }
            // A network file system may refuse only now.
            file.sync_data().inspect_err(|_| written = 0)
        });
        // Its space may not be free before the removal is durable.
        let _ = self.disk.remove(&path).and_then(|()| self.disk.sync_dir(&self.root));
        matches!(outcome.err()?.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
            .then_some(written)
    }

    fn create(&self) -> io::Result<()> {
        let path = self.root.join(RESERVE_FILE);
        let mode = if self.disk.exists(&path)? { OpenMode::Write } else { OpenMode::CreateNew };
        let file = self.disk.open(&path, mode)?;
        if file.len()? >= self.bytes {
            return Ok(());
        }
        file.write_all_at(&mut [IoSlice::new(&noise(self.bytes))], 0)?;
        file.sync_data()?;
        self.disk.sync_dir(&self.root)
    }
}

/// Zeros would take no space on a file system that compresses.
fn noise(bytes: u64) -> Vec<u8> {
    let random = Random::from_seed(bytes);
    (0..bytes.div_ceil(8)).flat_map(|_| random.next_u64().to_le_bytes()).collect()
}
