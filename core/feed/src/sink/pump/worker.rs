//! [`PumpWorker`]: the task of a pump. It reads the feed, writes batches to the sink, tracks the durable position, and
//! waits between runs.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use super::handle::{PumpState, PumpStatus};
use super::in_flight::InFlightBatches;
use super::isolation::PoisonSearch;
use super::poison::Next;
use super::recovery::Recovery;
use super::shutdown::StopBudget;
use super::{Pump, PumpSettings};
use crate::backoff::Backoff;
use crate::cursors::StoredSink;
use crate::feed::{Batch, Cursor, FeedError, FeedReader, SnapshotPosition};
use crate::id::Lsn;
use crate::latest::Follower;
use crate::logging::{RetryLog, redacted};
use crate::sink::contract::Sink;
use crate::sink::fault::RunFault;
use crate::sink::identity::{GONE_HALT, PositionLost, SinkIdentity};
use crate::sink::resend_request::ResendRequest;
use crate::tasks::{Tasks, panic_text};

/// A stateful sink is closed after this long without a record. The next run checks that the destination is unchanged,
/// and the sink needs no connection until there is something to deliver.
const CLOSE_AFTER: Duration = Duration::from_mins(10);
/// A run that has received no record ends after this shorter time, because it only checks the destination.
const LOOK_AFTER: Duration = Duration::from_mins(1);

enum PumpEvent {
    Stop,
    Asked,
    ExpiryDue,
    Durable(Cursor),
    Batch(Batch),
    NextPage,
    Idle,
}

/// A pump at work.
pub(crate) struct PumpWorker {
    pub(crate) pump: Pump,
    pub(crate) tasks: Tasks,
    /// Set if the pump belongs to a runner.
    pub(crate) identity: Option<SinkIdentity>,
    /// The sink's state at the durable position.
    pub(crate) known: StoredSink,
    /// The snapshot rows that the destination had when the run started.
    pub(super) snapshot: Option<SnapshotPosition>,
    /// The rows that the sink has asked for in this run.
    pub(super) requested_rows: ResendRequest,
    pub(crate) recovery: Recovery,
    pub(super) backoff: Backoff,
    pub(super) retries: RetryLog,
    /// Separate from `retries`, so that a halt is logged even if it follows a long outage.
    pub(super) halts: RetryLog,
    pub(super) isolation: Option<PoisonSearch>,
    /// The positions of a scan between which the destination has rejected an item.
    pub(super) suspect_items: Option<std::ops::Range<Option<bytes::Bytes>>>,
    /// The last run ended to look at the destination again.
    looks_again: bool,
    /// Retry signals since the run began, or since the destination was reached.
    news: Follower<Option<Instant>>,
    /// Where everything that was handed over ends.
    pub(super) written: Lsn,
    pub(super) stop: CancellationToken,
    pub(super) ending: StopBudget,
    wake: Arc<Notify>,
    pub(super) status: watch::Sender<PumpStatus>,
}

impl PumpWorker {
    pub(super) fn new(
        pump: Pump,
        tasks: Tasks,
        backoff: Backoff,
        stop: CancellationToken,
        wake: Arc<Notify>,
        status: watch::Sender<PumpStatus>,
    ) -> Self {
        let news = pump.news.follow();
        let ending = StopBudget::new(pump.settings.stop_budget);
        Self {
            pump,
            tasks,
            identity: None,
            known: StoredSink::default(),
            snapshot: None,
            requested_rows: ResendRequest::default(),
            recovery: Recovery::default(),
            backoff,
            retries: RetryLog::default(),
            halts: RetryLog::default(),
            isolation: None,
            suspect_items: None,
            looks_again: false,
            news,
            written: Lsn::ZERO,
            stop,
            ending,
            wake,
            status,
        }
    }

