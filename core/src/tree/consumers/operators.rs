//! Operator commands for consumers: pause, resume, skip, restart and remove.
//!
//! Each command runs on the consumer's home, where it is carried out by the method with the suffix `_here`.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;

use super::checkpoints::start;
use super::claims::unless_changed;
use super::effects::Outcome;
use super::handle::{Consumer, check};
use super::homes::{Action, Call};
use super::keys::{self, ConsumerKeys, FAILOVERS, Part};
use super::pending::{Found, LostPosition, Next};
use super::records::{Checkpoint, ConsumerRecord, Skipped, read};
use super::transfer::INCOMPLETE;
use super::workers::OPERATOR;
use crate::error::{Error, ErrorKind};
use crate::record::Mutation;
use crate::tree::streams::{StreamPosition, StreamStart, write};
use crate::tree::write::batch::Batch;

/// How long a worker must have been busy with an item before an operator can skip it.
const HUNG_AFTER: Duration = Duration::from_secs(30);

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
        self.run_at_home(Call::new(Action::Pause, why)).await.map(drop)
    }

    pub(super) async fn pause_here(&self, why: &str) -> Result<(), Error> {
        let why = if why.is_empty() { "by an operator" } else { why };
        self.check_loaded()?;
        self.change(|record| {
            // A running consumer is not stopped in a stream that was deleted after one of its items failed.
            let is_deleted = |path: &str| matches!(self.tree.stream(path).beginning(), Ok(None));
            if record.paused.is_empty() && !record.stopped_at.is_empty() && is_deleted(&record.stopped_at) {
                record.stopped_at.clear();
            }
            why.clone_into(&mut record.paused);
        })
        .await
    }

    /// Resumes the consumer at the item where it stopped, and resets that item's attempt and failure counts.
    ///
    /// # Errors
    /// Fails like [`claim`](Self::claim). Returns `Conflict` if the consumer has lost its position, because it would
    /// pause again at once. Use [`restart`](Self::restart) in that case.
    pub async fn resume(&self) -> Result<(), Error> {
        self.run_at_home(Call::new(Action::Resume, "")).await.map(drop)
    }

    pub(super) async fn resume_here(&self) -> Result<(), Error> {
        self.check_loaded()?;
        let (record, _) = self.own_record()?;
        if record.retries_forever {
            return self.retry_forever_here().await;
        }
        self.look_through(&record).await?;
        let next = self.next(&record, None)?;
        if let Next::FellOff(lost) = &next {
            return Err(self.needs_restart(lost));
        }
        if let Next::Item(Found { path, .. }) = next
            && let (mut checkpoint, seen @ Some(_)) = self.checkpoint(&path)?
        {
            (checkpoint.attempts, checkpoint.failures, checkpoint.retry_ms) = (0, 0, 0);
            let key = self.keys.checkpoint(&path);
            // If a worker has settled the item in the meantime, there is nothing to reset.
            self.write_if(vec![(key.clone(), seen)], vec![(key, write(&checkpoint))]).await?;
        }
        self.change(|record| {
            record.paused.clear();
            record.stopped_at.clear();
            record.is_woken = false;
        })
        .await
    }

    /// Skips the item at which the consumer is stuck or paused, resumes the consumer, and returns the item's position.
    ///
    /// The item stays in its stream, and [`skipped`](Self::skipped) lists it with `reason`. A worker that is processing
    /// the item loses its lease. If the next items were trimmed, all of them are skipped, and the last one is returned
    /// and listed. If a shared consumer is not paused at an item, this skips the item that a worker has had the longest.
    /// A consumer that retries forever skips in its stuck stream. If it has several, use [`skip_in`](Self::skip_in).
    ///
    /// # Errors
    /// Fails like [`claim`](Self::claim). Returns `NotFound` if there is no next item, and `Conflict` if the consumer's
    /// position was rolled back or the stream in which it stopped was deleted. So that a repeated call skips no intact
    /// item, it also returns `Conflict` if the consumer is running, the item has not failed, and no worker has been busy
    /// with it for 30 s.
    pub async fn skip(&self, reason: &str) -> Result<StreamPosition, Error> {
        self.run_at_home(Call::new(Action::Skip, reason)).await?.skipped()
    }

    pub(super) async fn skip_here(&self, reason: &str) -> Result<StreamPosition, Error> {
        self.check_loaded()?;
        let (mut record, bytes) = self.own_record()?;
        self.look_through(&record).await?;
        if let Some(path) = self.only_stuck_stream(&record)? {
            return self.skip_in_here(&path, reason).await;
        }
        // The operator means the item at which the consumer stopped. Without it, the next item would be an intact one.
        let is_stopped = !record.paused.is_empty() && !record.stopped_at.is_empty();
        if is_stopped && self.tree.stream(&*record.stopped_at).beginning()?.is_none() {
            let message = format!(
                "the stream {:?}, in which the consumer stopped, was deleted; resume the consumer instead",
                record.stopped_at
            );
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        let next = self.leased_or_next(&record)?;
        if let Next::Item(found) = &next
            && !self.is_stuck_at(&record, found).await
        {
            return Err(self.intact_item(found));
        }
        let (path, position, reason) = self.item_to_skip(&record, next, reason)?;
        record.paused.clear();
        let epoch = if record.is_shared {
            self.seize_stream(&record, bytes, &path).await?
        } else {
            self.add_departures(&mut record);
            record.release(self.tree.0.clock.shown_millis());
            record.lease(OPERATOR, self.least_epoch());
            let values = vec![(self.key(), write(&record))];
            self.write_if(vec![(self.key(), Some(bytes))], values).await?.then_some(record.epoch)
        };
        let changed = "the consumer was changed concurrently; check its state before you retry";
        let epoch = epoch.ok_or_else(|| Error::new(ErrorKind::Conflict, changed))?;
        self.settle_here(epoch, (&path, position), &Outcome::DeadLetter(reason), Batch::new(), false).await?;
        Ok(position)
    }

    /// Returns whether the consumer does not get past an item by itself. Skipping the item ends each of these states, so
    /// the next one never qualifies at once.
    async fn is_stuck_at(&self, record: &ConsumerRecord, Found { path, item, checkpoint }: &Found) -> bool {
        let of_stream =
            self.slowest_lease(record).filter(|(leased, ..)| leased == path).map(|(.., busy)| busy);
        let busy = of_stream.max(self.tree.0.consumers.activity.time_without_progress(&self.name));
        // With endless retries, a pause outlasts the skip of a failed item.
        (!record.paused.is_empty() && !record.retries_forever)
            || checkpoint.failures > 0
            || checkpoint.attempts > 1
            || busy >= Some(HUNG_AFTER)
            || item.clone().fetch().await.is_err()
    }

    /// Returns the refusal to skip an item that has not failed.
    pub(super) fn intact_item(&self, Found { path, item, .. }: &Found) -> Error {
        let (name, tree, position) = (&self.name, &self.tree.identity().tree, item.position);
        let message = format!(
            "nothing was skipped, because item {} of {path:?} is neither trimmed nor recorded as failed; to continue \
             after it anyway, run `tidewire consumers restart {name} '{}' --from {position} --tree {tree}`",
            position.number,
            path.replace('\'', r"'\''")
        );
        Error::new(ErrorKind::Conflict, message)
    }

    /// Returns the stream, the position and the reason with which `next` is listed as skipped.
    pub(super) fn item_to_skip(
        &self,
        record: &ConsumerRecord,
        next: Next,
        reason: &str,
    ) -> Result<(Arc<str>, StreamPosition, String), Error> {
        let reason = if reason.is_empty() { "by an operator" } else { reason };
        Ok(match next {
            Next::Item(Found { path, item, .. }) => (path, item.position, reason.to_owned()),
            Next::FellOff(lost) => {
                let (first, last) = self.trimmed_items(record, &lost)?;
                (lost.path, last, format!("items {first} to {} were trimmed; {reason}", last.number))
            }
            Next::Nothing => return Err(Error::new(ErrorKind::NotFound, "there is no item to skip")),
        })
    }

    pub(super) fn check_reads(&self, path: &str) -> Result<(), Error> {
        if !self.own_record()?.0.options().source.has(path) {
            let message = format!("consumer {:?} does not read the stream {path:?}", self.name);
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        Ok(())
    }

    /// Returns the number of the first item and the position of the last item that the consumer lost to trimming.
    fn trimmed_items(
        &self,
        record: &ConsumerRecord,
        lost: &LostPosition,
    ) -> Result<(u64, StreamPosition), Error> {
        let stream = self.tree.stream(&*lost.path);
        let done = match start(record, &stream, &self.checkpoint(&lost.path)?.0)? {
            StreamStart::Behind(position) if stream.has_position(position)? => position.number,
            StreamStart::After(number) => number,
            _ => return Err(self.needs_restart(lost)),
        };
        stream.last_removed_after(done)?.map(|last| (done + 1, last)).ok_or_else(|| self.needs_restart(lost))
    }

    /// Fails while the consumer is half imported. Changing its pause would make the next load skip its other positions.
    pub(super) fn check_loaded(&self) -> Result<(), Error> {
        if self.own_record()?.0.paused == INCOMPLETE {
            return Err(Error::new(ErrorKind::Conflict, format!("consumer {:?}: {INCOMPLETE}", self.name)));
        }
        Ok(())
    }

    fn needs_restart(&self, LostPosition { error, .. }: &LostPosition) -> Error {
        let message =
            format!("consumer {:?} cannot continue until it is restarted in that stream", self.name);
        Error::new(ErrorKind::Conflict, format!("{error}; {message}"))
    }

    /// Restarts the consumer in the stream `path` after the position `behind`, or at the first retained item if
    /// `behind` is `None`. Items that were already processed may be delivered again. The current worker loses its
    /// lease.
    ///
    /// # Errors
    /// Fails like [`claim`](Self::claim), and returns `Invalid` if the consumer does not read the stream or the stream
    /// has no such position.
    pub async fn restart(&self, path: &str, behind: Option<StreamPosition>) -> Result<(), Error> {
        self.run_at_home(Call::new(Action::Restart, "").about(path, behind)).await.map(drop)
    }

    pub(super) async fn restart_here(&self, path: &str, behind: Option<StreamPosition>) -> Result<(), Error> {
        self.check_loaded()?;
        self.check_reads(path)?;
        let was_gone = self.passed_by_trim(path, behind)?.is_some();
        let mut position = self.restart_position(path, behind)?;
        let previous = self.stored_checkpoint(path)?.0;
        loop {
            self.reset_checkpoint(path, position.map(Checkpoint::behind).unwrap_or_default()).await?;
            // A trim that is announced from now on sees the new checkpoint. One that was announced during the write may
            // have missed it, so the restart counts as later than that trim.
            match self.passed_by_trim(path, position)? {
                None => break,
                Some(earliest) if behind.is_none() => position = Some(earliest),
                // The items were gone before, and the consumer pauses when it gets to them.
                Some(_) if was_gone => break,
                Some(earliest) => {
                    self.reset_checkpoint(path, previous).await?;
                    return Err(being_trimmed(path, earliest));
                }
            }
        }
        if position.is_none() {
            // There is no such stream, so the empty checkpoint need not stay.
            self.slot.departed.lock().insert(path.into());
        }
        Ok(())
    }

    /// Returns the earliest position for consumers if a trim, or its announcement, has gone past `position`.
    fn passed_by_trim(
        &self,
        path: &str,
        position: Option<StreamPosition>,
    ) -> Result<Option<StreamPosition>, Error> {
        let stream = self.tree.stream(path);
        let Some((info, position)) = stream.local_info()?.zip(position) else { return Ok(None) };
        Ok(Some(stream.start_for_consumers(&info)?).filter(|earliest| position.number < earliest.number))
    }

    /// Checks the requested position of a restart, or chooses one. Returns `None` if there is no such stream.
    fn restart_position(
        &self,
        path: &str,
        behind: Option<StreamPosition>,
    ) -> Result<Option<StreamPosition>, Error> {
        let stream = self.tree.stream(path);
        let info = stream.local_info()?;
        if let Some(position) = behind.filter(|_| info.is_some())
            && !stream.has_position(position)?
        {
            let said = format!("stream {path:?} has no position {position}");
            return Err(Error::new(ErrorKind::Invalid, said));
        }
        let earliest = info.as_ref().map(|info| stream.start_for_consumers(info)).transpose()?;
        if let (Some(info), Some(earliest), Some(asked)) = (&info, earliest, behind)
            && (info.start.number..earliest.number).contains(&asked.number)
        {
            return Err(being_trimmed(path, earliest));
        }
        Ok(behind.or(earliest))
    }

    /// Replaces the checkpoint of a stream, ends a pause, and takes the lease from the current worker.
    async fn reset_checkpoint(&self, path: &str, checkpoint: Checkpoint) -> Result<(), Error> {
        let checkpoint = write(&checkpoint);
        let epoch = loop {
            let (mut record, bytes) = self.own_record()?;
            record.paused.clear();
            record.passed_item_of(path);
            self.add_departures(&mut record);
            record.release(self.tree.0.clock.shown_millis());
            record.is_woken = false;
            let values = vec![(self.key(), write(&record)), (self.keys.checkpoint(path), checkpoint.clone())];
            if self.write_if(vec![(self.key(), Some(bytes))], values).await? {
                break record.epoch;
            }
        };
        self.slot.leases.lock().remove(path);
        if self.own_record()?.0.options().source.is_like(path) {
            self.slot.pending.lock().insert(path.into());
        }
        self.given_back(epoch);
        Ok(())
    }

    /// Adds and removes streams that the consumer lists by path. In an added stream that already exists, the consumer
    /// starts after the last item. Its progress in a removed stream is deleted.
    ///
    /// # Errors
    /// Fails like [`create`](Self::create).
    pub async fn change_streams(&self, add: &[String], remove: &[String]) -> Result<(), Error> {
        self.run_at_home(Call::to_change_streams(add, remove)).await.map(drop)
    }

    pub(super) async fn change_streams_here(&self, add: &[String], remove: &[String]) -> Result<(), Error> {
        loop {
            let (mut record, bytes) = self.own_record()?;
            let before = record.options().source;
            record.change_streams(add, &[]);
            check(&self.name, &record.options())?;
            record.change_streams(&[], remove);
            let mut values: Vec<(Bytes, Bytes)> = vec![(self.key(), write(&record))];
            let mut starts = Vec::new();
            for path in record.options().source.paths().iter().filter(|path| !before.has(path)) {
                if let Some(info) = self.tree.stream(path.as_str()).local_info()? {
                    starts.push((path.clone(), info.last));
                    values.push((self.keys.checkpoint(path), write(&Checkpoint::behind(info.last))));
                }
            }
            if self.write_if(vec![(self.key(), Some(bytes))], values).await? {
                let removed = remove.iter().filter(|path| before.lists(path));
                self.slot.departed.lock().extend(removed.map(|path| path.as_str().into()));
                // Reading the record makes the slot follow the added streams.
                self.record()?;
                self.stir();
                // As in a restart, a trim that was announced during the write may have missed the new checkpoint.
                for (path, start) in starts {
                    if self.passed_by_trim(&path, Some(start))?.is_some() {
                        self.restart_here(&path, None).await?;
                    }
                }
                return Ok(());
            }
        }
    }

    /// Deletes the consumer and its progress on every site. Its streams are not affected.
    ///
    /// # Errors
    /// Fails like [`claim`](Self::claim).
    pub async fn remove(&self) -> Result<(), Error> {
        self.run_at_home(Call::new(Action::Remove, "")).await.map(drop)
    }

    pub(super) async fn remove_here(&self) -> Result<(), Error> {
        let (record, bytes) = self.own_record()?;
        let first = ConsumerKeys::new(&self.name, None).record;
        let mut mutations = vec![Mutation::delete(self.key()), keys::delete_below(&first)];
        if self.keys.epoch.is_some() {
            mutations.push(Mutation::delete(first));
        }
        if self.tree.get(self.options_key()).is_some() {
            mutations.push(Mutation::delete(self.options_key()));
        }
        // Remove only the epochs that this site knows. Another site may have taken over and begun a later one. The
        // records of the failovers stay.
        for row in self.rows(keys::of_name(FAILOVERS, &self.name)) {
            if let Some((_, Some(epoch), _)) = keys::parse(&row.key) {
                let key = ConsumerKeys::new(&self.name, Some(epoch)).record;
                mutations.extend([keys::delete_below(&key), Mutation::delete(key)]);
            }
        }
        let (write, _) = unless_changed(vec![(self.key(), Some(bytes))], mutations);
        self.tree.0.consumers.issued.fetch_max(record.epoch, Ordering::AcqRel);
        self.tree.append_if(&write).await?;
        self.given_back(record.epoch);
        Ok(())
    }

    /// Lists up to `limit` items that the consumer skipped.
    ///
    /// # Errors
    /// Returns `Conflict` if the list was written by a newer version of Tidewire.
    pub fn skipped(&self, limit: usize) -> Result<Vec<SkippedItem>, Error> {
        let items = self.rows(self.current().keys.checkpoint("").into()).filter_map(|row| {
            let (.., Part::Skipped(path, position)) = keys::parse(&row.key)? else { return None };
            let item =
                |Skipped { reason, at_ms }| SkippedItem { stream: path.to_owned(), position, reason, at_ms };
            Some(read(&self.name, &row.value).map(item))
        });
        items.take(limit).collect()
    }

    /// Returns the reason if the consumer has skipped this item.
    #[doc(hidden)]
    pub fn skip_reason(&self, path: &str, position: StreamPosition) -> Option<String> {
        let found = self.tree.get(self.current().keys.skipped(path, position))?;
        read::<Skipped>(&self.name, &found.value).ok().map(|skipped| skipped.reason)
    }

    pub(super) async fn change(&self, change: impl Fn(&mut ConsumerRecord)) -> Result<(), Error> {
        loop {
            let (mut record, bytes) = self.own_record()?;
            change(&mut record);
            if self.write_if(vec![(self.key(), Some(bytes))], self.record_values(&record)).await? {
                self.stir();
                return Ok(());
            }
        }
    }
}

fn being_trimmed(path: &str, earliest: StreamPosition) -> Error {
    let message = format!(
        "the items of stream {path:?} up to number {} are being trimmed, because every consumer has finished them; \
         restart after the offset {earliest} or a later one",
        earliest.number
    );
    Error::new(ErrorKind::Conflict, message)
}
