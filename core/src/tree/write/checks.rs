//! The checks that a local write must pass before it enters the log.

use std::borrow::Borrow;

use crate::contract::TreeIdentity;
use crate::contract::stream_keys::is_stream_key;
use crate::error::{Error, ErrorKind};
use crate::limits::MAX_KEY_BYTES;
use crate::record::{Kind, Mutation, RecordView};
use crate::tree::handle::Tree;

impl Tree {
    /// Validates a caller's write before it enters the log.
    pub(crate) fn check_write(&self, mutations: &[Mutation]) -> Result<(), Error> {
        if mutations.iter().any(|mutation| is_stream_key(&mutation.key)) {
            let said = "this key prefix is reserved for streams; use the stream API, or choose another key";
            return Err(Error::new(ErrorKind::Refused, said));
        }
        self.check_mutations(mutations)
    }

    /// Checks keys, sizes and memory.
    pub(crate) fn check_mutations<M>(&self, mutations: impl IntoIterator<Item = M>) -> Result<(), Error>
    where
        M: Borrow<Mutation>,
    {
        let (mut total, mut sets) = (0, false);
        for mutation in mutations {
            let mutation = mutation.borrow();
            sets |= mutation.kind == Kind::Set;
            Self::check_key(&mutation.key)?;
            self.check_interest(mutation)?;
            let bytes = mutation.record_bytes();
            total += bytes;
            if bytes > self.0.limits.max_record_bytes {
                let limit = self.0.limits.max_record_bytes;
                let said = format!("a record of {bytes} bytes is over max_record_bytes = {limit}");
                return Err(Error::new(ErrorKind::TooLarge, said));
            }
        }
        let limit = self.0.limits.pending_bytes.max(self.0.limits.max_record_bytes);
        if total > limit {
            let said = format!("a batch of {total} bytes is over the limit of {limit} bytes; split it");
            return Err(Error::new(ErrorKind::TooLarge, said));
        }
        self.0.seeds.check_writable()?;
        if sets {
            self.check_memory(total as u64)?;
        }
        Ok(())
    }

    /// Rejects a write that would grow the tree while memory is full.
    pub(crate) fn check_memory(&self, bytes: u64) -> Result<(), Error> {
        self.0.limits.memory.refuses(bytes).map_or(Ok(()), |full| Err(Error::memory_full(full)))
    }

    /// Returns whether a record of another site has to wait while memory is full.
    ///
    /// Updates of the internal keys of streams and consumers do not. They replace a small value, and every deletion or
    /// trim of a stream starts with one.
    pub(crate) fn needs_memory(&self, record: &RecordView<'_>) -> bool {
        let is_live = || self.0.applied.read().find(record.key).is_some_and(|entry| entry.is_live());
        record.kind == Kind::Set && !(is_stream_key(record.key) && is_live())
    }

    /// Rejects writes to keys outside this site's interest. A peer that is seeded from this site would never get them.
    pub(crate) fn check_interest(&self, mutation: &Mutation) -> Result<(), Error> {
        let TreeIdentity { tree, cluster, .. } = &self.0.identity;
        let interest = self.0.interest.read();
        if interest.allows(mutation) {
            return Ok(());
        }
        let what = if mutation.end_key.is_some() {
            "ranges that are outside these keys or span several prefixes"
        } else {
            "other keys"
        };
        let said = format!(
            "{cluster} holds only {interest} of tree {tree}: write {what} on a site that holds them, \
             or widen interest"
        );
        Err(Error::new(ErrorKind::Invalid, said))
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
