//! Operator commands for consumers: pause, resume, skip, restart and remove.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::claims::unless_changed;
use super::effects::Outcome;
use super::handle::{Consumer, check};
use super::keys::{self, Part};
use super::pending::{Found, Next};
use super::records::{Checkpoint, ConsumerRecord, Skipped};
use crate::error::{Error, ErrorKind};
use crate::record::Mutation;
use crate::tree::streams::{StreamPosition, read, write};
use crate::tree::write::batch::Batch;

/// An item that a consumer skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SkippedItem {
    /// The path of the item's stream. The item stays there until it is trimmed.
    pub stream: String,
    /// The position of the item.
    pub position: StreamPosition,
    /// The reason why the item was skipped.
    pub reason: String,
    /// The time when the item was skipped, in milliseconds since 1970.
    pub at_ms: u64,
}

impl Consumer {
    /// Pauses the consumer. A worker can still finish its current item.
    ///
    /// # Errors
    /// Fails like [`claim`](Self::claim).
    pub async fn pause(&self, why: &str) -> Result<(), Error> {
        let why = if why.is_empty() { "by an operator" } else { why };
        self.change(|record| why.clone_into(&mut record.paused)).await
    }

    /// Resumes the consumer at the item where it stopped, and resets that item's attempt and failure counts.
    ///
    /// # Errors
    /// Fails like [`claim`](Self::claim).
    pub async fn resume(&self) -> Result<(), Error> {
        let (record, _) = self.own_record()?;
        if let Next::Item(Found { path, mut checkpoint, .. }) = self.next(&record, None)? {
            let seen = self.checkpoint(&path)?.1;
            (checkpoint.attempts, checkpoint.failures, checkpoint.retry_ms) = (0, 0, 0);
            let key = keys::of_checkpoint(&self.name, &path);
            // If a worker has settled the item in the meantime, there is nothing to reset.
            self.write_if(vec![(key.clone(), seen)], vec![(key, write(&checkpoint))]).await?;
        }
        self.change(|record| {
            record.paused.clear();
            record.is_woken = false;
        })
        .await
    }

    /// Skips the next item, resumes the consumer, and returns the item's position.
    ///
    /// The item stays in its stream, and [`skipped`](Self::skipped) lists it with `reason`. A worker that is processing
    /// the item loses its lease.
    ///
    /// # Errors
    /// Fails like [`claim`](Self::claim), and returns `NotFound` if there is no next item.
    pub async fn skip(&self, reason: &str) -> Result<StreamPosition, Error> {
        let (mut record, bytes) = self.own_record()?;
        self.look_through(&record).await?;
        let Next::Item(Found { path, item, .. }) = self.next(&record, None)? else {
            return Err(Error::new(ErrorKind::NotFound, "there is no item to skip"));
        };
        record.paused.clear();
        record.lease("an operator", self.least_epoch());
        let epoch = record.epoch;
        if !self.write_if(vec![(self.key(), Some(bytes))], vec![(self.key(), write(&record))]).await? {
            return Err(Error::new(
                ErrorKind::Conflict,
                "the consumer was changed concurrently; check its state before you retry",
            ));
        }
        let position = item.position;
        let reason = if reason.is_empty() { "by an operator" } else { reason };
        let passed_over = Outcome::DeadLetter(reason.to_owned());
        self.settle(epoch, (&path, position), &passed_over, Batch::new(), false).await?;
        Ok(position)
    }

