//! [`ValueMover`]: spills values, cleans files, and brings values back into memory. Its methods block, and only one of
//! them may run at a time.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio_util::sync::CancellationToken;

use super::file_format::ValueFileWriter;
use super::removal::DeadFiles;
use super::selection::SlotSelection;
use super::state_lock::{ENTRIES_PER_LOCK, StateLock, one_step};
use crate::disk::Disk;
use crate::error::{Error, ErrorKind};
use crate::limits::Limits;
use crate::random::Random;
use crate::tasks::Tasks;
use crate::tree::store::{VALUES_DIR, ValueDirectory, ValueFile, ValueReference};

/// Offsets have 32 bits, which leaves room for values that grow while a file is written.
const MAX_FILE_BYTES: u64 = 1 << 30;

/// Moves the values of one tree.
pub(in crate::tree) struct ValueMover {
    pub(in crate::tree) directory: Arc<ValueDirectory>,
    pub(super) limits: Limits,
    pub(super) dead: DeadFiles,
    pub(super) stop: CancellationToken,
    random: Random,
    pub(super) spilled_bytes: AtomicU64,
    pub(super) cleaned_bytes: AtomicU64,
    /// After a spill has failed during a start, the size of the buffer at which the next one is tried.
    pub(super) retry_at_bytes: AtomicU64,
    /// The number of snapshots that it takes to replace those whose values were spilled while loading.
    pub(super) owed_snapshots: AtomicU64,
}

impl ValueMover {
    pub(in crate::tree) fn new(
        disk: Arc<dyn Disk>,
        tree_dir: &Path,
        limits: &Limits,
        tasks: &Tasks,
        random: Random,
    ) -> Self {
        Self {
            directory: Arc::new(ValueDirectory::new(disk, tree_dir.join(VALUES_DIR), limits, tasks.clone())),
            limits: limits.clone(),
            dead: DeadFiles::default(),
            stop: tasks.stop_token().child_token(),
            random,
            spilled_bytes: AtomicU64::new(0),
            cleaned_bytes: AtomicU64::new(0),
            retry_at_bytes: AtomicU64::new(0),
            owed_snapshots: AtomicU64::new(0),
        }
    }

    pub(super) fn file_bytes(&self) -> u64 {
        self.limits.value_file_bytes.min(MAX_FILE_BYTES)
    }

    /// Measures the memory of the process, which otherwise only writes do.
    pub(super) fn measure_memory(&self) {
        if self.limits.memory.most() > 0 {
            self.limits.memory.look();
        }
    }

    /// Returns how many of the `buffered` bytes to spill now: all but half a buffer, once it is full.
    pub(super) fn excess(&self, buffered: u64) -> Option<u64> {
        let capacity = self.directory.pressure.capacity();
        let is_memory_scarce = capacity < self.limits.value_buffer_bytes;
        (buffered >= capacity).then(|| if is_memory_scarce { buffered } else { buffered - capacity / 2 })
    }

    /// Moves about `bytes` of the oldest values, at most one file. Returns the size of that file.
    pub(super) fn spill(&self, lock: &mut StateLock<'_>, bytes: u64) -> Result<u64, Error> {
        let (selection, covered) = SlotSelection::oldest(lock, bytes.min(self.file_bytes()));
        let written = self.store(lock, selection)?;
        for done in (0..covered).step_by(ENTRIES_PER_LOCK) {
            lock.write(|state| state.advance_queue(ENTRIES_PER_LOCK.min(covered - done)));
        }
        self.spilled_bytes.fetch_add(written, Ordering::Relaxed);
        Ok(written)
    }

    /// Moves the readable values of `files` to one new file.
    pub(super) fn clean(&self, lock: &mut StateLock<'_>, files: &[Arc<ValueFile>]) -> Result<(), Error> {
        let mut selection = SlotSelection::default();
        files.iter().for_each(|file| selection.add_file(lock, file));
        self.cleaned_bytes.fetch_add(self.store(lock, selection)?, Ordering::Relaxed);
        Ok(())
    }

    /// Moves the readable values of a file into memory.
    pub(super) fn restore(&self, lock: &mut StateLock<'_>, file: &ValueFile) -> Result<(), Error> {
        let mut selection = SlotSelection::default();
        selection.add_file(lock, file);
        selection.copy(lock, |lock, copies| {
            lock.write(|state| {
                copies.iter().for_each(|copy| state.install_value(copy.slot, copy.digest, &copy.value))
            });
            self.check_running()
        })
    }

    pub(super) fn check_running(&self) -> Result<(), Error> {
        if self.stop.is_cancelled() { Err(Error::shutting_down()) } else { Ok(()) }
    }

    /// Writes the selected values to a file, and points the unchanged entries to it. Returns the size of the file.
    fn store(&self, lock: &mut StateLock<'_>, selection: SlotSelection) -> Result<u64, Error> {
        let failed = |error| self.failure("write a value file", error);
        let mut writer = ValueFileWriter::create(&self.directory, self.random.next_u64()).map_err(failed)?;
        let mut references = Vec::new();
        selection.copy(lock, |_, copies| {
            for copy in copies {
                let (offset, length) = writer.push(copy.key, &copy.value).map_err(failed)?;
                references.push((copy.slot, ValueReference { file: 0, offset, length, digest: copy.digest }));
            }
            self.check_running()
        })?;
        if references.is_empty() {
            return Ok(0);
        }
        let mut info = writer.flush().map_err(failed)?;
        // A snapshot in progress can still name a dead file, so its number is taken too. Padding changes the id.
        while lock.read(|state| state.value_file(info.number()).is_some())
            || self.dead.has_number(info.number())
        {
            info = writer.push(&[], &[]).and_then(|_| writer.flush()).map_err(failed)?;
        }
        let file = writer.finish(info).map_err(failed)?;
        lock.write(|state| state.add_value_file(file));
        let mut references = references.into_iter();
        while !references.as_slice().is_empty() {
            lock.write(|state| {
                one_step(&mut references, |(slot, reference)| {
                    state.install_reference(slot, ValueReference { file: info.number(), ..reference });
                    reference.length as usize
                });
            });
        }
        Ok(info.bytes)
    }

    pub(super) fn failure(&self, action: &str, error: io::Error) -> Error {
        let message = format!("cannot {action} in {}", self.directory.path.display());
        Error::new(ErrorKind::Unavailable, message).with_source(error)
    }
}
