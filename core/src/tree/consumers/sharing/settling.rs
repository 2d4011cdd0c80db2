//! Settles the items of a shared consumer. Each write is conditional on the checkpoint that holds the worker's lease.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::claiming::FreeStream;
use super::leases::StreamLease;
use crate::error::{Error, ErrorKind};
use crate::tree::consumers::claims::{Delivery, TASK};
use crate::tree::consumers::effects::Outcome;
use crate::tree::consumers::handle::Consumer;
use crate::tree::consumers::pending::{IN_A_ROW, Next};
use crate::tree::consumers::records::{Checkpoint, ConsumerRecord};
use crate::tree::consumers::settling::{Change, fail};
use crate::tree::streams::{StreamPosition, write};
use crate::tree::write::batch::Batch;

impl Consumer {
    /// Returns the stored checkpoint of a stream, both decoded and as bytes, if it still holds the lease `epoch`.
    fn leased_checkpoint(&self, epoch: u64, path: &str) -> Result<(Checkpoint, Option<Bytes>), Error> {
        let (checkpoint, seen) = self.stored_checkpoint(path)?;
        // After a move, the new home cannot see whether a task of the former home still runs, so its lease has ended.
        let is_foreign_task =
            checkpoint.holder.starts_with(TASK) && !self.slot.leases.lock().contains_key(path);
        if checkpoint.holder.is_empty() || checkpoint.lease != epoch || is_foreign_task {
            self.drop_lease(path, epoch);
            return Err(self.lease_ended(epoch));
        }
        Ok((checkpoint, seen))
    }

    /// Returns the stream that the lease `epoch` was granted for.
    fn leased_stream(&self, record: &ConsumerRecord, epoch: u64) -> Result<Arc<str>, Error> {
        let known =
            self.slot.leases.lock().iter().find(|(_, it)| it.epoch == epoch).map(|(path, _)| path.clone());
        // After a restart or a move, only the checkpoints know the lease.
        let stored = || {
            let source = record.options().source;
            let mut pending = self.in_turn(&source);
            pending.find(|path| self.stored_checkpoint(path).is_ok_and(|(stored, _)| stored.lease == epoch))
        };
        known.or_else(stored).ok_or_else(|| self.lease_ended(epoch))
    }

    /// Like [`renew`](Self::renew), for a shared consumer.
    pub(in crate::tree::consumers) fn renew_stream(
        &self,
        record: &ConsumerRecord,
        epoch: u64,
    ) -> Result<(), Error> {
        self.look_through_now(record);
        let path = self.leased_stream(record, epoch)?;
        let (checkpoint, _) = self.leased_checkpoint(epoch, &path)?;
        self.keep_stream(&path, StreamLease::new(record, &checkpoint.holder, epoch), false);
        Ok(())
    }