    /// Drives a sink, run after run, until the pump is stopped or the sink must start over. In the second case it
    /// returns the reason.
    pub(crate) async fn drive(&mut self, sink: &mut dyn Sink) -> Option<PositionLost> {
        self.recovery.check = sink.stateful().map(|sink| sink.loss_check()).unwrap_or_default();
        let lost = loop {
            let started = Instant::now();
            self.news = self.pump.news.follow();
            let run = AssertUnwindSafe(self.run(sink)).catch_unwind().await;
            let run = run.unwrap_or_else(|panic| Err(RunFault::Panicked(panic_text(panic.as_ref()))));
            self.note_end_of_run(started);
            self.status.send_modify(|status| (status.buffered, status.waiting_since) = (0, None));
            self.close(sink).await;
            let Err(fault) = run else {
                if self.looks_again && !self.is_stopped() {
                    continue;
                }
                break None;
            };
            if fault.is_new_run() && !self.is_stopped() {
                continue;
            }
            let fault = self.named(fault);
            if self.note_lost_history(&fault).await && self.recovery.is_possible() && !self.is_stopped() {
                continue;
            }
            if let Some(lost) = self.begins_anew(&fault) {
                break Some(lost);
            }
            let next = if fault.record().is_some() { self.isolate(fault).await } else { Next::Wait(fault) };
            if let Next::Wait(fault) = next {
                self.backoff.reset_after(started.elapsed());
                if !self.pause(&fault).await {
                    break None;
                }
            } else if self.stop.is_cancelled() {
                break None;
            }
        };
        self.set_state(PumpState::Stopped);
        lost
    }

