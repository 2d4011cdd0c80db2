//! The writes of a [`Transaction`] to whole keys, and the checks and cleanup that all writes share.

use std::sync::Arc;

use bytes::Bytes;

use super::edit::{Edit, Removes};
use super::error::OperationError;
use super::overlay::{OpenKey, WriteSize};
use super::refusals::{outside_interest, record_too_large, reserved_key};
use super::transaction::Transaction;
use crate::contract::Feature;
use crate::contract::stream_keys::is_stream_key;
use crate::error::{Error, ErrorKind};
use crate::limits::{DiskUse, MAX_BATCH_OPERATIONS, MAX_BATCH_TREES, MAX_KEY_BYTES};
use crate::record::merged::{Contribution, HiddenKey, NEVER, Part};
use crate::record::{Kind, Mutation, RecordView};
use crate::tree::Tree;
use crate::tree::store::memory_full;
use crate::tree::store::{KeyInfo, KeyParts, ValueType};
use crate::wal::Conditional;

/// The most that a batch across trees adds to each record, for the list of its trees.
const TREE_LIST_BYTES: usize = 8 * (MAX_BATCH_TREES + 1);
/// The memory that a transaction may use, including values that it overwrites itself, as a multiple of a batch.
const MEMORY_FACTOR: usize = 32;

/// The deadline of a value that is put.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// The value does not expire.
    Never,
    /// The value gets the deadline that the key has now, if it has one.
    Keep,
    /// The value expires at this time, in milliseconds since 1970.
    At(u64),
}

