//! Settles items. The worker's effects, the checkpoint and the first attempt at the next item form a single write.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, join_all};

use super::checkpoints::start;
use super::claims::{Delivery, MAX_FAILURES, unless_changed};
use super::effects::Outcome;
use super::handle::Consumer;
use super::homes::{Call, is_handler};
use super::keys::path_of_checkpoint;
use super::pending::{Found, IN_A_ROW, Next};
use super::records::{Checkpoint, ConsumerRecord, Skipped};
use crate::error::{Error, ErrorDetail, ErrorKind};
use crate::record::Mutation;
use crate::tree::streams::{StreamPosition, StreamStart, write};
use crate::tree::write::batch::Batch;

/// The maximum stored length of an error message, in bytes.
const ERROR_BYTES: usize = 1_024;
/// The longest time between two attempts.
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// A pending write: the values that must be unchanged, and the mutations to apply.
#[derive(Default)]
pub(super) struct Change {
    seen: Vec<(Bytes, Option<Bytes>)>,
    pub(super) mutations: Vec<Mutation>,
}

impl Change {
    pub(super) fn set(&mut self, key: Bytes, seen: Option<Bytes>, value: Bytes) {
        self.seen.push((key.clone(), seen));
        self.mutations.push(Mutation::set(key, value));
    }

    /// Like [`set`](Self::set), but only checks the key if it already has this value.
    pub(super) fn update(&mut self, key: Bytes, seen: Bytes, value: Bytes) {
        if seen == value { self.seen.push((key, Some(seen))) } else { self.set(key, Some(seen), value) }
    }

    /// Returns whether `mutation` writes the value that its key already has.
    fn is_stored(&self, mutation: &Mutation) -> bool {
        self.seen.iter().any(|(key, value)| *key == mutation.key && value.as_ref() == Some(&mutation.value))
    }
}

impl Consumer {
    /// Reports the outcome of the item that was last delivered under the lease `epoch`. If the outcome is
    /// [`Outcome::Ack`], `effects` is committed atomically with it.
    ///
    /// If `goes_on` is true and another item is ready, returns that item and keeps the lease. Otherwise releases the
    /// lease and returns `None`.
    ///
    /// # Errors
    /// - `Conflict` with the detail [`Fenced`](ErrorDetail::Fenced) if the lease has ended.
    /// - `Conflict` without that detail if the item was already settled.
    /// - Any error of [`Tree::commit`](crate::tree::Tree::commit). Nothing was written, and the worker keeps the lease.
    /// - Like [`claim`](Self::claim), if the consumer's home is another site.
    pub async fn settle(
        &self,
        epoch: u64,
        (path, position): (&str, StreamPosition),
        outcome: &Outcome,
        effects: Batch,
        goes_on: bool,
    ) -> Result<Option<Delivery>, Error> {
        self.settle_boxed(epoch, (path, position), outcome, effects, goes_on).await
    }

