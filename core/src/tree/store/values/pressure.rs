//! [`ValuePressure`]: keeps writes from outrunning the task that spills their values.
//!
//! A full buffer wakes the task. At twice that size the log is paused, so writers and peers wait before it. If spilling
//! fails, waiting would also block the deletes that can help, so the log resumes and new values are refused instead.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::error::Error;
use crate::limits::{Limits, MemoryBound};
use crate::wal::{WritePause, Writer};

/// The size to which the buffer shrinks while memory is scarce.
const SCARCE_BUFFER_BYTES: u64 = 4 * 1024 * 1024;
/// Memory is scarce when less than this fraction of the limit is left.
const SCARCE_DIVISOR: u64 = 4;

#[derive(Default)]
struct PressureState {
    buffered_bytes: u64,
    is_overfull: bool,
    /// Set while the background task runs. Nothing else would end a pause.
    writer: Option<Writer>,
    pause: Option<WritePause>,
    spill_failure: Option<Error>,
    disk_full: Option<Error>,
}

impl PressureState {
    fn refusal(&self) -> Option<&Error> {
        self.disk_full.as_ref().or(self.spill_failure.as_ref().filter(|_| self.is_overfull))
    }
}

/// The signals between a state, its writers and the task that moves its values.
pub(crate) struct ValuePressure {
    /// Whether the tree is set to keep its values on disk.
    pub(crate) spills: bool,
    buffer_bytes: u64,
    memory: Arc<MemoryBound>,
    state: Mutex<PressureState>,
    is_refusing: AtomicBool,
    /// Wakes the task at once.
    pub(crate) urgent: Notify,
    /// Wakes the task soon.
    pub(crate) changed: Notify,
}

impl ValuePressure {
    pub(super) fn new(limits: &Limits) -> Self {
        Self {
            spills: limits.values_on_disk,
            buffer_bytes: limits.value_buffer_bytes.max(1),
            memory: limits.memory.clone(),
            state: Mutex::default(),
            is_refusing: AtomicBool::new(false),
            urgent: Notify::new(),
            changed: Notify::new(),
        }
    }

    /// Returns the memory that the process can use before it becomes scarce, according to the last measurement.
    pub(crate) fn spare_memory(&self) -> u64 {
        self.memory.room_after(0).saturating_sub(self.memory.most() / SCARCE_DIVISOR)
    }

    /// Returns the size of the buffered values at which spilling is due.
    pub(crate) fn capacity(&self) -> u64 {
        if self.spare_memory() == 0 { self.buffer_bytes.min(SCARCE_BUFFER_BYTES) } else { self.buffer_bytes }
    }

    /// Returns whether spilling would become due if other trees made memory scarce.
    pub(crate) fn can_release_memory(&self) -> bool {
        self.memory.most() > 0 && self.state.lock().buffered_bytes >= SCARCE_BUFFER_BYTES
    }

    fn update(&self, change: impl FnOnce(&mut PressureState)) {
        let mut state = self.state.lock();
        change(&mut state);
        state.is_overfull = state.buffered_bytes / 2 >= self.capacity();
        if !state.is_overfull || state.spill_failure.is_some() || state.writer.is_none() {
            state.pause = None;
        } else if state.pause.is_none() {
            state.pause = state.writer.as_ref().map(Writer::pause);
        }
        if state.pause.is_some() || state.buffered_bytes >= self.capacity() {
            self.urgent.notify_one();
        }
        self.is_refusing.store(state.refusal().is_some(), Ordering::Release);
    }

    pub(super) fn set_buffered(&self, bytes: u64) {
        self.update(|state| {
            if state.buffered_bytes < SCARCE_BUFFER_BYTES && bytes >= SCARCE_BUFFER_BYTES {
                self.changed.notify_one();
            }
            state.buffered_bytes = bytes;
        });
    }

    pub(crate) fn set_writer(&self, writer: Option<Writer>) {
        self.update(|state| state.writer = writer);
    }

    pub(crate) fn set_spill_failure(&self, failure: Option<Error>) {
        self.update(|state| state.spill_failure = failure);
    }

    pub(crate) fn set_disk_full(&self, refusal: Option<Error>) {
        self.update(|state| state.disk_full = refusal);
    }

    pub(crate) fn spill_failure(&self) -> Option<Error> {
        self.state.lock().spill_failure.clone()
    }

    pub(crate) fn disk_full(&self) -> Option<Error> {
        self.state.lock().disk_full.clone()
    }

    pub(crate) fn is_overfull(&self) -> bool {
        self.state.lock().is_overfull
    }

    /// Fails while new values are refused.
    #[inline]
    pub(crate) fn check(&self) -> Result<(), Error> {
        if !self.is_refusing.load(Ordering::Acquire) {
            return Ok(());
        }
        self.state.lock().refusal().cloned().map_or(Ok(()), Err)
    }
}

/// Returns the error for full memory. It suggests values on disk if the `movable_bytes` are a tenth of the limit.
pub(crate) fn memory_full(reason: String, memory: &MemoryBound, movable_bytes: u64) -> Error {
    let mebibytes = movable_bytes >> 20;
    if mebibytes == 0 || movable_bytes < memory.most() / 10 {
        return Error::memory_full(reason);
    }
    Error::memory_full(format!(
        "{reason}. With `values = \"disk\"`, this tree could move {mebibytes} MiB to disk"
    ))
}
