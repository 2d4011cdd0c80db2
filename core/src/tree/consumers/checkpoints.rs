//! The life of checkpoints: where a consumer starts in a stream, and when its progress there becomes obsolete.
//!
//! A consumer must tell items that were trimmed before it existed from items that it has missed. It is therefore
//! *anchored* when it is created: it stores a checkpoint for each stream in which it does not start with the first item
//! that the stream ever had. From then on, a stream without a checkpoint is owed in full.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::handle::Consumer;
use super::keys::{self, Part};
use super::records::{Checkpoint, ConsumerRecord, read};
use crate::error::{Error, ErrorKind};
use crate::record::Mutation;
use crate::tree::formats::exported::in_chunks;
use crate::tree::read::token::Token;
use crate::tree::store::Row;
use crate::tree::streams::{Stream, StreamInfo, StreamPosition, StreamStart, write};

/// The number of keys that are read under one lock.
const KEYS_AT_ONCE: usize = 1_000;

/// A mutation, and the value that its key must still have.
pub(super) type GuardedMutation = (Mutation, Option<Bytes>);

impl Consumer {
    /// Returns the consumer's progress in the stream that is at `path` now, and the stored bytes. The progress in an
    /// earlier stream at that path does not count.
    pub(super) fn checkpoint(&self, path: &str) -> Result<(Checkpoint, Option<Bytes>), Error> {
        let (checkpoint, bytes) = self.stored_checkpoint(path)?;
        let Some(position) = checkpoint.position() else { return Ok((checkpoint, bytes)) };
        let stream = self.tree.stream(path);
        let is_replaced = is_obsolete(&stream, position)? && stream.beginning()?.is_some();
        Ok((if is_replaced { Checkpoint::default() } else { checkpoint }, bytes))
    }

    /// Returns the checkpoint that is stored for a path, both decoded and as bytes.
    pub(super) fn stored_checkpoint(&self, path: &str) -> Result<(Checkpoint, Option<Bytes>), Error> {
        let found = self.tree.get(self.keys.checkpoint(path)).map(|found| found.value);
        let checkpoint = found.as_ref().map(|found| read(&self.name, found)).transpose()?;
        Ok((checkpoint.unwrap_or_default(), found))
    }

    /// Checks that a worker refers to an item of one of the consumer's streams. Returns false if the stream was deleted
    /// while the worker had the item.
    pub(super) fn check_position(
        &self,
        record: &ConsumerRecord,
        path: &str,
        position: StreamPosition,
    ) -> Result<bool, Error> {
        let stream = self.tree.stream(path);
        let why = if !record.options().source.has(path) {
            "the consumer does not read this stream"
        } else if stream.has_position(position)? {
            return Ok(true);
        } else if stream.beginning()?.is_none() {
            return Ok(false);
        } else {
            // If the path has a new stream, the checkpoint shows whether the consumer was working on the old one.
            match self.stored_checkpoint(path)?.0.position() {
                Some(stored) if is_obsolete(&stream, stored)? && is_obsolete(&stream, position)? => {
                    return Ok(false);
                }
                _ => "the stream has no such item",
            }
        };
        Err(Error::new(ErrorKind::Conflict, format!("invalid position {position} in stream {path:?}: {why}")))
    }

    /// Stores the consumer's starting points, unless that was done before. A consumer that was created by an older
    /// version, or whose creation was interrupted, is anchored by its next claim.
    pub(super) async fn anchor(&self) -> Result<(), Error> {
        loop {
            let (mut record, bytes) = self.own_record()?;
            if record.is_anchored {
                return Ok(());
            }
            let (source, mut mutations) = (record.options().source, Vec::new());
            let listed: BTreeSet<String> = source.paths().iter().cloned().collect();
            let matching = self.paths_near_pattern(&source);
            let matching = matching.filter(|path| source.is_like(path) && !listed.contains(path));
            for path in listed.iter().cloned().chain(matching) {
                mutations.extend(self.starting_point(&record, &path)?);
                tokio::task::yield_now().await;
            }
            record.is_anchored = true;
            mutations.push((Mutation::set(self.key(), write(&record)), Some(bytes.clone())));
            if self.write_in_batches(&bytes, mutations).await? {
                return Ok(());
            }
        }
    }