    #[inline(never)]
    fn settle_boxed<'a>(
        &'a self,
        epoch: u64,
        (path, position): (&'a str, StreamPosition),
        outcome: &'a Outcome,
        effects: Batch,
        goes_on: bool,
    ) -> BoxFuture<'a, Result<Option<Delivery>, Error>> {
        Box::pin(async move {
            let this = self.current();
            let Some(home) = this.remote_home() else {
                let settled = this.settle_here(epoch, (path, position), outcome, effects, goes_on).await;
                return self.tree.checked_update(settled).await;
            };
            let call = Call::to_settle(outcome, effects).about(path, Some(position));
            Box::pin(home.settle(call.under_lease(epoch, goes_on))).await
        })
    }

    /// Like [`settle`](Self::settle), but fails if this site is not the home.
    pub(super) async fn settle_here(
        &self,
        epoch: u64,
        (path, position): (&str, StreamPosition),
        outcome: &Outcome,
        effects: Batch,
        goes_on: bool,
    ) -> Result<Option<Delivery>, Error> {
        if self.is_shared() {
            return self.settle_in_stream(epoch, (path, position), outcome, effects, goes_on).await;
        }
        loop {
            let (mut record, bytes) = self.held(epoch)?;
            let (mut checkpoint, seen) = self.unsettled_checkpoint(&record, path, position)?;
            record.is_abandoned = false;
            let (mut change, mut next, now) = (Change::default(), None, self.tree.0.clock.shown_millis());
            match outcome {
                Outcome::Ack | Outcome::DeadLetter(_) => {
                    checkpoint = Checkpoint::behind(position);
                    record.passed_item_of(path);
                    if goes_on && record.paused.is_empty() {
                        next = self.hand_out(&record, (path, position), &mut checkpoint, &mut change).await?;
                    }
                }
                Outcome::Release => checkpoint.attempts = checkpoint.attempts.saturating_sub(1),
                Outcome::Retry { error, after } => {
                    fail(&mut checkpoint, &mut record, (path, position), (error, *after), now)
                }
            }
            change.mutations.extend(self.skipped_item((path, position), outcome));
            change.set(self.keys.checkpoint(path), seen, write(&checkpoint));
            if next.is_none() {
                record.release(now);
            }
            change.update(self.key(), bytes, write(&record));
            let effects = if *outcome == Outcome::Ack { effects.clone() } else { Batch::new() };
            if self.commit(change, effects).await? {
                self.count_outcome(outcome);
                if let Some(next) = &next {
                    if next.stream != path {
                        // Check the previous stream here, because it gets no turn while other streams keep arriving.
                        self.unlist(&record, path);
                    }
                    self.served(&next.stream);
                    self.lives(&record);
                    self.tree.0.consumers.request_upkeep(&self.name, &self.slot);
                } else {
                    if *outcome == Outcome::Release && is_handler(&record.last_worker) {
                        // A handler waits after each release, so a full turn would hold up the other streams for long.
                        *self.slot.turn.lock() = (path.into(), IN_A_ROW);
                    }
                    self.given_back(epoch);
                }
                return Ok(next);
            }
        }
    }

    /// Returns the checkpoint before an item, both decoded and as bytes. Fails if the item was already settled.
    pub(super) fn unsettled_checkpoint(
        &self,
        record: &ConsumerRecord,
        path: &str,
        position: StreamPosition,
    ) -> Result<(Checkpoint, Option<Bytes>), Error> {
        let is_current = self.check_position(record, path, position)?;
        let (checkpoint, seen) =
            if is_current { self.checkpoint(path)? } else { self.stored_checkpoint(path)? };
        // The checkpoint of a deleted stream is removed or replaced only after its item was settled.
        let is_later = checkpoint.position().is_some_and(|stored| stored.epoch > position.epoch);
        let is_forgotten = !is_current && (seen.is_none() || is_later);
        if is_forgotten || checkpoint.position().is_some_and(|done| done.number >= position.number) {
            let said = format!("item {} of {path} was already acknowledged or skipped", position.number);
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        Ok((checkpoint, seen))
    }

    /// Returns the write that lists an item as skipped, if that is its outcome.
    pub(super) fn skipped_item(
        &self,
        (path, position): (&str, StreamPosition),
        outcome: &Outcome,
    ) -> Option<Mutation> {
        let Outcome::DeadLetter(reason) = outcome else { return None };
        let skipped = Skipped { reason: shortened(reason), at_ms: self.tree.0.clock.shown_millis() };
        Some(Mutation::set(self.keys.skipped(path, position), write(&skipped)))
    }

    pub(super) fn count_outcome(&self, outcome: &Outcome) {
        match outcome {
            Outcome::Ack => self.count_acknowledged(1),
            Outcome::DeadLetter(_) => self.tree.0.consumers.activity.clear(&self.name),
            Outcome::Retry { .. } => _ = self.tree.0.consumers.gauges.failed.inc(),
            Outcome::Release => {}
        }
    }

    pub(super) fn count_acknowledged(&self, items: u64) {
        if items > 0 {
            self.tree.0.consumers.gauges.acknowledged.inc_by(items);
            self.tree.0.consumers.activity.clear(&self.name);
        }
    }

    /// Acknowledges all items up to the given position in each stream of `done`.
    ///
    /// If `is_done` is true, also releases the lease and returns whether more items are pending. Otherwise renews the
    /// lease and returns false.
    ///
    /// # Errors
    /// Fails like [`settle`](Self::settle). Also returns `Conflict` for a position that the stream does not have, or
    /// that is before the acknowledged position, and in a shared consumer for a stream that the lease does not cover.
    pub async fn acknowledge(
        &self,
        epoch: u64,
        done: &[(String, StreamPosition)],
        is_done: bool,
    ) -> Result<bool, Error> {
        self.acknowledge_boxed(epoch, done, is_done).await
    }

    #[inline(never)]
    fn acknowledge_boxed<'a>(
        &'a self,
        epoch: u64,
        done: &'a [(String, StreamPosition)],
        is_done: bool,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let this = self.current();
            match this.remote_home() {
                Some(home) => Box::pin(home.acknowledge(epoch, done, is_done)).await,
                None => {
                    let acknowledged = this.acknowledge_here(epoch, done, is_done).await;
                    self.tree.checked_update(acknowledged).await
                }
            }
        })
    }

    /// Like [`acknowledge`](Self::acknowledge), but fails if this site is not the home.
    pub(super) async fn acknowledge_here(
        &self,
        epoch: u64,
        done: &[(String, StreamPosition)],
        is_done: bool,
    ) -> Result<bool, Error> {
        if self.is_shared() {
            return self.acknowledge_in_stream(epoch, done, is_done).await;
        }
        loop {
            let (mut record, bytes) = self.held(epoch)?;
            let (mut change, mut items) = (Change::default(), 0);
            let furthest = self.furthest_positions(&record, done)?;
            for (&path, position) in &furthest {
                let (checkpoint, seen, passed) = self.advanced(&record, (path, *position), is_done)?;
                if passed > 0 {
                    record.passed_item_of(path);
                }
                items += passed;
                change.set(self.keys.checkpoint(path), seen, write(&checkpoint));
            }
            record.is_abandoned = false;
            if is_done {
                // An item that was delivered but not processed does not count as an attempt.
                if let Next::Item(Found { path, mut checkpoint, .. }) = self.next(&record, None)?
                    && checkpoint.attempts > 0
                    && (checkpoint.has_open_attempt() || !record.retries_forever)
                    && !done.iter().any(|(of, _)| **of == *path)
                {
                    checkpoint.attempts -= 1;
                    let seen = self.checkpoint(&path)?.1;
                    change.set(self.keys.checkpoint(&path), seen, write(&checkpoint));
                }
                record.release(self.tree.0.clock.shown_millis());
            }
            change.update(self.key(), bytes, write(&record));
            if change.mutations.is_empty() || self.commit(change, Batch::new()).await? {
                self.count_acknowledged(items);
                furthest.keys().for_each(|path| self.unlist(&record, path));
                if !is_done {
                    self.lives(&record);
                    return Ok(false);
                }
                self.given_back(epoch);
                return Ok(matches!(self.next(&record, None)?, Next::Item(_)));
            }
        }
    }

    /// Returns the checkpoint after an acknowledged position, the stored bytes that it replaces, and the number of items
    /// between the two.
    pub(super) fn advanced(
        &self,
        record: &ConsumerRecord,
        (path, position): (&str, StreamPosition),
        is_done: bool,
    ) -> Result<(Checkpoint, Option<Bytes>, u64), Error> {
        let (checkpoint, seen) = self.checkpoint(path)?;
        if checkpoint.position().is_some_and(|before| before.number > position.number) {
            let said = format!("{position} of stream {path:?} is before the acknowledged position");
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        let stream = self.tree.stream(path);
        let (first, last) = stream.local_info()?.map_or((0, 0), |info| (info.first, info.last.number));
        let before = match start(record, &stream, &checkpoint)? {
            StreamStart::Behind(position) => position.number,
            StreamStart::After(number) => number,
            _ => first.saturating_sub(1),
        };
        if record.retries_forever && checkpoint.position() == Some(position) {
            // Repeating the acknowledged position must not hide the failures of the next item.
            let mut unchanged = checkpoint;
            if is_done {
                unchanged.attempts = unchanged.failures;
            }
            return Ok((unchanged, seen, 0));
        }
        let mut checkpoint = Checkpoint::behind(position);
        // A release closes only one attempt, and with endless retries each open one would count as a failure.
        checkpoint.attempts = u32::from(!is_done && position.number < last && !record.retries_forever);
        Ok((checkpoint, seen, position.number.saturating_sub(before)))
    }

    /// Checks the positions in `done`, and returns the furthest one in each stream that still exists.
    pub(super) fn furthest_positions<'a>(
        &self,
        record: &ConsumerRecord,
        done: &'a [(String, StreamPosition)],
    ) -> Result<BTreeMap<&'a str, StreamPosition>, Error> {
        let mut furthest = BTreeMap::new();
        for (path, position) in done {
            if self.check_position(record, path, *position)? {
                let known = furthest.entry(path.as_str()).or_insert(*position);
                *known = (*known).max(*position);
            }
        }
        Ok(furthest)
    }

    /// Returns the next item, and adds its first attempt to the write that settles the previous item.
    async fn hand_out(
        &self,
        record: &ConsumerRecord,
        done: (&str, StreamPosition),
        checkpoint: &mut Checkpoint,
        change: &mut Change,
    ) -> Result<Option<Delivery>, Error> {
        let Next::Item(found) = self.next(record, Some(done))? else { return Ok(None) };
        let Some(Found { path, item, checkpoint: mut at }) =
            self.item_without_rivals(record, found, Some(done))?
        else {
            return Ok(None);
        };
        // An item with earlier attempts must go through `claim`, which applies the retry rules.
        if at.attempts > 0 || at.failures > 0 {
            return Ok(None);
        }
        at.attempts = 1;
        let other_stream = (*path != *done.0).then(|| self.checkpoint(&path)).transpose()?;
        // An unreadable item must not keep the previous one from being settled. The next claim reports it.
        let Ok(item) = item.fetch().await else { return Ok(None) };
        match other_stream {
            Some((_, seen)) => change.set(self.keys.checkpoint(&path), seen, write(&at)),
            None => *checkpoint = at,
        }
        Ok(Some(Delivery { stream: path.to_string(), item, attempt: 1 }))
    }

    /// Commits a change with its effects. Returns false if the consumer was changed concurrently.
    pub(super) async fn commit(&self, mut change: Change, effects: Batch) -> Result<bool, Error> {
        self.tree.check_mutations(&change.mutations)?;
        // Renew first, so that a crash at the stream's home cannot keep the progress and lose the renewal.
        let (mut visits, mut repeated) = (Vec::new(), Vec::new());
        for mutation in &change.mutations {
            let Some(path) = path_of_checkpoint(&mutation.key) else { continue };
            let stream = self.tree.stream(path);
            if !stream.has_ttl() {
                continue;
            }
            let is_new = !change.is_stored(mutation);
            if is_new {
                visits.push(async move { stream.visit_for_consumer().await });
            } else {
                repeated.push(mutation.key.clone());
            }
        }
        // An idle worker may repeat its position to keep its lease. Writing it again would keep the stream too.
        if !repeated.is_empty() && effects.is_empty() {
            change.mutations.retain(|mutation| !repeated.contains(&mutation.key));
            if change.mutations.is_empty() {
                return self.tree.checked_read(Ok(true)).await;
            }
        }
        // Concurrent renewals can share a sync of the log.
        join_all(visits).await;
        self.tree.stream_admin().check_knows_heirs()?;
        let (write, has_changed) = unless_changed(change.seen, change.mutations);
        match self.tree.commit_with(effects, Some(write)).await {
            Ok(_) => Ok(true),
            Err(error)
                if error.detail() == Some(ErrorDetail::ConditionFailed)
                    && has_changed.load(Ordering::Acquire) =>
            {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Wakes waiting workers after the lease was released, so that they notice items that arrived during the lease.
    pub(super) fn given_back(&self, epoch: u64) {
        self.drop_lease_anywhere(epoch);
        let mut life = self.slot.life.lock();
        if life.is_some_and(|life| life.epoch == epoch) {
            *life = None;
        }
        drop(life);
        self.stir();
    }
}

/// Records a failed attempt, and pauses the consumer after too many failures.
pub(super) fn fail(
    checkpoint: &mut Checkpoint,
    record: &mut ConsumerRecord,
    (path, position): (&str, StreamPosition),
    (error, after): (&str, Option<Duration>),
    now: u64,
) {
    checkpoint.failures += 1;
    let pause = after.unwrap_or_else(|| retry_delay(checkpoint.failures));
    checkpoint.retry_ms = now.saturating_add(u64::try_from(pause.as_millis()).unwrap_or(u64::MAX));
    checkpoint.error = shortened(error);
    if record.retries_forever {
        checkpoint.attempts = checkpoint.attempts.max(checkpoint.failures);
        return;
    }
    path.clone_into(&mut record.stopped_at);
    if checkpoint.failures >= MAX_FAILURES && record.paused.is_empty() {
        let number = position.number;
        record.paused = format!("item {number} of {path} failed {MAX_FAILURES} times: {}", checkpoint.error);
    }
}

/// Returns the time between a number of consecutive failures and the next attempt.
pub(super) fn retry_delay(failures: u32) -> Duration {
    Duration::from_secs(1 << failures.min(7).saturating_sub(1)).min(MAX_PAUSE)
}

pub(super) fn shortened(text: &str) -> String {
    let mut end = text.len().min(ERROR_BYTES);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text[..end].to_owned()
}
