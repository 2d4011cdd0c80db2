//! [`Tree::commit`]: writes the keys and stream items of a [`Batch`] atomically.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::error::{Error, ErrorDetail, ErrorKind};
use crate::id::Version;
use crate::tree::gate::Access;
use crate::tree::handle::Tree;
use crate::tree::merged::MergeAnswer;
use crate::tree::merged::refusals::batch_too_large;
use crate::tree::streams::{Appended, Stream, StreamPosition, Verdict, Wanted};
use crate::tree::write::batch::Batch;
use crate::tree::write::key_changes::KeyChanges;
use crate::wal::Conditional;

/// The result of a committed [`Batch`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Committed {
    /// The version that all writes of the batch share. If the batch changed nothing, for example because it popped from
    /// an empty list, the version of this site's last write.
    pub version: Version,
    /// The positions of the appended items, in the order in which they were added to the batch.
    pub appended: Vec<StreamPosition>,
    /// The answers to the merge operations, in the order in which they were added to the batch.
    pub answers: Vec<MergeAnswer>,
}

/// The parts of a batch other than its appends.
struct BatchParts {
    /// A conditional write of internal keys.
    with: Option<Conditional>,
    keys: Option<Arc<KeyChanges>>,
}

/// The items for each stream, by its path.
type Appends = Vec<(Stream, Arc<Wanted>)>;

impl Tree {
    /// Commits a batch atomically if all of its conditions hold. Returns once its writes are durable and visible.
    ///
    /// A batch without writes only checks its conditions. If a key is put or deleted several times, the last write wins.
    /// If the future is dropped, the batch is written either completely or not at all. See [`Batch`] for an example.
    ///
    /// # Errors
    /// Fails like [`put_if`](Self::put_if), and like [`Stream::append`] for each stream in the batch. Returns `Invalid` if
    /// a merge operation lies between two puts or deletes of its key, and `TooLarge` for more than 10,000 operations.
    pub async fn commit(&self, batch: impl Into<Batch>) -> Result<Committed, Error> {
        let mut batch = batch.into();
        batch.drop_overwritten();
        if !batch.is_empty() {
            self.commit_strictly(batch).await
        } else if batch.conditions.is_empty() {
            self.check_open_for_writes()?;
            Ok(Committed {
                version: self.stability().last_local_version(),
                appended: Vec::new(),
                answers: Vec::new(),
            })
        } else {
            self.commit_with(batch, None).await
        }
    }

    /// Like [`commit`](Self::commit), with the rules of the HTTP API.
    ///
    /// # Errors
    /// Also returns `Invalid` if the batch has no writes, or sets a key twice.
    #[doc(hidden)]
    pub async fn commit_strictly(&self, batch: Batch) -> Result<Committed, Error> {
        if batch.is_empty() {
            return Err(Error::new(ErrorKind::Invalid, "a batch needs at least one operation"));
        }
        if batch.conditions.is_empty() && batch.merges.is_empty() && batch.appends.is_empty() {
            // The batch does not depend on stored data, so it need not wait for a round of conditional writes.
            let version = self.write(self.mutations(batch.operations.into_iter())?).await?;
            return Ok(Committed { version, appended: Vec::new(), answers: Vec::new() });
        }
        self.commit_with(batch, None).await
    }

    /// Checks the keys, values and items of a batch without writing them. Its conditions are ignored.
    ///
    /// # Errors
    /// Returns the error for the first write that [`commit`](Self::commit) would reject.
    #[doc(hidden)]
    pub fn check_batch(&self, mut batch: Batch) -> Result<(), Error> {
        let appends = std::mem::take(&mut batch.appends);
        if !batch.is_empty() {
            KeyChanges::of(self, Batch { conditions: Vec::new(), ..batch })?;
        }
        appends.into_iter().try_for_each(|(path, item)| self.stream(path).check_item(&item))
    }

    /// Commits a batch atomically with `with`, a conditional write of internal keys.
    pub(crate) async fn commit_with(
        &self,
        mut batch: Batch,
        with: Option<Conditional>,
    ) -> Result<Committed, Error> {
        self.admit(Access::Decision).await?;
        let appends = std::mem::take(&mut batch.appends);
        let has_keys = !batch.is_empty() || !batch.conditions.is_empty();
        let keys = has_keys.then(|| KeyChanges::of(self, batch).map(Arc::new)).transpose()?;
        let append_bytes: usize = appends.iter().map(|(path, item)| path.len() + item.len()).sum();
        let total = append_bytes + keys.as_ref().map_or(0, |keys| keys.write_bytes);
        let parts = BatchParts { with, keys };
        let limit = self.0.limits.pending_bytes.max(self.0.limits.max_record_bytes);
        if total > limit {
            return Err(batch_too_large(total, limit));
        }
        let (mut items, mut places) = (BTreeMap::<String, Vec<Bytes>>::new(), Vec::new());
        for (path, item) in appends {
            let of_path = items.entry(path.clone()).or_default();
            places.push((path, of_path.len()));
            of_path.push(item);
        }
        let mut streams = Appends::new();
        for (path, items) in &items {
            let stream = self.stream(path.as_str());
            let wanted = stream.wanted(items.clone())?;
            streams.push((stream, wanted));
        }
        let committed = match self.attempt_all(&parts, &streams, false).await? {
            Some(done) => done,
            None => self.begin_and_commit(parts, streams).await?,
        };
        let last: BTreeMap<&String, StreamPosition> = items.keys().zip(committed.appended).collect();
        let position = |(path, at): (String, usize)| {
            let (last, behind) = (last[&path], items[&path].len() - 1 - at);
            StreamPosition { number: last.number - behind as u64, ..last }
        };
        Ok(Committed { appended: places.into_iter().map(position).collect(), ..committed })
    }