    /// Restarts the consumer in the stream `path` after the position `behind`, or at the first retained item if
    /// `behind` is `None`. Items that were already processed may be delivered again. The current worker loses its
    /// lease.
    ///
    /// # Errors
    /// Fails like [`claim`](Self::claim), and returns `Invalid` if the stream has no such position.
    pub async fn restart(&self, path: &str, behind: Option<StreamPosition>) -> Result<(), Error> {
        let stream = self.tree.stream(path);
        let info = stream.info()?;
        if let Some(position) = behind.filter(|_| info.is_some())
            && !stream.has_position(position)?
        {
            let said = format!("stream {path:?} has no position {position}");
            return Err(Error::new(ErrorKind::Invalid, said));
        }
        let behind = behind.or_else(|| info.map(|info| info.start));
        let checkpoint = write(&behind.map(Checkpoint::behind).unwrap_or_default());
        let epoch = loop {
            let (mut record, bytes) = self.own_record()?;
            record.paused.clear();
            record.holder.clear();
            record.is_woken = false;
            let values = vec![
                (self.key(), write(&record)),
                (keys::of_checkpoint(&self.name, path), checkpoint.clone()),
            ];
            if self.write_if(vec![(self.key(), Some(bytes))], values).await? {
                break record.epoch;
            }
        };
        if self.slot.source.lock().is_like(path) {
            self.slot.pending.lock().insert(path.into());
        }
        self.given_back(epoch);
        Ok(())
    }

    /// Adds and removes streams that the consumer lists by path. In an added stream that already exists, the consumer
    /// starts after the last item.
    ///
    /// # Errors
    /// Fails like [`create`](Self::create).
    pub async fn change_streams(&self, add: &[String], remove: &[String]) -> Result<(), Error> {
        let (record, _) = self.own_record()?;
        let mut options = record.options();
        options.source.streams.extend_from_slice(add);
        check(&self.name, &options)?;
        let known = record.options().source;
        for path in add.iter().filter(|path| !known.has(path)) {
            if let Some(info) = self.tree.stream(path.as_str()).info()? {
                let key = keys::of_checkpoint(&self.name, path);
                let value = write(&Checkpoint::behind(info.last));
                self.write_if(vec![(key.clone(), None)], vec![(key, value)]).await?;
            }
        }
        self.change(|record| record.change_streams(add, remove)).await?;
        if let Some((record, _)) = self.record()? {
            *self.slot.source.lock() = record.options().source;
        }
        Ok(())
    }

    /// Deletes the consumer and its progress on every site. Its streams are not affected.
    ///
    /// # Errors
    /// Fails like [`claim`](Self::claim).
    pub async fn remove(&self) -> Result<(), Error> {
        let (record, bytes) = self.own_record()?;
        let from = keys::of_checkpoint(&self.name, "");
        let behind = [&keys::of_prefix(&self.name)[..], &[1]].concat();
        let mutations = vec![Mutation::delete(self.key()), Mutation::delete_range(from, behind)];
        let (write, _) = unless_changed(vec![(self.key(), Some(bytes))], mutations);
        self.tree.0.consumers.removed.fetch_max(record.epoch, Ordering::AcqRel);
        self.tree.append_if(&write).await?;
        // A handler that has an item still shares the slot with the next consumer of this name.
        if Arc::strong_count(&self.slot) <= 2 {
            self.tree.0.consumers.forget(&self.name);
        }
        self.given_back(record.epoch);
        Ok(())
    }

    /// Lists up to `limit` items that the consumer skipped.
    ///
    /// # Errors
    /// Returns `Conflict` if the list was written by a newer version of Tidewire.
    pub fn skipped(&self, limit: usize) -> Result<Vec<SkippedItem>, Error> {
        let mut found = Vec::new();
        for path in self.checkpointed(None, usize::MAX) {
            let prefix = [&keys::of_checkpoint(&self.name, &path)[..], &[0]].concat();
            for row in self.tree.scan(&prefix, None, limit - found.len()) {
                let Some((_, Part::Skipped(_, position))) = keys::parse(&row.key) else { continue };
                let Skipped { reason, at_ms } = read(&self.name, &row.value)?;
                found.push(SkippedItem { stream: path.clone(), position, reason, at_ms });
            }
            if found.len() >= limit {
                break;
            }
        }
        Ok(found)
    }

    async fn change(&self, change: impl Fn(&mut ConsumerRecord)) -> Result<(), Error> {
        loop {
            let (mut record, bytes) = self.own_record()?;
            change(&mut record);
            if self.write_if(vec![(self.key(), Some(bytes))], vec![(self.key(), write(&record))]).await? {
                self.slot.stir();
                self.tree.0.consumers.stirred.modify(|stirred| *stirred += 1);
                return Ok(());
            }
        }
    }
}