impl Transaction<'_> {
    /// Runs several operations as one: if `operations` fails, none of its writes remain.
    ///
    /// # Errors
    /// Returns the error of `operations`.
    pub fn atomically<T, E>(&mut self, operations: impl FnOnce(&mut Self) -> Result<T, E>) -> Result<T, E> {
        let savepoint = self.overlay.savepoint();
        operations(self).inspect_err(|_| self.overlay.roll_back(self.state, savepoint))
    }

    /// Replaces a value of any type with a plain value. A deadline that has passed deletes the key instead.
    ///
    /// # Errors
    /// Fails if the key or the value is outside the limits, or if memory is full.
    pub fn put(&mut self, key: &[u8], value: &[u8], expiry: Expiry) -> Result<(), OperationError> {
        let deadline_ms = match expiry {
            Expiry::Never => None,
            Expiry::Keep => self.info(key).and_then(|info| info.deadline_ms),
            Expiry::At(deadline) if deadline <= self.now_ms => return self.delete(key).map(drop),
            Expiry::At(deadline) => Some(deadline),
        };
        let open = self.open(key)?;
        self.check_memory(key.len() + value.len())?;
        // The value must be known to fit before a large collection is removed in steps to make way for it.
        let record_bytes = RecordView::unplaced(key, Some(value), deadline_ms).record_bytes();
        if record_bytes > self.context.max_record_bytes {
            return Err(record_too_large(record_bytes, self.context.max_record_bytes).into());
        }
        self.atomically(|this| this.replace(key, open, Some(value), deadline_ms))
    }

    /// Deletes a key of any type, and returns whether it existed. Writes nothing if this site has nothing of the key.
    ///
    /// # Errors
    /// Fails if the key is invalid, or if several sites write to the tree and the elements do not fit into one write. See
    /// [`allow_removal_in_steps`](Self::allow_removal_in_steps).
    pub fn delete(&mut self, key: &[u8]) -> Result<bool, OperationError> {
        let open = self.open(key)?;
        let parts = self.parts(open.place);
        let existed = parts.until() > self.now_ms;
        if parts.plain.is_some() || parts.has_own || parts.has_elements() {
            self.atomically(|this| this.replace(key, open, None, None))?;
        }
        Ok(existed)
    }

    /// Like [`delete`](Self::delete), but also wins against an earlier put that is still on its way from another site.
    /// It therefore writes even if the key is absent, unless the tree has a single writer. Such deletes may use a small part
    /// of the room between the memory limit and the [ceiling](crate::limits::MemoryBound::with_ceiling).
    ///
    /// # Errors
    /// Fails like [`delete`](Self::delete), and like a put if the key is absent and that room is used up.
    pub fn invalidate(&mut self, key: &[u8]) -> Result<bool, OperationError> {
        if self.info(key).is_some() {
            return self.delete(key);
        }
        self.check_interest(key)?;
        if is_stream_key(key) || self.is_single_writer() {
            return Ok(false);
        }
        let open = self.open(key)?;
        // A tombstone in place of an expired value needs no room.
        let room =
            if self.parts(open.place).plain.is_some() { Ok(()) } else { self.check_tombstone_memory(key) };
        match room {
            Ok(()) => self.atomically(|this| this.replace(key, open, None, None))?,
            Err(full) if self.context.home.has_rival_writers() => return Err(full.into()),
            // No put can be on its way.
            Err(_) => {}
        }
        Ok(false)
    }

    /// Sets the deadline of a key, or removes it if `deadline_ms` is `None`. Returns whether the key exists. A deadline
    /// that has passed deletes the key.
    ///
    /// Of concurrent deadlines the longest counts. A deadline never undoes a put or a delete on another site.
    ///
    /// # Errors
    /// Fails like [`delete`](Self::delete).
    pub fn expire(&mut self, key: &[u8], deadline_ms: Option<u64>) -> Result<bool, OperationError> {
        let open = self.open(key)?;
        let Some(info) = self.parts(open.place).info(self.now_ms) else { return Ok(false) };
        let at_ms = deadline_ms.unwrap_or(NEVER);
        if at_ms <= self.now_ms {
            return self.delete(key);
        }
        if at_ms == info.deadline_ms.unwrap_or(NEVER) {
            return Ok(true);
        }
        self.atomically(|this| {
            this.prepare(key, open, info.value_type)?;
            this.change_deadline(key, open, at_ms).map(|()| true)
        })
    }

    /// Moves a value with its deadline to another key, and replaces the value there. Returns whether `from` exists.
    ///
    /// A counter arrives as a plain value. Concurrent writes on other sites stay under the old key.
    ///
    /// # Errors
    /// Fails like [`put`](Self::put). The elements are copied, so they must fit into one write.
    pub fn rename(&mut self, from: &[u8], to: &[u8]) -> Result<bool, OperationError> {
        let Some(info) = self.info(from) else { return Ok(false) };
        if from == to {
            return Ok(true);
        }
        self.atomically(|this| {
            if info.value_type.is_collection() {
                this.delete(to)?;
                this.copy_elements(from, to, info.value_type)?;
                this.expire(to, info.deadline_ms)?;
            } else {
                let value = this.get(from)?.unwrap_or_default().into_owned();
                this.put(to, &value, info.deadline_ms.map_or(Expiry::Never, Expiry::At))?;
            }
            this.delete(from)
        })
    }

    /// Writes a put, delete or range delete that was already checked, and removes the contributions that it replaces.
    pub(in crate::tree) fn write_mutation(&mut self, mutation: &Mutation) -> Result<(), OperationError> {
        let Mutation { kind, key, end_key, value, deadline_ms } = mutation;
        let Some(end) = end_key else {
            let open = self.overlay.open(self.state, key);
            return self.replace(key, open, (*kind == Kind::Set).then_some(&value[..]), *deadline_ms);
        };
        for found in self.overlay.open_keys_within(key, end) {
            let open = self.overlay.open(self.state, &found);
            self.remove_contributions(&found, open)?;
        }
        // The walk ends as soon as the transaction is too large, however many keys the range has.
        let (state, mut removed) = (self.state, Ok(()));
        state.walk_merged_keys(HiddenKey::first_of(key), |found| {
            let (is_inside, parts) = (found < &end[..], state.parts(found));
            if is_inside && (parts.has_own || parts.has_elements()) {
                let open = self.overlay.open(state, found);
                removed = self.remove_contributions(found, open);
            }
            is_inside && removed.is_ok()
        });
        removed?;
        self.overlay.delete_plain_range(self.state, key, end, self.version);
        self.decision.iter_mut().for_each(|decision| decision.mutations.push(mutation.clone()));
        Ok(())
    }

    /// Writes checked puts and deletes of distinct keys. This is faster than writing them one by one, but the rest of
    /// the pipeline may not see them, so it must not read ordinary keys or write them in any other way. They
    /// are undone only if the whole transaction fails.
    pub(in crate::tree) fn write_bypassing_overlay(
        &mut self,
        mutations: &Arc<[Mutation]>,
    ) -> Result<(), OperationError> {
        if self.decision.as_ref().ok_or_else(read_only)?.features.contains(Feature::Merge) {
            return mutations.iter().try_for_each(|mutation| self.write_mutation(mutation));
        }
        let earlier = self.overlay.bypassed.current.replace(mutations.clone());
        assert!(earlier.is_none(), "a transaction bypasses the overlay only once");
        Ok(())
    }

    /// Makes a conditional write of streams or consumers a part of this transaction.
    pub(in crate::tree) fn include(&mut self, write: &Conditional) -> Result<(), Error> {
        let decision = self.decision.as_mut().ok_or_else(read_only)?;
        decision.mutations.extend((write.decide)(decision.look)?);
        Ok(())
    }

    /// Adds writes of internal keys, if the internal key `guard` has the `expected` value. Returns whether it has.
    pub(in crate::tree) fn include_if(
        &mut self,
        guard: &[u8],
        expected: Option<&Bytes>,
        mutations: impl Iterator<Item = Mutation>,
    ) -> Result<bool, Error> {
        let decision = self.decision.as_mut().ok_or_else(read_only)?;
        let is_expected = (decision.look)(guard).map(|found| found.value).as_ref() == expected;
        if is_expected {
            decision.mutations.extend(mutations);
        }
        Ok(is_expected)
    }

    /// Checks that a key is not one that only other sites store. Call it before skipping a write to an absent key.
    ///
    /// # Errors
    /// Fails if the key is outside this site's interest.
    #[doc(hidden)]
    pub fn check_interest(&self, key: &[u8]) -> Result<(), Error> {
        if is_stream_key(key) || self.state.interest().contains(key) {
            return Ok(());
        }
        Err(outside_interest(&self.context.identity, self.state.interest(), false))
    }

    /// Checks that a key may be written.
    pub(super) fn open(&mut self, key: &[u8]) -> Result<OpenKey, Error> {
        if let Some(error) = &self.decision.as_ref().ok_or_else(read_only)?.oversized {
            return Err(error.clone());
        }
        Tree::check_key(key)?;
        if is_stream_key(key) {
            return Err(reserved_key());
        }
        self.check_interest(key)?;
        // The drafts of operations that fail or write nothing take memory too.
        self.check_size(0)?;
        Ok(self.overlay.open(self.state, key))
    }

    pub(super) fn check_memory(&self, bytes: usize) -> Result<(), Error> {
        if let Some(reason) = self.context.disk.refuses(DiskUse::Local, bytes as u64) {
            return Err(Error::disk_full(reason));
        }
        self.state.check_value_room()?;
        self.check_entry_memory(bytes)
    }

    /// Checks that the delete of an absent key can be stored. It needs no room in the value files.
    ///
    /// A full site makes the puts of its peers wait, and so is most likely to lack the key. The tombstone may therefore
    /// exceed the limit, but only a little: it is freed after those puts, which need the room below the ceiling.
    fn check_tombstone_memory(&self, key: &[u8]) -> Result<(), Error> {
        // For each byte above the limit, this many stay free below the ceiling.
        const FREE_PER_BYTE: u64 = 16;
        self.check_entry_memory(key.len()).or_else(|full| {
            let memory = &self.context.memory;
            let may_exceed = memory.covers_plain_trees() || self.state.has_merged_values();
            let has_room = may_exceed && memory.room_with(memory.room_with(u64::MAX) / FREE_PER_BYTE) > 0;
            if has_room { Ok(()) } else { Err(full) }
        })
    }

    fn check_entry_memory(&self, bytes: usize) -> Result<(), Error> {
        // An entry takes about this much in addition to its key and value.
        const OVERHEAD: u64 = 64;
        let memory = &self.context.memory;
        memory
            .refuses(bytes as u64 + OVERHEAD)
            .map_or(Ok(()), |full| Err(memory_full(full, memory, self.state.movable_bytes())))
    }

    /// Checks the type of a key before it is written, and removes the parts of it that are not visible: those that have
    /// expired, and those of other types that concurrent writes have left. Returns the key as it was visible.
    pub(super) fn prepare(
        &mut self,
        key: &[u8],
        open: OpenKey,
        wanted: ValueType,
    ) -> Result<Option<KeyInfo>, OperationError> {
        let parts = self.parts(open.place);
        let info = self.typed_info(open.place, &parts, wanted)?;
        if info.is_none() {
            self.remove_contributions(key, open)?;
            self.discard_plain(open)?;
        } else if parts.merged_until <= self.now_ms {
            self.remove_contributions(key, open)?;
        } else if parts.is_mixed() {
            self.remove_hidden_types(open)?;
        }
        Ok(info)
    }

    fn remove_hidden_types(&mut self, open: OpenKey) -> Result<(), OperationError> {
        let parts = self.parts(open.place);
        if !parts.has_elements() {
            // The plain value is not a number, so it is not the start of the counter.
            return if parts.plain_at(self.now_ms).is_some() { self.discard_plain(open) } else { Ok(()) };
        }
        let hidden = parts.collections().skip(1);
        self.remove_own(open, Removes::Totals)?;
        self.discard_plain(open)?;
        for (part, count) in hidden {
            // The write itself must still fit. Later writes remove the rest of a large collection.
            for rank in (0..count).rev() {
                if self.is_step_full() {
                    return Ok(());
                }
                self.remove_at(open, part, rank)?;
            }
        }
        Ok(())
    }

    /// Removes the contributions of a key, and sets or deletes its plain value.
    fn replace(
        &mut self,
        key: &[u8],
        open: OpenKey,
        value: Option<&[u8]>,
        deadline_ms: Option<u64>,
    ) -> Result<(), OperationError> {
        if value.is_none() && self.should_defer_removal(open) {
            return self.defer_removal(key, open);
        }
        self.remove_contributions(key, open)?;
        self.write_plain(open, value, deadline_ms)
    }

    /// Removes every live contribution of a key that this site sees.
    pub(super) fn remove_contributions(&mut self, key: &[u8], open: OpenKey) -> Result<(), OperationError> {
        if open.place.merged_key(self.state).is_none() && !self.overlay.is_changed(open.place) {
            return Ok(());
        }
        self.note_removal(key, open)?;
        for (part, count) in self.parts(open.place).collections() {
            let removed = (0..count).rev().try_for_each(|rank| self.remove_at(open, part, rank));
            if let (Err(_), Some(decision)) = (&removed, &mut self.decision) {
                decision.large_removal = Some(Bytes::copy_from_slice(key));
            }
            removed?;
        }
        self.remove_own(open, Removes::All)
    }

    pub(super) fn remove_at(&mut self, open: OpenKey, part: Part, rank: usize) -> Result<(), OperationError> {
        let Some(entry) = self.overlay.entry_at(self.state, open, part, rank) else { return Ok(()) };
        self.edit(entry, Removes::All, None)
    }

    /// Removes contributions from the key's own entry.
    pub(super) fn remove_own(&mut self, open: OpenKey, removes: Removes) -> Result<(), OperationError> {
        let KeyParts { has_own: true, .. } = self.parts(open.place) else { return Ok(()) };
        let own = self.overlay.hidden_entry(self.state, open, Part::Own, &[]);
        self.edit(own, removes, None)
    }

    pub(super) fn write_plain(
        &mut self,
        open: OpenKey,
        value: Option<&[u8]>,
        deadline_ms: Option<u64>,
    ) -> Result<(), OperationError> {
        let record_bytes = self.overlay.write_plain(self.state, open, self.version, (value, deadline_ms));
        self.check_size(record_bytes)
    }

    pub(super) fn edit(
        &mut self,
        entry: usize,
        removes: Removes,
        writes: Option<Contribution<'_>>,
    ) -> Result<(), OperationError> {
        let edit = Edit { version: self.version, removes, writes };
        let (key_bytes, record_bytes) = self.overlay.edit(self.state, entry, edit);
        if key_bytes > MAX_KEY_BYTES {
            let message = format!(
                "the key of a merged value takes {key_bytes} bytes when encoded, including the name of any element, \
                 but the limit is {MAX_KEY_BYTES} bytes"
            );
            return Err(Error::new(ErrorKind::TooLarge, message).into());
        }
        self.check_size(record_bytes)
    }

    /// Checks the record that was just written, and the transaction with it. The caller rolls a failed write back.
    pub(super) fn check_size(&mut self, record_bytes: usize) -> Result<(), OperationError> {
        let (WriteSize { bytes, records }, limit) = (self.overlay.size(), self.context.max_batch_bytes);
        let memory =
            self.overlay.bytes() - self.decision.as_ref().map_or(0, |decision| decision.overlay_bytes);
        let sent_bytes = bytes + if self.overlay.is_across_trees { records * TREE_LIST_BYTES } else { 0 };
        // The settings may allow a batch that is larger than the limit of other writes.
        let fits_batch = bytes <= limit && records <= MAX_BATCH_OPERATIONS;
        if record_bytes > self.context.max_record_bytes {
            Err(record_too_large(record_bytes, self.context.max_record_bytes).into())
        } else if !fits_batch && sent_bytes > self.context.max_write_bytes {
            Err(self.give_up(write_too_large(self.context.max_write_bytes)))
        } else if memory > limit.saturating_mul(MEMORY_FACTOR) {
            let message =
                format!("a transaction needs {memory} bytes of memory, which is over the limit; split it");
            Err(self.give_up(Error::new(ErrorKind::TooLarge, message)))
        } else {
            Ok(())
        }
    }

    /// Marks the transaction as oversized, so that it writes nothing.
    pub(super) fn give_up(&mut self, error: Error) -> OperationError {
        if let Some(decision) = &mut self.decision {
            decision.oversized.get_or_insert_with(|| error.clone());
        }
        OperationError::TooLarge(error)
    }
}

fn write_too_large(limit: usize) -> Error {
    let message = format!(
        "the write is over the limit of {limit} bytes for all that it adds, copies and removes; split it"
    );
    Error::new(ErrorKind::TooLarge, message)
}

fn read_only() -> Error {
    Error::new(ErrorKind::Refused, "cannot write through a read-only view; use a transaction")
}
