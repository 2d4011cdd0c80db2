//! [`ValueIndex`]: tracks which values of a state wait to be spilled, and how much of each file is still in use.

use std::collections::VecDeque;
use std::sync::Arc;

use super::file::{ValueDirectory, ValueFile};
use super::reference::RECORD_HEAD_BYTES;
use crate::tree::store::entry::{Entry, ValuePlace};

/// A file, and the records in it that entries refer to.
#[derive(Clone, Debug)]
pub(crate) struct FileUse {
    number: u32,
    pub(crate) file: Arc<ValueFile>,
    pub(crate) live_values: u64,
    pub(crate) live_bytes: u64,
}

/// Files, sorted by number.
#[derive(Debug, Default)]
pub(in crate::tree::store) struct FileTable(pub(in crate::tree::store) Vec<FileUse>);

impl FileTable {
    fn position(&self, number: u32) -> Result<usize, usize> {
        self.0.binary_search_by_key(&number, |used| used.number)
    }

    pub(in crate::tree::store) fn get(&self, number: u32) -> Option<&FileUse> {
        self.0.get(self.position(number).ok()?)
    }

    pub(in crate::tree::store) fn insert(&mut self, file: Arc<ValueFile>) {
        let number = file.info.number();
        if let Err(at) = self.position(number) {
            self.0.insert(at, FileUse { number, file, live_values: 0, live_bytes: 0 });
        }
    }

    fn referenced(&mut self, number: u32) -> &mut FileUse {
        let at = self.position(number).expect("a file stays in the table while an entry refers to it");
        &mut self.0[at]
    }
}

/// Exists only in a state that spills values or has files.
#[derive(Debug)]
pub(in crate::tree::store) struct ValueIndex {
    pub(in crate::tree::store) directory: Arc<ValueDirectory>,
    pub(in crate::tree::store) files: FileTable,
    /// The slots whose values became movable, oldest first. Some have changed or were freed since.
    pub(in crate::tree::store) queue: VecDeque<u32>,
    /// One bit for each slot, which keeps it from being queued twice.
    queued: Vec<u64>,
    /// The size that the movable values would have in a file.
    pub(in crate::tree::store) buffered_bytes: u64,
    /// Whether a record has lost its entry since the last call of [`publish`](Self::publish).
    has_released: bool,
}

impl ValueIndex {
    pub(in crate::tree::store) fn new(directory: Arc<ValueDirectory>) -> Self {
        let (files, queue, queued) = Default::default();
        Self { directory, files, queue, queued, buffered_bytes: 0, has_released: false }
    }

    /// Returns where the value of an entry is, and the size of its record.
    pub(in crate::tree::store) fn classify(&self, entry: Entry<'_>) -> (ValuePlace, u64) {
        let place = match entry.place() {
            ValuePlace::Buffer if !self.directory.pressure.spills => ValuePlace::Fixed,
            place => place,
        };
        (place, (RECORD_HEAD_BYTES + entry.key_bytes + entry.value_length()) as u64)
    }

    pub(in crate::tree::store) fn add(&mut self, slot: u32, (place, bytes): (ValuePlace, u64)) {
        match place {
            ValuePlace::Fixed => {}
            ValuePlace::Buffer => {
                self.buffered_bytes += bytes;
                self.enqueue(slot);
            }
            ValuePlace::File(number) => {
                let used = self.files.referenced(number);
                used.live_values += 1;
                used.live_bytes += bytes;
            }
        }
    }

    pub(in crate::tree::store) fn remove(&mut self, (place, bytes): (ValuePlace, u64)) {
        match place {
            ValuePlace::Fixed => {}
            ValuePlace::Buffer => self.buffered_bytes -= bytes,
            ValuePlace::File(number) => {
                let used = self.files.referenced(number);
                used.live_values -= 1;
                used.live_bytes -= bytes;
                self.has_released = true;
            }
        }
    }

    pub(in crate::tree::store) fn enqueue(&mut self, slot: u32) {
        let (word, bit) = (slot as usize / 64, 1 << (slot % 64));
        if self.queued.len() <= word {
            self.queued.resize(word + 1, 0);
        }
        if self.queued[word] & bit == 0 {
            self.queued[word] |= bit;
            self.queue.push_back(slot);
        }
    }

    pub(in crate::tree::store) fn dequeue(&mut self) -> Option<u32> {
        let slot = self.queue.pop_front()?;
        self.queued[slot as usize / 64] &= !(1 << (slot % 64));
        Some(slot)
    }

    /// Tells the background task and the writers about the changes since the last call.
    pub(in crate::tree::store) fn publish(&mut self) {
        let pressure = &self.directory.pressure;
        pressure.set_buffered(self.buffered_bytes);
        if std::mem::take(&mut self.has_released) {
            pressure.changed.notify_one();
        }
    }
}