    /// Like [`settle`](Self::settle), for a shared consumer. The next item is always from the same stream.
    pub(in crate::tree::consumers) async fn settle_in_stream(
        &self,
        epoch: u64,
        (path, position): (&str, StreamPosition),
        outcome: &Outcome,
        effects: Batch,
        goes_on: bool,
    ) -> Result<Option<Delivery>, Error> {
        loop {
            let (mut record, bytes) = self.own_record()?;
            let (leased, seen) = self.leased_checkpoint(epoch, path)?;
            let (mut checkpoint, _) = self.unsettled_checkpoint(&record, path, position)?;
            let (mut change, mut next, now) = (Change::default(), None, self.tree.0.clock.shown_millis());
            match outcome {
                Outcome::Ack | Outcome::DeadLetter(_) => {
                    checkpoint = Checkpoint::behind(position);
                    record.passed_item_of(path);
                    // End the lease now and then, so that a busy stream gives way to streams without a worker.
                    let has_turn = !position.number.is_multiple_of(IN_A_ROW.into());
                    if goes_on
                        && has_turn
                        && record.paused.is_empty()
                        && let Next::Item(found) =
                            self.next_in(&record, path.into(), Some((path, position)))?
                        // The next claim reports an unreadable item.
                        && let Ok(item) = found.item.fetch().await
                    {
                        checkpoint = found.checkpoint;
                        checkpoint.attempts = 1;
                        next = Some(Delivery { stream: path.to_owned(), item, attempt: 1 });
                    }
                }
                Outcome::Release => checkpoint.attempts = checkpoint.attempts.saturating_sub(1),
                Outcome::Retry { error, after } => {
                    // Operator commands must keep referring to the item that paused the consumer.
                    let is_stopped = !record.paused.is_empty() && !record.stopped_at.is_empty();
                    let paused_at = is_stopped.then(|| record.stopped_at.clone());
                    fail(&mut checkpoint, &mut record, (path, position), (error, *after), now);
                    if let Some(paused_at) = paused_at {
                        record.stopped_at = paused_at;
                    }
                }
            }
            let (worker, kept_epoch) = if next.is_some() { (leased.holder.as_str(), epoch) } else { ("", 0) };
            checkpoint.set_lease(worker, kept_epoch);
            change.mutations.extend(self.skipped_item((path, position), outcome));
            change.set(self.keys.checkpoint(path), seen, write(&checkpoint));
            change.update(self.key(), bytes, write(&record));
            let effects = if *outcome == Outcome::Ack { effects.clone() } else { Batch::new() };
            if self.commit(change, effects).await? {
                self.count_outcome(outcome);
                self.after_write(&record, path, &leased, next.is_some(), true);
                return Ok(next);
            }
        }
    }

    /// Like [`acknowledge`](Self::acknowledge), for a shared consumer.
    pub(in crate::tree::consumers) async fn acknowledge_in_stream(
        &self,
        epoch: u64,
        done: &[(String, StreamPosition)],
        is_done: bool,
    ) -> Result<bool, Error> {
        loop {
            let (mut record, bytes) = self.own_record()?;
            self.look_through(&record).await?;
            let path = self.leased_stream(&record, epoch)?;
            let (leased, seen) = self.leased_checkpoint(epoch, &path)?;
            if let Some((other, _)) = done.iter().find(|(other, _)| **other != *path) {
                let message = format!("lease {epoch} covers only the stream {path:?}, and not {other:?}");
                return Err(Error::new(ErrorKind::Conflict, message));
            }
            let (mut checkpoint, mut items) = (leased.clone(), 0);
            if let Some(position) = self.furthest_positions(&record, done)?.get(&*path) {
                (checkpoint, _, items) = self.advanced(&record, (&path, *position), is_done)?;
            } else if is_done {
                // An item that was delivered but not processed does not count as an attempt.
                checkpoint.attempts = checkpoint.attempts.saturating_sub(1);
            }
            if items > 0 {
                record.passed_item_of(&path);
            }
            let (worker, kept_epoch) = if is_done { ("", 0) } else { (leased.holder.as_str(), epoch) };
            checkpoint.set_lease(worker, kept_epoch);
            let mut change = Change::default();
            change.set(self.keys.checkpoint(&path), seen, write(&checkpoint));
            change.update(self.key(), bytes, write(&record));
            if checkpoint == leased || self.commit(change, Batch::new()).await? {
                self.count_acknowledged(items);
                self.after_write(&record, &path, &leased, !is_done, items > 0);
                return Ok(is_done && matches!(self.free_stream(&record)?, FreeStream::Found(_)));
            }
        }
    }

    /// Renews or ends the lease in memory, after the stream's checkpoint was written. `leased` is the one before.
    fn after_write(
        &self,
        record: &ConsumerRecord,
        path: &str,
        leased: &Checkpoint,
        keeps_lease: bool,
        has_advanced: bool,
    ) {
        if keeps_lease {
            self.keep_stream(path, StreamLease::new(record, &leased.holder, leased.lease), has_advanced);
        } else {
            self.note_departure(&leased.holder, Duration::ZERO);
            self.drop_lease(path, leased.lease);
            self.unlist(record, path);
            self.stir();
        }
    }
}
