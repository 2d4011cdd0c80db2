//! Writes of keys without a condition: puts, deletes and batches.

use bytes::Bytes;

use super::operation::{Operation, PutOptions};
use crate::error::{Error, ErrorKind};
use crate::id::Version;
use crate::limits::MAX_BATCH_OPERATIONS;
use crate::record::Mutation;
use crate::tree::handle::Tree;

impl Tree {
    /// Sets a key. Returns its version once it is durable and visible.
    ///
    /// # Errors
    /// `TooLarge` or `Invalid` for a key or value outside the limits; `Unavailable` when the log failed, the disk is
    /// full, memory is full or the tree is stopping: then the write did not happen, unless the error's
    /// [`detail`](Error::detail) says that its outcome is unknown.
    pub async fn put(&self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> Result<Version, Error> {
        self.write(vec![Mutation::set(key, value)]).await
    }

    /// Sets a key with options. Returns its version once it is durable and visible.
    ///
    /// # Errors
    /// As [`put`](Self::put); `Invalid` for a time to live below a millisecond.
    pub async fn put_with(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
        options: PutOptions,
    ) -> Result<Version, Error> {
        let set = Operation::SetWith(key.into(), value.into(), options);
        self.write(vec![set.mutation(|| self.0.clock.wall_millis())?]).await
    }

    /// Deletes a key, whether it exists or not.
    ///
    /// # Errors
    /// As [`put`](Self::put).
    pub async fn delete(&self, key: impl Into<Bytes>) -> Result<Version, Error> {
        self.write(vec![Mutation::delete(key)]).await
    }

    /// Applies operations on distinct keys all at once: one version, visible together on every cluster.
    ///
    /// # Errors
    /// As [`put`](Self::put); `Invalid` for an empty batch or a key that occurs twice.
    pub async fn batch(&self, operations: Vec<Operation>) -> Result<Version, Error> {
        self.write(self.mutations(operations.into_iter().map(|operation| (operation, None)))?).await
    }

    /// As [`batch`](Self::batch), with the moments at which values expire, in milliseconds since 1970: a copy of a value
    /// expires when the original does. If the moment has passed, the key has no value after this, as where it was copied.
    ///
    /// # Errors
    /// As [`batch`](Self::batch); `Invalid` for a moment of a delete, or beside a time to live.
    pub async fn batch_until(&self, operations: Vec<(Operation, Option<u64>)>) -> Result<Version, Error> {
        self.write(self.mutations(operations.into_iter())?).await
    }

    /// What operations with their deadlines ask of the log.
    pub(crate) fn mutations(
        &self,
        operations: impl ExactSizeIterator<Item = (Operation, Option<u64>)>,
    ) -> Result<Vec<Mutation>, Error> {
        let count = operations.len();
        if count == 0 {
            return Err(Error::new(ErrorKind::Invalid, "a batch needs at least one operation"));
        }
        if count > MAX_BATCH_OPERATIONS {
            let said = format!("a batch has at most {MAX_BATCH_OPERATIONS} operations, this one has {count}");
            return Err(Error::new(ErrorKind::TooLarge, said));
        }
        let mut now = None;
        let mut wall = || *now.get_or_insert_with(|| self.0.clock.wall_millis());
        let mut mutations = Vec::with_capacity(count);
        for (operation, deadline_ms) in operations {
            mutations.push(operation.mutation_until(deadline_ms, &mut wall)?);
        }
        if count == 1 {
            return Ok(mutations);
        }
        let mut keys: Vec<&[u8]> = mutations.iter().map(|mutation| &mutation.key[..]).collect();
        keys.sort_unstable();
        if keys.windows(2).any(|pair| pair[0] == pair[1]) {
            return Err(Error::new(
                ErrorKind::Invalid,
                "a key occurs twice in the batch; its operations share one version",
            ));
        }
        Ok(mutations)
    }

    pub(crate) async fn write(&self, mutations: Vec<Mutation>) -> Result<Version, Error> {
        self.check_write(&mutations)?;
        let hlc = self.0.writer.append(&mutations).await?;
        Ok(Version { hlc, origin: self.0.identity.origin() })
    }
}