    /// Commits a batch that starts stream epochs. Runs to completion even if the caller is dropped, because the next
    /// epoch of a stream must not start before this one is visible.
    async fn begin_and_commit(&self, parts: BatchParts, streams: Appends) -> Result<Committed, Error> {
        let tree = self.clone();
        let begins = async move {
            let mut held = Vec::new();
            // All callers take these locks in path order, which prevents deadlocks.
            for (stream, _) in &streams {
                held.push(stream.begins().await);
            }
            tree.attempt_all(&parts, &streams, true).await
        };
        let name = format!("beginning streams of {}", self.0.identity.tree);
        self.0.tasks.finish(name, begins).await?.ok_or_else(Error::shutting_down)
    }

    /// Writes the whole batch, and returns the last position of each stream. Returns `None` if a stream needs a new
    /// epoch and `may_begin` is false.
    async fn attempt_all(
        &self,
        parts: &BatchParts,
        streams: &Appends,
        may_begin: bool,
    ) -> Result<Option<Committed>, Error> {
        loop {
            let mut decisions = Vec::with_capacity(streams.len());
            for (stream, wanted) in streams {
                let Some(decision) = stream.prepare_in_batch(wanted, may_begin).await? else {
                    return Ok(None);
                };
                decisions.push(decision);
            }
            let appends = decisions.iter().map(|decision| decision.conditional());
            let written = self.write_parts(parts, appends.collect()).await;
            let refused =
                written.as_ref().err().map(|error| error.detail() == Some(ErrorDetail::ConditionFailed));
            if refused == Some(false) {
                return written.map(|_| None);
            }
            let (mut last, mut has_moved) = (Vec::with_capacity(streams.len()), false);
            for ((stream, _), decision) in streams.iter().zip(&decisions) {
                match decision.verdict() {
                    Some(Verdict::Said(Appended::Done(position))) => last.push(position),
                    Some(Verdict::Said(said)) => return Err(stream.refuse_batch(&said)),
                    Some(Verdict::MovedOn) => has_moved = true,
                    None => {}
                }
            }
            if !has_moved {
                return written
                    .map(|(version, answers)| Some(Committed { version, appended: last, answers }));
            }
        }
    }

    /// Decides all parts of a batch as one write.
    async fn write_parts(
        &self,
        parts: &BatchParts,
        appends: Vec<Conditional>,
    ) -> Result<(Version, Vec<MergeAnswer>), Error> {
        let with = parts.with.clone();
        let Some(keys) = parts.keys.clone() else {
            let all = Conditional::all(with.into_iter().chain(appends).collect());
            let written = self.append_between_merges(&all).await;
            let hlc = self.checked_write(written).await?;
            return Ok((Version { hlc, origin: self.0.identity.origin() }, Vec::new()));
        };
        keys.prefetch(self).fetch().await;
        let (mut read, mut bytes) = (keys.keys_read(), keys.write_bytes + keys.condition_bytes);
        for part in with.iter().chain(&appends) {
            read.known.extend_from_slice(&part.keys);
            bytes += part.held;
        }
        let written = self.transact_with(bytes, &read, move |transaction| {
            with.iter().try_for_each(|part| transaction.include(part))?;
            let answers = keys.decide(transaction)?;
            appends.iter().try_for_each(|part| transaction.include(part))?;
            Ok(answers)
        });
        let written = written.await?;
        // Without a record, other sites would have nothing to confirm, and a token nothing to wait for.
        Ok((written.version.unwrap_or_else(|| self.stability().last_local_version()), written.value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemDisk;
    use crate::tree::Condition;
    use crate::tree::tests::Site;

    #[tokio::test(start_paused = true)]
    async fn keys_and_items_are_written_together_or_not_at_all() {
        let mut site = Site::new("a", 1);
        let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
        let mut batch = Batch::new();
        batch.put("order-17", "paid").append("mail/eu", "one").append("log", "x").append("mail/eu", "two");
        batch.require("order-17", Condition::Absent);
        let done = tree.commit(batch.clone()).await.expect("committed");
        let numbers: Vec<u64> = done.appended.iter().map(|position| position.number).collect();
        assert_eq!(numbers, [1, 1, 2]);
        assert_eq!(tree.get("order-17").expect("there").version, done.version);
        let refused = tree.commit(batch).await.expect_err("the key is there");
        assert_eq!(refused.detail(), Some(ErrorDetail::ConditionFailed));
        assert_eq!(tree.stream("mail/eu").info().expect("readable").expect("there").last.number, 2);
        tree.commit_strictly(Batch::new()).await.expect_err("nothing to do");
        let close = crate::tree::Append { closes: true, ..Default::default() };
        tree.stream("log").write(close).await.expect("closed");
        let mut batch = Batch::new();
        batch.put("order-18", "paid").append("mail/eu", "three").append("log", "y");
        let said = tree.commit(batch).await.expect_err("a stream is closed").to_string();
        assert!(said.contains("\"log\" is closed"), "{said}");
        assert_eq!(tree.get("order-18"), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_round_writes_how_far_a_stream_is_once() {
        let mut site = Site::new("a", 2);
        let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
        let stream = tree.stream("s");
        stream.append("first").await.expect("appended");
        let before = tree.size().log.next;
        let appends = futures::future::join_all((0..50).map(|item| stream.append(item.to_string()))).await;
        let mut numbers: Vec<u64> = appends.into_iter().map(|at| at.expect("appended").number).collect();
        numbers.sort_unstable();
        assert_eq!(numbers, (2..52).collect::<Vec<_>>());
        assert_eq!(stream.info().expect("readable").expect("there").last.number, 51);
        let records = tree.size().log.next.get() - before.get();
        assert!(records <= 60, "{records} records for 50 items");
    }
}
