//! [`SlotSelection`]: finds the entries whose values move next, and copies those values.

use std::ops::Range;

use bytes::Bytes;

use super::file_format::keys_in;
use super::state_lock::{ENTRIES_PER_LOCK, StateLock, one_step};
use crate::tree::store::{Entry, HeldValue, KeyTag, ValueFile, ValuePlace, ValueScanner, value_digest};

/// The most values in one file. Moving a value takes about 80 bytes of memory in addition to its key.
pub(super) const MAX_FILE_VALUES: u64 = 128 * 1024;

/// A value that was copied from a slot.
pub(super) struct CopiedValue<'a> {
    pub(super) slot: u32,
    pub(super) key: &'a [u8],
    pub(super) value: Bytes,
    pub(super) digest: u128,
}

/// Slots, and the keys that they had when they were selected.
#[derive(Default)]
pub(super) struct SlotSelection {
    keys: Vec<u8>,
    slots: Vec<(Range<usize>, u32)>,
}

impl SlotSelection {
    fn push(&mut self, slot: u32, entry: Entry<'_>) {
        let start = self.keys.len();
        self.keys.extend_from_slice(entry.key());
        self.slots.push((start..self.keys.len(), slot));
    }

    /// Selects about `bytes` of the oldest buffered values. Also returns how many places of the queue that covers.
    pub(super) fn oldest(lock: &StateLock<'_>, bytes: u64) -> (Self, usize) {
        let (mut selection, mut covered, mut taken) = (Self::default(), 0, 0);
        loop {
            let has_more = lock.read(|state| {
                (0..ENTRIES_PER_LOCK).all(|_| {
                    let Some(slot) = state.queued_slot(covered) else { return false };
                    covered += 1;
                    if let Some(entry) =
                        state.movable_entry(slot).filter(|entry| entry.place() == ValuePlace::Buffer)
                    {
                        taken += entry.bytes() as u64;
                        selection.push(slot, entry);
                    }
                    taken < bytes.max(1) && (selection.slots.len() as u64) < MAX_FILE_VALUES
                })
            });
            if !has_more {
                return (selection, covered);
            }
        }
    }

    /// Adds the entries that refer to a file. Blocks.
    pub(super) fn add_file(&mut self, lock: &StateLock<'_>, file: &ValueFile) {
        let (number, before) = (file.info.number(), self.slots.len());
        let is_in_file = |entry: &Entry<'_>| entry.place() == ValuePlace::File(number);
        // Damage can hide keys from the file's own list. The slots are complete, but there are far more of them.
        if file.has_failed() {
            let mut slots = 0..lock.read(|state| state.slot_limit());
            while !slots.is_empty() {
                lock.read(|state| {
                    for slot in slots.by_ref().take(ENTRIES_PER_LOCK) {
                        state
                            .movable_entry(slot)
                            .filter(is_in_file)
                            .into_iter()
                            .for_each(|entry| self.push(slot, entry));
                    }
                });
            }
            return;
        }
        let mut keys = keys_in(file).peekable();
        while keys.peek().is_some() {
            let some: Vec<_> = keys.by_ref().take(ENTRIES_PER_LOCK).collect();
            lock.read(|state| {
                for slot in some.iter().filter_map(|key| state.slot(KeyTag::of(key), key)) {
                    Some(state.entry(slot))
                        .filter(is_in_file)
                        .into_iter()
                        .for_each(|entry| self.push(slot, entry));
                }
            });
        }
        let live = lock.read(|state| state.value_file(number).map_or(0, |used| used.live_values));
        if ((self.slots.len() - before) as u64) < live {
            file.fail(&file.corrupt("has unreadable keys"));
        }
    }

    /// Passes the current values to `visit` in key order, a few at a time and outside the lock. A value that cannot be
    /// read is marked as damaged and left out, so it keeps its reference. Blocks.
    pub(super) fn copy<E>(
        mut self,
        lock: &mut StateLock<'_>,
        mut visit: impl FnMut(&mut StateLock<'_>, &[CopiedValue<'_>]) -> Result<(), E>,
    ) -> Result<(), E> {
        let keys = &self.keys;
        self.slots.sort_unstable_by_key(|(key, _)| &keys[key.clone()]);
        let (mut slots, mut scanner) = (self.slots.into_iter(), ValueScanner::default());
        while !slots.as_slice().is_empty() {
            let mut held = Vec::new();
            lock.read(|state| {
                one_step(&mut slots, |(key, slot)| {
                    let key = &keys[key];
                    let Some(entry) = state.movable_entry(slot).filter(|entry| entry.key() == key) else {
                        return 0;
                    };
                    held.extend(
                        entry
                            .value()
                            .map(|value| (slot, key, entry.version, entry.deadline_ms(), value.hold())),
                    );
                    entry.bytes()
                });
            });
            let copies = held.into_iter().filter_map(|(slot, key, version, deadline_ms, value)| {
                let digest = match &value {
                    HeldValue::Resident(bytes) => value_digest(key, version, deadline_ms, bytes),
                    HeldValue::OnDisk(handle) => handle.digest(),
                };
                Some(CopiedValue { slot, key, value: scanner.resolve(value).ok()?, digest })
            });
            visit(lock, &copies.collect::<Vec<_>>())?;
        }
        Ok(())
    }
}
