//! The checks that a local write must pass before it enters the log.

use std::borrow::Borrow;

use crate::contract::stream_keys::is_stream_key;
use crate::error::{Error, ErrorKind};
use crate::limits::{DiskUse, MAX_KEY_BYTES};
use crate::record::merged::{self, EntryId, HiddenKey, adds_data, is_merged_key};
use crate::record::{Kind, Mutation, RecordView};
use crate::tree::formats::stream_keys::{self, Part};
use crate::tree::handle::Tree;
use crate::tree::merged::refusals::{batch_too_large, outside_interest, record_too_large, reserved_key};
use crate::tree::store::{State, memory_full};

/// Returns whether `key` is the record or the state of an epoch, at a path that already has a stream.
fn continues_stream(state: &State, key: &[u8]) -> bool {
    stream_keys::parse(key).is_some_and(|(path, _, rest)| {
        (rest == [Part::Record as u8] || rest == [Part::State as u8])
            && !state.scan(&stream_keys::of_path(path), None, (1, usize::MAX), 0).0.is_empty()
    })
}

impl Tree {
    /// Validates a caller's write before it enters the log.
    pub(crate) fn check_write(&self, mutations: &[Mutation]) -> Result<(), Error> {
        if mutations.iter().any(|mutation| is_stream_key(&mutation.key)) {
            return Err(reserved_key());
        }
        self.check_mutations(mutations)
    }

    /// Checks keys, sizes, disk space and memory.
    pub(crate) fn check_mutations<M>(&self, mutations: impl IntoIterator<Item = M>) -> Result<(), Error>
    where
        M: Borrow<Mutation>,
    {
        let (limits, mut total, mut sets) = (&self.0.limits, 0, false);
        for mutation in mutations {
            let mutation = mutation.borrow();
            sets |= mutation.kind == Kind::Set;
            Self::check_key(&mutation.key)?;
            self.check_interest(mutation)?;
            let bytes = mutation.record_bytes();
            total += bytes;
            if bytes > limits.max_record_bytes {
                return Err(record_too_large(bytes, limits.max_record_bytes));
            }
        }
        let limit = limits.pending_bytes.max(limits.max_record_bytes);
        if total > limit {
            return Err(batch_too_large(total, limit));
        }
        self.check_writable()?;
        if sets {
            self.check_growth(total as u64)?;
        }
        Ok(())
    }

    /// Rejects a local write that would grow the tree while the disk or the memory is full.
    pub(crate) fn check_growth(&self, bytes: u64) -> Result<(), Error> {
        self.check_disk(DiskUse::Local, bytes)?;
        self.check_memory(bytes)
    }

    /// Rejects a write that would take the disk space that trimming the log needs.
    #[inline]
    pub(crate) fn check_disk(&self, kind: DiskUse, bytes: u64) -> Result<(), Error> {
        self.0.limits.disk.refuses(kind, bytes).map_or(Ok(()), |reason| Err(Error::disk_full(reason)))
    }

    /// Rejects a write that would grow the tree while memory is full, or while its values cannot move to disk.
    pub(crate) fn check_memory(&self, bytes: u64) -> Result<(), Error> {
        self.0.values.mover.directory.pressure.check()?;
        let memory = &self.0.limits.memory;
        memory
            .refuses(bytes)
            .map_or(Ok(()), |full| Err(memory_full(full, memory, self.0.applied.shown().movable_bytes)))
    }

    /// Returns whether a record of another site has to wait while the memory or the disk is full.
    ///
    /// Updates of the internal keys of streams and consumers do not. They replace a small value, and every deletion or
    /// trim of a stream starts with one. Neither does a new epoch of a stream, which a trim may have to begin, and
    /// neither do removals and deadlines of merged values, or the head of a Redis stream, which each trim rewrites.
    pub(crate) fn needs_memory(&self, record: &RecordView<'_>) -> bool {
        if is_merged_key(record.key) {
            let is_head = |hidden: HiddenKey<'_>| {
                hidden.part == merged::Part::Stream && EntryId::from_name(hidden.name) == Some(EntryId::ZERO)
            };
            return adds_data(record.value) && !HiddenKey::parse(record.key).is_some_and(is_head);
        }
        let is_update = || {
            let state = self.0.applied.read();
            state.find(record.key).is_some_and(|entry| entry.is_live())
                || continues_stream(&state, record.key)
        };
        record.kind == Kind::Set && !(is_stream_key(record.key) && is_update())
    }

    /// Rejects writes to keys outside this site's interest. A peer that is seeded from this site would never get them.
    pub(crate) fn check_interest(&self, mutation: &Mutation) -> Result<(), Error> {
        match self.0.partial_interest.get() {
            Some(interest) if !interest.allows(mutation) => {
                Err(outside_interest(&self.0.identity, &interest, mutation.end_key.is_some()))
            }
            _ => Ok(()),
        }
    }

    /// Checks the length of a key.
    ///
    /// # Errors
    /// Returns `Invalid` if the key is empty, and `TooLarge` if it is too long.
    #[doc(hidden)]
    pub fn check_key(key: &[u8]) -> Result<(), Error> {
        if key.is_empty() {
            return Err(Error::new(ErrorKind::Invalid, "a key must have at least one byte"));
        }
        if key.len() > MAX_KEY_BYTES {
            let said = format!("a key of {} bytes is over the limit of {MAX_KEY_BYTES} bytes", key.len());
            return Err(Error::new(ErrorKind::TooLarge, said));
        }
        Ok(())
    }
}
