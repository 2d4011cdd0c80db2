//! Unconditional writes: puts, deletes of keys and ranges, and batches.

use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::operation::{Operation, PutOptions};
use crate::contract::stream_keys::{BEHIND_STREAMS, STREAMS};
use crate::error::{Error, ErrorKind};
use crate::id::Version;
use crate::limits::MAX_BATCH_OPERATIONS;
use crate::record::Mutation;
use crate::tree::gate::Access;
use crate::tree::handle::{Tree, TreeInner};
use crate::tree::merged::KeysRead;

impl Tree {
    /// Sets a key. Returns the version once the write is durable and visible.
    ///
    /// # Errors
    /// - `TooLarge` or `Invalid` if the key or value is outside the limits.
    /// - `Unavailable` if the log failed, the disk or memory is full, or the tree is stopping. The write was not
    ///   applied, unless the error's [`detail`](Error::detail) says that the outcome is unknown.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// let first = tree.put("order-17", "open").await?;
    /// let second = tree.put("order-17", "paid").await?;
    /// assert!(second > first);
    /// assert_eq!(tree.fetch("order-17").await?.unwrap().value, "paid");
    /// # Ok(())
    /// # }
    /// ```
    pub async fn put(&self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> Result<Version, Error> {
        self.write([Mutation::set(key, value)]).await
    }

    /// Sets a key with [options](PutOptions). Returns the version once the write is durable and visible.
    ///
    /// # Errors
    /// Fails like [`put`](Self::put), and returns `Invalid` for a time to live of less than a millisecond.
    pub async fn put_with(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
        options: PutOptions,
    ) -> Result<Version, Error> {
        let set = Operation::SetWith(key.into(), value.into(), options);
        self.write([set.mutation(|| self.0.clock.wall_millis())?]).await
    }

    /// Deletes a key of any type. Succeeds even if the key does not exist.
    ///
    /// # Errors
    /// Fails like [`put`](Self::put).
    pub async fn delete(&self, key: impl Into<Bytes>) -> Result<Version, Error> {
        self.write([Mutation::delete(key)]).await
    }

    /// Validates operations and their deadlines, and converts them to log mutations.
    pub(crate) fn mutations(
        &self,
        operations: impl ExactSizeIterator<Item = (Operation, Option<u64>)>,
    ) -> Result<Vec<Mutation>, Error> {
        let count = operations.len();
        if count == 0 {
            return Err(Error::new(ErrorKind::Invalid, "a batch needs at least one operation"));
        }
        if count > MAX_BATCH_OPERATIONS {
            let said = format!(
                "a batch can have at most {MAX_BATCH_OPERATIONS} operations, but this one has {count}"
            );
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
                "a key occurs twice in the batch; keys must be distinct because the batch has one version",
            ));
        }
        Ok(mutations)
    }

    /// Commits mutations atomically. A single one comes as an array, which needs no allocation.
    pub(crate) async fn write(
        &self,
        mutations: impl AsRef<[Mutation]> + Into<Vec<Mutation>>,
    ) -> Result<Version, Error> {
        self.admit(Access::Write).await?;
        self.check_write(mutations.as_ref())?;
        // Away from the home, the round refuses the write.
        let TreeInner { applied, merging, writer, .. } = &**self.0;
        let needs_no_round = || !applied.has_merge.load(Ordering::Acquire) && merging.home.is_open();
        if needs_no_round()
            && let Some(hlc) = writer.append_guarded(mutations.as_ref(), &needs_no_round).await?
        {
            return Ok(Version { hlc, origin: writer.origin() });
        }
        Box::pin(self.write_in_round(mutations.into())).await
    }

    /// Writes mutations together with the removal of the contributions that they replace. This takes a round, because
    /// a write in flight may give a key its first contribution.
    async fn write_in_round(&self, mutations: Vec<Mutation>) -> Result<Version, Error> {
        let (bytes, keys) = (mutations.iter().map(Mutation::record_bytes).sum(), KeysRead::default());
        let written = self.transact_with(bytes, &keys, move |transaction| {
            if matches!(&mutations[..], [only] if only.end_key.is_none()) {
                transaction.allow_removal_in_steps();
            }
            mutations.iter().try_for_each(|mutation| transaction.write_mutation(mutation))?;
            Ok(transaction.version())
        });
        Ok(written.await?.value)
    }

    /// Deletes all keys from `from` (inclusive) to `to` (exclusive), as a single write with one version.
    ///
    /// On every site, the delete removes the writes in the range that have a lower version, including those that arrive
    /// later. Newer writes and streams are not affected.
    ///
    /// # Errors
    /// Fails like [`put`](Self::put), and also returns:
    /// - `Invalid` if `from` is not less than `to`.
    /// - `TooLarge` if the range contains more keys than `range_delete_keys`. Delete it in smaller ranges. Keys that
    ///   are written during the call are not counted. The counters and collections in the range must fit
    ///   into one [transaction](crate::tree::Transaction).
    pub async fn delete_range(&self, from: impl Into<Bytes>, to: impl Into<Bytes>) -> Result<Version, Error> {
        let (from, to) = (from.into(), to.into());
        check_range(&from, &to)?;
        let mut ranges = beside_streams(&from, &to);
        if ranges.is_empty() {
            // The range contains only stream keys. Pass it on, so that the write check rejects it.
            ranges.push((from, to));
        }
        let limit = self.0.limits.range_delete_keys();
        self.0.applied.settle();
        let held: usize = {
            let state = self.0.applied.read();
            ranges
                .iter()
                .map(|(from, to)| state.count_within(&from[..]..&to[..], limit.saturating_add(1)))
                .sum()
        };
        if held > limit {
            let said = format!("the range holds more than {limit} keys; delete it in smaller ranges");
            return Err(Error::new(ErrorKind::TooLarge, said));
        }
        let deletes = ranges.into_iter().map(|(from, to)| Mutation::delete_range(from, to));
        self.write(deletes.collect::<Vec<_>>()).await
    }
}

/// Checks that both ends of a range are valid keys, and that it is not empty.
pub(super) fn check_range(from: &[u8], to: &[u8]) -> Result<(), Error> {
    Tree::check_key(from)?;
    Tree::check_key(to)?;
    if from >= to {
        return Err(Error::new(
            ErrorKind::Invalid,
            "`from` must be less than `to`: the range includes `from` and excludes `to`",
        ));
    }
    Ok(())
}

/// Returns the parts of a range before and after the keys that are reserved for streams.
fn beside_streams(from: &Bytes, to: &Bytes) -> Vec<(Bytes, Bytes)> {
    let before = (from.clone(), to.clone().min(Bytes::from_static(&STREAMS)));
    let behind = (from.clone().max(Bytes::from_static(&BEHIND_STREAMS)), to.clone());
    [before, behind].into_iter().filter(|(from, to)| from < to).collect()
}
