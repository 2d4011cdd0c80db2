//! Exchanges the values of a [`State`] for references, and back.
//!
//! An exchange is not a write. The key, version, position and deadline stay, so no index, digest or scan is notified.

use std::sync::Arc;

use super::State;
use crate::error::Error;
use crate::tree::store::entry::{Entry, ValuePlace, is_reference};
use crate::tree::store::packed_rows::{PackedRow, PackedRows};
use crate::tree::store::values::{FileUse, ValueDirectory, ValueFile, ValueIndex, ValueReference};

impl State {
    /// Starts to track values and files. The state must still be empty.
    pub(crate) fn track_values(&mut self, directory: Arc<ValueDirectory>) {
        self.entries.values = Some(Box::new(ValueIndex::new(directory)));
    }

    /// Returns the files that entries refer to, or have referred to until recently.
    pub(crate) fn value_files(&self) -> &[FileUse] {
        self.entries.values.as_ref().map_or(&[], |values| &values.files.0)
    }

    #[inline]
    pub(crate) fn has_value_files(&self) -> bool {
        !self.value_files().is_empty()
    }

    pub(crate) fn value_file(&self, number: u32) -> Option<&FileUse> {
        self.entries.values.as_ref()?.files.get(number)
    }

    /// Adds a durable file, so that entries can refer to it.
    pub(crate) fn add_value_file(&mut self, file: Arc<ValueFile>) {
        if let Some(values) = &mut self.entries.values {
            values.files.insert(file);
        }
    }

    /// Removes and returns the files that no entry refers to.
    pub(crate) fn take_dead_files(&mut self) -> Vec<Arc<ValueFile>> {
        let Some(values) = &mut self.entries.values else { return Vec::new() };
        values.files.0.extract_if(.., |used| used.live_values == 0).map(|used| used.file).collect()
    }

    /// Returns whether every reference among snapshot rows lies within one of the state's files.
    pub(crate) fn can_resolve(&self, rows: &PackedRows, places: &[PackedRow]) -> bool {
        places.iter().filter(|row| is_reference(row.flags)).all(|row| {
            let encoded = &rows.values()[row.value_at as usize..][..row.value_bytes as usize];
            ValueReference::decode(encoded).is_some_and(|reference| {
                let end = reference.end(row.key_bytes.into());
                self.value_file(reference.file).is_some_and(|used| end <= used.file.info.bytes)
            })
        })
    }

    /// Returns the size of the values that wait to be spilled, with their keys.
    pub(crate) fn buffered_bytes(&self) -> u64 {
        self.entries.values.as_ref().map_or(0, |values| values.buffered_bytes)
    }

    /// Estimates the memory that setting `values = "disk"` would free. Returns zero if it is set.
    pub(crate) fn movable_bytes(&self) -> u64 {
        let spills = self.entries.values.as_ref().is_some_and(|values| values.directory.pressure.spills);
        if spills { 0 } else { self.totals.sizes().movable }
    }

    /// Returns how much larger the entries would be with all values in memory.
    pub(crate) fn spilled_bytes(&self) -> u64 {
        self.totals.sizes().spilled
    }

    /// Returns the part of [`spilled_bytes`](Self::spilled_bytes) that belongs to streams.
    pub(crate) fn spilled_stream_bytes(&self) -> u64 {
        self.totals.sizes().spilled_of_streams
    }

    /// Fails while new values are refused because they could not be spilled.
    pub(crate) fn check_value_room(&self) -> Result<(), Error> {
        self.entries.values.as_ref().map_or(Ok(()), |values| values.directory.pressure.check())
    }

    /// Wakes the task that moves values, and pauses or resumes writers. Call this at the end of each change.
    #[inline]
    pub(crate) fn publish_values(&mut self) {
        if let Some(values) = &mut self.entries.values {
            values.publish();
        }
    }

    /// Returns the entry in a slot, if the slot still exists and its value is in a file or can move to one.
    pub(crate) fn movable_entry(&self, slot: u32) -> Option<Entry<'_>> {
        (slot < self.slot_limit())
            .then(|| self.entry(slot))
            .filter(|entry| entry.place() != ValuePlace::Fixed)
    }

    /// Returns the slot at a position in the queue of values to spill.
    pub(crate) fn queued_slot(&self, position: usize) -> Option<u32> {
        self.entries.values.as_ref()?.queue.get(position).copied()
    }

    /// Removes the first `count` slots from that queue. Those that were written during their spill join it again.
    pub(crate) fn advance_queue(&mut self, count: usize) {
        for _ in 0..count {
            let Some(slot) = self.entries.values.as_mut().and_then(|values| values.dequeue()) else { return };
            if self.movable_entry(slot).is_some_and(|entry| entry.place() == ValuePlace::Buffer)
                && let Some(values) = &mut self.entries.values
            {
                values.enqueue(slot);
            }
        }
    }

    /// Points a slot to a copy of its value, unless the entry has changed since it was copied.
    pub(crate) fn install_reference(&mut self, slot: u32, reference: ValueReference) {
        self.exchange(slot, reference.digest, &reference.encode(), true);
    }

    /// Brings a value back into memory, unless the entry has changed since it had this digest.
    pub(crate) fn install_value(&mut self, slot: u32, digest: u128, value: &[u8]) {
        self.exchange(slot, digest, value, false);
    }

    fn exchange(&mut self, slot: u32, digest: u128, contents: &[u8], is_reference: bool) {
        // Comparing versions would not do, because a repair changes the bytes and keeps the version.
        if self.movable_entry(slot).and_then(|entry| entry.plain_digest()) == Some(digest) {
            self.totals.remove(self.entries.get(slot as usize));
            self.entries.exchange(slot as usize, contents, is_reference);
            self.totals.add(self.entries.get(slot as usize));
        }
    }
}