    /// Waits after a failed run; false when the pump is stopped meanwhile.
    async fn pause(&mut self, fault: &RunFault) -> bool {
        let passing = fault.is_passing();
        let wait = self.backoff.failed(&self.pump.random);
        let requested =
            self.identity.as_ref().and_then(|identity| identity.board.publication.take_halt_retry());
        let wait = match passing {
            true => Some(wait),
            false if fault.is_destination_gone() => Some(GONE_HALT),
            false => self.pump.settings.halted_retry.map(|usual| requested.unwrap_or(usual).min(usual)),
        };
        let (failures, mut error) = (self.backoff.failures(), self.explain(fault));
        if self.takes_blocks() && error.contains("tidewire sinks accept") {
            error.push_str("; the source reads undelivered change events again, so accepting loses none");
        }
        self.log_failure(fault, &error, wait);
        let state = if passing { PumpState::BackingOff } else { PumpState::Halted };
        self.status.send_modify(|status| {
            (status.state, status.failures, status.error) = (state, failures, Some(error));
            status.next_try = wait.map(|wait| Instant::now() + wait);
        });
        let waited = async {
            match wait {
                Some(wait) => sleep(wait).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! { biased;
            () = self.stop.cancelled() => false,
            () = self.wake.notified() => true,
            () = self.news.changed() => true,
            () = self.writes_returned() => true,
            () = waited => true,
        }
    }

    /// Up to where everything is durable: the next run starts here unless the sink knows better.
    pub(super) fn durable(&self) -> Cursor {
        let beginning = Cursor { incarnation: self.pump.log.identity().incarnation, lsn: Lsn::ZERO };
        let durable = self.pump.checkpoint.unwrap_or(beginning);
        self.pump.letters.as_ref().map_or(durable, |(letters, _)| letters.past_parked(durable))
    }

    /// One run; ready when the pump is stopped, or when it is time to look at the destination again.
    async fn run(&mut self, sink: &mut dyn Sink) -> Result<(), RunFault> {
        self.begin_run();
        self.begin_shared_run();
        if !self.recover(sink).await? {
            return Ok(());
        }
        let checkpoint = self.durable();
        if self.pump.checkpoint.is_some_and(|before| before != checkpoint) {
            self.report(checkpoint, true); // what was parked since is passed over
        }
        let is_due = self.owes_rows() || self.must_look(sink) || !self.pump.settings.dormant;
        let works_while_idle = sink.delivers_while_idle() || self.awaits_expiry();
        if !is_due && !works_while_idle && !self.awake(checkpoint).await? {
            return Ok(());
        }
        if !std::mem::take(&mut self.looks_again) {
            self.set_state(PumpState::Resuming);
        }
        self.status.send_modify(|status| status.waiting_since = Some(Instant::now()));
        if !self.wait_for_site_lease().await? {
            return Ok(());
        }
        let context = self.context(checkpoint);
        self.requested_rows = context.resend.clone();
        let Some(answered) = self.unless_stopped(sink.resume(&context)).await else { return Ok(()) };
        let answered = answered?;
        let stores_position = sink.stateful().is_some_and(|sink| sink.stores_owner());
        self.join_history(checkpoint, answered, stores_position).await?;
        self.check_acknowledged_items(answered.unwrap_or(checkpoint), checkpoint).await?;
        if let Some(check) = self.item_check() {
            check.check_recovery().await?;
        }
        self.remember(sink)?;
        self.snapshot = sink.stateful().and_then(|sink| sink.snapshot_position());
        // A sink ignores the signal that it sent itself.
        self.news = self.pump.news.follow();
        let from = answered.unwrap_or(checkpoint);
        if answered.is_some() {
            let progress = self.pump.checkpoint.is_none_or(|before| before.lsn < from.lsn);
            self.report(from, progress);
        }
        self.resume_shared_run(from).await?;
        self.set_state(PumpState::Running);
        self.status.send_modify(|status| status.waiting_since = None);
        self.written = from.lsn;
        let mut from = from;
        loop {
            // Open the reader before checking for seeds, so that a seed that arrives after the check ends the read.
            let reader = self.pump.log.feed(from);
            if !self.owes_rows() {
                return self.feed(sink, reader, None).await;
            }
            let Some(after) = self.fill(sink, from).await? else { return Ok(()) };
            from = after;
        }
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stop.is_cancelled()
    }

    /// Publishes the number of bytes that are written but not durable.
    pub(super) fn owe(&self, bytes: u64) {
        let since = (bytes > 0).then(Instant::now);
        self.status.send_modify(|status| {
            status.buffered = bytes;
            status.waiting_since = since.and(status.waiting_since).or(since);
        });
    }

    /// Has everything made durable; None when the pump is stopped meanwhile.
    pub(crate) async fn synced(&mut self, sink: &mut dyn Sink) -> Result<Option<Cursor>, RunFault> {
        if !self.wait_for_site_lease().await? {
            return Ok(None);
        }
        let sync = self.await_response(sink.sync());
        let Some(cursor) = self.unless_stopped(sync).await else { return Ok(None) };
        let cursor = cursor?;
        self.remember(sink)?;
        Ok(Some(cursor))
    }

    /// The answer of a call that may be dropped; None when the pump is stopped meanwhile.
    pub(crate) async fn unless_stopped<T>(&self, call: impl Future<Output = T>) -> Option<T> {
        tokio::select! { biased;
            () = self.stop.cancelled() => None,
            answer = call => Some(answer),
        }
    }

    /// Waits until the log has a record at or after `from`. Returns false if the pump was stopped.
    async fn awake(&self, from: Cursor) -> Result<bool, RunFault> {
        if self.pump.log.end() == from {
            self.set_state(PumpState::CaughtUp);
        }
        let mut reader = self.pump.log.feed(from);
        let batch = tokio::select! { biased;
            () = self.asked() => return Ok(true),
            batch = self.unless_stopped(reader.next()) => batch,
        };
        Ok(batch.transpose()?.is_some())
    }

    /// Writes batches to the sink until the pump is stopped, or until it reaches `until` and has synced.
    pub(super) async fn feed(
        &mut self,
        sink: &mut dyn Sink,
        reader: Box<dyn FeedReader>,
        until: Option<Lsn>,
    ) -> Result<(), RunFault> {
        let PumpSettings { window_bytes, idle_first, idle_most, .. } = self.pump.settings;
        let mut reader = self.guarded(reader);
        let mut taken = InFlightBatches::new(reader.cursor(), window_bytes);
        let mut pace = idle_first;
        let mut idle_at = Instant::now() + pace;
        let mut look_at = Instant::now() + LOOK_AFTER;
        let mut is_resending = until.is_none() && self.requested_rows.is_pending();
        loop {
            if is_resending {
                is_resending = self.resend_requested(sink, reader.cursor(), &mut taken).await?;
            }
            let event = tokio::select! { biased;
                () = self.stop.cancelled() => PumpEvent::Stop,
                cursor = sink.durable() => PumpEvent::Durable(cursor?),
                () = self.asked(), if until.is_none() => PumpEvent::Asked,
                () = self.expiry_due(), if until.is_none() => PumpEvent::ExpiryDue,
                batch = reader.next(), if taken.has_room() => PumpEvent::Batch(batch?),
                () = tokio::task::yield_now(), if is_resending => PumpEvent::NextPage,
                () = sleep_until(idle_at), if !is_resending => PumpEvent::Idle,
            };
            match event {
                PumpEvent::Stop => return self.finish(sink, &mut taken).await,
                PumpEvent::NextPage => {}
                PumpEvent::Asked => self.resend(sink, reader.cursor(), &mut taken).await?,
                PumpEvent::ExpiryDue => self.delete_expired(sink, reader.cursor(), &mut taken).await?,
                PumpEvent::Durable(cursor) => {
                    self.remember(sink)?;
                    self.advance(&mut taken, cursor)?;
                }
                PumpEvent::Batch(batch) => {
                    self.set_state(PumpState::Running);
                    let batch = until.map_or_else(|| batch.clone(), |until| batch.slice(Lsn::ZERO, until));
                    let ends = until.is_some_and(|until| batch.end().lsn >= until);
                    if !self.take_over(sink, batch, &mut taken).await? {
                        return Ok(());
                    }
                    if ends {
                        let cursor = self.synced(sink).await?;
                        return cursor.map_or(Ok(()), |cursor| self.advance(&mut taken, cursor));
                    }
                    pace = idle_first;
                    idle_at = Instant::now() + pace;
                    look_at = Instant::now() + CLOSE_AFTER;
                }
                PumpEvent::Idle => {
                    if let Some(batch) = self.idle(reader.as_mut()).await? {
                        self.set_state(PumpState::CaughtUp);
                        if !self.write(sink, batch).await? {
                            return Ok(());
                        }
                        pace = (pace * 2).min(idle_most);
                        // A new run of a sink of blocks would interrupt its source.
                        let is_due = Instant::now() >= look_at && !self.takes_blocks();
                        if is_due && taken.is_empty() && self.must_look(sink) {
                            self.looks_again = true;
                            return self.finish(sink, &mut taken).await;
                        }
                    }
                    idle_at = Instant::now() + pace;
                }
            }
        }
    }

    async fn idle(&self, reader: &mut dyn FeedReader) -> Result<Option<Batch>, RunFault> {
        match reader.idle().await {
            Err(FeedError::Failed(error)) => {
                // No timestamp can be closed at the moment, but records can still be delivered.
                tracing::debug!(
                    consumer = self.pump.name,
                    error = redacted(&error),
                    "cannot report idle progress"
                );
                Ok(None)
            }
            other => Ok(other?),
        }
    }

    /// Writes a batch, skipping dead letters, and in pieces during a poison search. Returns false if the pump was
    /// stopped.
    async fn take_over(
        &mut self,
        sink: &mut dyn Sink,
        batch: Batch,
        taken: &mut InFlightBatches,
    ) -> Result<bool, RunFault> {
        self.item_check().map_or(Ok(()), |check| check.check_batch(&batch))?;
        let end = batch.end();
        self.tenure().into_iter().for_each(|tenure| tenure.pass(&batch));
        let parts = match &self.pump.letters {
            Some((letters, _)) => letters.without_parked(batch),
            None => vec![batch],
        };
        for part in parts {
            let mut at = part.start().lsn;
            while let Some(isolation) =
                self.isolation.as_mut().filter(|search| at < search.until().min(part.end().lsn))
            {
                let piece = isolation.piece(&part, at);
                isolation.offer(&piece);
                at = piece.end().lsn;
                if !self.hand_over(sink, piece, 0, taken).await? {
                    return Ok(false);
                }
                let cursor = sink.sync().await?;
                self.remember(sink)?;
                self.advance(taken, cursor)?;
                self.isolation.as_mut().into_iter().for_each(PoisonSearch::taken);
            }
            self.isolation.take_if(|isolation| at >= isolation.until());
            let rest = part.slice(at, part.end().lsn);
            if rest.start().lsn < rest.end().lsn && !self.hand_over_in_steps(sink, rest, taken).await? {
                return Ok(false);
            }
        }
        taken.take(end, 0, None);
        self.written = end.lsn;
        // Dead letters at the end of the batch need no acknowledgement from the sink.
        let durable = taken.durable();
        self.advance(taken, durable)?;
        Ok(true)
    }

    /// Writes a batch in steps of whole groups if its changes are much larger than its records. The record of a new
    /// deadline is tiny, but its change has the value of the key, and all those values may not fit into memory.
    async fn hand_over_in_steps(
        &mut self,
        sink: &mut dyn Sink,
        batch: Batch,
        taken: &mut InFlightBatches,
    ) -> Result<bool, RunFault> {
        let (mut from, end, mut fetched) = (batch.start().lsn, batch.end().lsn, 0);
        // A link ships its records without decoding them.
        let decoded = if self.identity.is_some() { batch.groups() } else { &[] };
        for group in decoded {
            fetched += self.pump.log.bytes_to_fetch(group);
            if fetched > self.pump.settings.window_bytes && group.next_lsn() < end {
                if !self.hand_over(sink, batch.slice(from, group.next_lsn()), fetched, taken).await? {
                    return Ok(false);
                }
                let Some(durable) = self.synced(sink).await? else { return Ok(false) };
                self.advance(taken, durable)?;
                (from, fetched) = (group.next_lsn(), 0);
            }
        }
        let rest = if from == batch.start().lsn { batch } else { batch.slice(from, end) };
        self.hand_over(sink, rest, fetched, taken).await
    }

    /// Writes a batch. `fetched` is the size of the values that decoding adds to it.
    async fn hand_over(
        &mut self,
        sink: &mut dyn Sink,
        part: Batch,
        fetched: u64,
        taken: &mut InFlightBatches,
    ) -> Result<bool, RunFault> {
        let (end, bytes, millis) = (part.end(), part.bytes() + fetched, part.first_millis());
        self.written = end.lsn;
        self.status.send_modify(|status| {
            status.buffered = taken.bytes() + bytes;
            status.waiting_since.get_or_insert_with(Instant::now);
        });
        if !self.write(sink, part).await? {
            return Ok(false);
        }
        taken.take(end, bytes, millis);
        self.status.send_modify(|status| status.oldest_ms = taken.oldest_ms());
        Ok(true)
    }

    pub(super) fn advance(&mut self, taken: &mut InFlightBatches, cursor: Cursor) -> Result<(), RunFault> {
        let mut moved = taken.advance(cursor).ok_or(RunFault::Claim(cursor))?;
        if let Some((letters, _)) = &self.pump.letters {
            moved |= taken.advance(letters.past_parked(taken.durable())).unwrap_or_default();
        }
        if moved {
            self.report(taken.durable(), true);
            let waiting = (!taken.is_empty()).then(Instant::now);
            self.status.send_modify(|status| {
                (status.buffered, status.oldest_ms, status.waiting_since) =
                    (taken.bytes(), taken.oldest_ms(), waiting);
            });
        }
        Ok(())
    }

    pub(super) fn report(&mut self, cursor: Cursor, progress: bool) {
        self.pump.checkpoint = Some(cursor);
        (self.pump.on_durable)(cursor);
        self.tenure().into_iter().for_each(|tenure| tenure.advance(cursor));
        if progress {
            self.clear_failures();
        }
        self.status.send_modify(|status| status.durable = Some(cursor));
    }

    fn set_state(&self, state: PumpState) {
        self.status.send_if_modified(|status| std::mem::replace(&mut status.state, state) != state);
    }
}