    /// Returns the checkpoint that anchors the consumer in a stream, if it needs one.
    fn starting_point(&self, record: &ConsumerRecord, path: &str) -> Result<Option<GuardedMutation>, Error> {
        let (stream, (mut checkpoint, seen)) = (self.tree.stream(path), self.checkpoint(path)?);
        let Some(info) = stream.local_info()?.filter(|_| checkpoint.position().is_none()) else {
            return Ok(None);
        };
        let earliest = stream.start_for_consumers(&info)?;
        let skipped = last_before_creation(record, &stream, &info)?;
        let position = skipped.filter(|skipped| skipped.number >= earliest.number).unwrap_or(earliest);
        checkpoint.set_start(position);
        let mutation = Mutation::set(self.keys.checkpoint(path), write(&checkpoint));
        Ok((position.number > 0).then_some((mutation, seen)))
    }

    /// Removes the checkpoints and skipped items of the streams that have [departed](super::registry::Slot::departed).
    pub(super) async fn forget_departed(&self) -> Result<(), Error> {
        let mut paths = std::mem::take(&mut *self.slot.departed.lock());
        let forgotten = self.forget(&mut paths).await;
        self.slot.departed.lock().append(&mut paths);
        forgotten
    }

    /// Removes the obsolete keys of `paths`, and leaves in `paths` those that must be tried again later.
    async fn forget(&self, paths: &mut BTreeSet<Arc<str>>) -> Result<(), Error> {
        let all = Vec::from_iter(paths.iter().cloned());
        for some in all.chunks(KEYS_AT_ONCE) {
            let in_use = loop {
                let Some((record, bytes)) = self.record()? else { break Vec::new() };
                let (mut mutations, mut in_use) = (Vec::new(), Vec::new());
                for path in some {
                    self.unlist(&record, path);
                    if !self.is_home(&record) {
                        continue;
                    }
                    // A worker that still has an item needs the checkpoint to settle that item exactly once.
                    let is_leased = if record.is_shared {
                        self.stream_lease(&record, path)?.is_some()
                    } else {
                        !record.holder.is_empty() && self.is_alive(&record)
                    };
                    if is_leased && self.stored_checkpoint(path)?.0.attempts > 0 {
                        in_use.push(path.clone());
                    } else {
                        mutations.extend(self.obsolete_keys(&record, path)?);
                    }
                }
                if self.write_in_batches(&bytes, mutations).await? {
                    break in_use;
                }
            };
            some.iter().for_each(|path| _ = paths.remove(path));
            paths.extend(in_use);
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Returns deletes for the consumer's keys for `path` that no longer refer to a stream that it reads.
    fn obsolete_keys(&self, record: &ConsumerRecord, path: &str) -> Result<Vec<GuardedMutation>, Error> {
        let (stream, key) = (self.tree.stream(path), self.keys.checkpoint(path));
        let is_gone = !record.options().source.has(path) || stream.beginning()?.is_none();
        let mut deletes = Vec::new();
        for row in self.rows([&key[..], &[0]].concat()) {
            if let Some((.., Part::Skipped(_, position))) = keys::parse(&row.key)
                && (is_gone || is_obsolete(&stream, position)?)
            {
                deletes.push((Mutation::delete(row.key), Some(row.value)));
            }
        }
        let (checkpoint, seen) = self.stored_checkpoint(path)?;
        let is_replaced =
            checkpoint.position().map_or(Ok(false), |position| is_obsolete(&stream, position))?;
        if seen.is_some() && (is_gone || is_replaced) {
            deletes.push((Mutation::delete(key), seen));
        }
        Ok(deletes)
    }

    /// Applies mutations in order, in as many commits as their size requires. Stops and returns false if one of their
    /// keys has changed, or if the consumer's record is no longer `record`.
    pub(super) async fn write_in_batches(
        &self,
        record: &Bytes,
        all: Vec<GuardedMutation>,
    ) -> Result<bool, Error> {
        let most_bytes = self.tree.0.limits.max_record_bytes;
        for chunk in in_chunks(all, most_bytes, |(mutation, _)| mutation.record_bytes()) {
            let (mut seen, mut mutations) = (vec![(self.key(), Some(record.clone()))], Vec::new());
            for (mutation, value) in chunk {
                seen.push((mutation.key.clone(), value));
                mutations.push(mutation);
            }
            if !self.mutate_if(seen, mutations).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the paths for which the consumer stores a checkpoint or a skipped item, in order.
    pub(super) fn checkpointed(&self) -> impl Iterator<Item = String> {
        let prefix = self.keys.checkpoint("");
        let next = move |after: Option<&str>| {
            // Skip all keys of the path `after`.
            let after = after.map(|after| [&prefix[..], after.as_bytes(), &[1]].concat());
            let row = self.tree.scan(&prefix, after.as_deref(), 1).pop()?;
            match keys::parse(&row.key)? {
                (.., Part::Checkpoint(path) | Part::Skipped(path, _)) => Some(path.to_owned()),
                (.., Part::Consumer | Part::Failover) => None,
            }
        };
        std::iter::successors(next(None), move |path| next(Some(path)))
    }

    /// Returns the rows with a key prefix, reading them in pages.
    pub(super) fn rows(&self, prefix: Vec<u8>) -> impl Iterator<Item = Row> {
        let first = self.tree.scan(&prefix, None, KEYS_AT_ONCE);
        let pages = std::iter::successors(Some(first), move |page| {
            let last = page.get(KEYS_AT_ONCE - 1)?;
            Some(self.tree.scan(&prefix, Some(&last.key), KEYS_AT_ONCE))
        });
        pages.flatten()
    }
}

/// Returns whether a position belongs to a stream that was deleted. Its path may have a new stream by now.
///
/// A position that was rolled back is not obsolete, unless it lies before the first item and so records no progress.
fn is_obsolete(stream: &Stream, position: StreamPosition) -> Result<bool, Error> {
    let Some(beginning) = stream.beginning()? else { return Ok(true) };
    // A fork also has the positions of older epochs, which it shares with its source.
    Ok((position.epoch < beginning.epoch || position.number == 0) && !stream.has_position(position)?)
}

/// Returns the point at which a consumer resumes in a stream.
pub(super) fn start(
    record: &ConsumerRecord,
    stream: &Stream,
    checkpoint: &Checkpoint,
) -> Result<StreamStart, Error> {
    if let Some(position) = checkpoint.position() {
        return Ok(StreamStart::Behind(position));
    }
    let Some(info) = stream.local_info()? else { return Ok(StreamStart::Beginning) };
    if let Some(position) = last_before_creation(record, stream, &info)? {
        return Ok(StreamStart::Behind(position));
    }
    Ok(match stream.beginning()?.filter(|_| record.is_anchored) {
        // A fork may never have had the first items of its source, so only its own items are owed.
        Some(beginning) => StreamStart::After(info.start.number.min(beginning.number)),
        None => StreamStart::Beginning,
    })
}

/// For a consumer that starts from now, returns the last retained item that existed when it was created.
fn last_before_creation(
    record: &ConsumerRecord,
    stream: &Stream,
    info: &StreamInfo,
) -> Result<Option<StreamPosition>, Error> {
    if record.passed.is_empty() {
        return Ok(None);
    }
    if info.options.keys.is_some() {
        // Keys can be written in any order, and again, so their versions do not tell which of them were there.
        return Ok((!record.is_anchored).then_some(info.last));
    }
    let passed: Token = record.passed.parse()?;
    // Versions increase with item numbers. Binary-search for the first item appended after the consumer's creation.
    let (mut from, mut to) = (info.first, info.last.number + 1);
    while from < to {
        let middle = from + (to - from) / 2;
        let version = stream.item_version(middle)?;
        let was_there = version.is_some_and(|version| passed.frontier().get(version.origin) >= version.hlc);
        (from, to) = if was_there { (middle + 1, to) } else { (from, middle) };
    }
    if from <= info.first { Ok(None) } else { stream.position_of(from - 1) }
}
