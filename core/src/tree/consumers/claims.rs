//! Claims: a worker acquires the lease of a consumer and receives the next item.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::time::Instant;

use super::handle::Consumer;
use super::homes::MEETING_LIMIT;
use super::pending::{Found, Next};
use super::records::ConsumerRecord;
use super::registry::Life;
use crate::error::{Error, ErrorDetail, ErrorKind};
use crate::id::Hlc;
use crate::record::Mutation;
use crate::tree::gate::Access;
use crate::tree::streams::{HeldItem, StreamItem, write};
use crate::wal::Conditional;

/// The number of failures of one item after which the consumer pauses.
pub(super) const MAX_FAILURES: u32 = 5;
/// The polling interval while another worker holds the lease.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// The polling interval of an idle worker.
pub(super) const IDLE_POLL: Duration = Duration::from_secs(10);
/// The polling interval while this site has an item that has not reached the consumer's home yet.
const IN_TRANSIT_POLL: Duration = Duration::from_millis(250);
/// The longest name of a worker.
const MAX_WORKER_BYTES: usize = 256;
/// The number of workers that may disappear with one item before the consumer pauses. It is high because a crash is
/// rarely the item's fault.
pub(super) const MAX_ATTEMPTS: u32 = 20;
/// The name prefix of workers that are handlers in this process. Their leases end with the process.
pub(super) const TASK: &str = "task ";

/// An item that is delivered to a worker.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Delivery {
    /// The path of the item's stream.
    pub stream: String,
    /// The item.
    pub item: StreamItem,
    /// The number of times that the item has been delivered, including this time. A delivery that ended with
    /// [`Outcome::Release`](super::Outcome::Release) is not counted.
    pub attempt: u32,
}

/// A worker's exclusive right to process the items of a consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lease {
    /// The number of the lease, which is greater than that of every earlier lease.
    pub epoch: u64,
    /// The first item to process.
    pub next: Delivery,
}

/// The result of [`Consumer::claim`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Claimed {
    /// The caller acquired the lease.
    Leased(Lease),
    /// Another worker holds the lease. In a shared consumer, other workers hold all streams that have an item ready.
    Held {
        /// The name of that worker.
        holder: String,
        /// The epoch of that lease.
        epoch: u64,
    },
    /// There is no item to process.
    Nothing,
    /// The next item is not ready before this time, in milliseconds since 1970. It has failed, or a new consumer or
    /// stream is still waiting for the other sites.
    Later(u64),
    /// The consumer is paused for this reason, until an operator intervenes.
    Paused(String),
}

impl Consumer {
    /// Acquires the lease, which covers the next item and all later ones. The lease of a
    /// [shared](super::Source::shared) consumer covers only the stream of that item.
    ///
    /// `holder` is a human-readable name for the worker, of 1 to 256 bytes. It must not start with `"task "`, which is
    /// reserved for handlers in this process. The lease ends when [`settle`](Self::settle) releases it, or when the
    /// worker has been inactive for [`lease_millis`](super::ConsumerOptions::lease_millis).
    ///
    /// If the consumer or the item's stream is new, the call first waits up to 30 s until the connected sites have it.
    ///
    /// # Errors
    /// Returns `Invalid` if `holder` is not allowed, `NotFound` if the consumer does not exist or its tree was deleted,
    /// and `Unavailable` if its home is another site that cannot be reached. If the home's response was lost, the error
    /// has the detail [`OutcomeUnknown`](ErrorDetail::OutcomeUnknown). Otherwise fails like [`Tree::put`](crate::tree::Tree::put).
    pub async fn claim(&self, holder: &str) -> Result<Claimed, Error> {
        check_worker(holder)?;
        self.tree.admit(Access::Decision).await?;
        let claimed = self.claim_as(holder).await;
        self.tree.checked_update(claimed).await
    }

    /// Like [`claim`](Self::claim), but also accepts the name of a handler in this process.
    #[inline(never)]
    pub(super) fn claim_as<'a>(&'a self, holder: &'a str) -> BoxFuture<'a, Result<Claimed, Error>> {
        Box::pin(async move {
            tokio::task::coop::consume_budget().await;
            self.tree.check_open_for_writes()?;
            let this = self.current();
            loop {
                if let Some(home) = this.remote_home() {
                    return Box::pin(home.claim(holder)).await;
                }
                match this.claim_here(holder, MEETING_LIMIT).await {
                    // A rival has won, or the consumer has moved.
                    Err(error) if error.kind() == ErrorKind::Unavailable && this.remote_home().is_some() => {}
                    claimed => return claimed,
                }
            }
        })
    }

    /// Like [`claim_as`](Self::claim_as), but fails if this site is not the home. It waits up to `patience` for a meeting.
    pub(super) async fn claim_here(&self, holder: &str, patience: Duration) -> Result<Claimed, Error> {
        let deadline = Instant::now() + patience;
        loop {
            let (mut record, bytes) = self.own_record()?;
            if let Some(answer) = self.obstacle_to_claims(&record)? {
                return Ok(answer);
            }
            if !record.is_anchored {
                self.anchor().await?;
                continue;
            }
            self.look_through(&record).await?;
            if record.is_shared {
                match self.claim_stream(record, bytes, holder, deadline).await? {
                    Some(claimed) => return Ok(claimed),
                    None => continue,
                }
            }
            self.add_departures(&mut record);
            let found = match self.next(&record, None)? {
                Next::Item(found) => self.item_without_rivals(&record, found, None)?,
                Next::FellOff(lost) if !record.retries_forever => {
                    self.pause_if(&record, &bytes, &lost.reason(), &lost.path).await?;
                    continue;
                }
                _ => return self.without_item(record, bytes, Claimed::Nothing).await,
            };
            let Some(Found { path, item, mut checkpoint }) = found else {
                match self.wait_for_meeting(deadline).await {
                    Some(later) => return Ok(later),
                    None => continue,
                }
            };
            if checkpoint.retry_ms > self.tree.0.clock.shown_millis() {
                return self.without_item(record, bytes, Claimed::Later(checkpoint.retry_ms)).await;
            }
            if record.retries_forever && checkpoint.has_open_attempt() {
                self.fail_open_attempt(record, bytes, (&path, item.position)).await?;
                continue;
            }
            if checkpoint.attempts >= MAX_ATTEMPTS && !record.retries_forever {
                self.pause_if(&record, &bytes, &vanished_reason(&path, &item), &path).await?;
                continue;
            }
            let has_vanished = !record.holder.is_empty();
            // Store the attempt before delivering the item, so that it counts even if the item crashes the worker.
            checkpoint.attempts += 1;
            record.lease(holder, self.least_epoch());
            let (key, seen) = (self.keys.checkpoint(&path), self.checkpoint(&path)?.1);
            let conditions = vec![(self.key(), Some(bytes)), (key.clone(), seen)];
            let item = self.read_claimed(&path, item).await?;
            let _granting = self.slot.granting.clone();
            if self
                .write_if(conditions, vec![(self.key(), write(&record)), (key, write(&checkpoint))])
                .await?
            {
                self.lives(&record);
                self.served(&path);
                self.tree.0.consumers.gauges.takeovers.inc_by(u64::from(has_vanished));
                // The background task must announce the next lease if this worker disappears.
                self.tree.0.consumers.request_upkeep(&self.name, &self.slot);
                let next = Delivery { stream: path.to_string(), item, attempt: checkpoint.attempts };
                return Ok(Claimed::Leased(Lease { epoch: record.epoch, next }));
            }
        }
    }

    /// Returns the answer to a claim if the consumer is paused or has a worker. Fails if it accepts no workers here.
    fn obstacle_to_claims(&self, record: &ConsumerRecord) -> Result<Option<Claimed>, Error> {
        self.check_accepts_workers(record)?;
        let note = |error: &Error| self.tree.0.consumers.unforwarded.note(&self.name, Some(error));
        self.tree.stream_admin().check_knows_heirs().inspect_err(note)?;
        if !record.paused.is_empty() {
            return Ok(Some(Claimed::Paused(record.paused.clone())));
        }
        let is_held = !record.holder.is_empty() && self.is_alive(record);
        Ok(is_held.then(|| Claimed::Held { holder: record.holder.clone(), epoch: record.epoch }))
    }

    /// Ends a claim that found no item ready. An announcement is used up by that, so that the next item gets a new one.
    async fn without_item(
        &self,
        mut record: ConsumerRecord,
        bytes: Bytes,
        answer: Claimed,
    ) -> Result<Claimed, Error> {
        if std::mem::take(&mut record.is_woken) {
            self.write_if(vec![(self.key(), Some(bytes))], vec![(self.key(), write(&record))]).await?;
            self.tree.0.consumers.request_upkeep(&self.name, &self.slot);
        }
        Ok(answer)
    }

    /// Like [`claim`](Self::claim), but waits up to `wait` for an item to become available.
    ///
    /// Cancel-safe: if a lease is granted but never returned to the caller, it expires.
    ///
    /// # Errors
    /// Fails like [`claim`](Self::claim).
    pub async fn claim_within(&self, holder: &str, wait: Duration) -> Result<Claimed, Error> {
        let (began, mut moved) = (Instant::now(), self.slot.moved.follow());
        loop {
            moved.mark_seen();
            let claimed = self.claim(holder).await?;
            let pause = match &claimed {
                Claimed::Leased(_) | Claimed::Paused(_) => return Ok(claimed),
                Claimed::Later(until) => {
                    let left = until.saturating_sub(self.tree.0.clock.shown_millis());
                    Duration::from_millis(left.max(1))
                }
                Claimed::Held { .. } => LOOK_AGAIN,
                Claimed::Nothing => self.idle_pause(),
            };
            let left = wait.saturating_sub(began.elapsed());
            if left.is_zero() {
                return Ok(claimed);
            }
            tokio::select! {
                biased;
                closed = self.tree.gone() => return Err(closed),
                () = moved.changed() => {}
                () = tokio::time::sleep(left.min(pause)) => {}
            }
        }
    }

    /// Returns how long a worker that found no item waits, unless a new item wakes it.
    pub(super) fn idle_pause(&self) -> Duration {
        let this = self.current();
        let has_item = || {
            let (record, _) = this.record().ok()??;
            this.look_through_now(&record);
            this.next(&record, None).ok().filter(|next| matches!(next, Next::Item(_)))
        };
        if this.remote_home().is_some() && has_item().is_some() { IN_TRANSIT_POLL } else { IDLE_POLL }
    }

    /// Renews a lease for its full duration. Works only on the consumer's home. On any site, you can call
    /// [`acknowledge`](Self::acknowledge) without positions instead.
    ///
    /// # Errors
    /// Returns `Conflict` with the detail [`Fenced`](ErrorDetail::Fenced) if the lease has ended, and `Unavailable` if
    /// this site is not the home.
    pub fn renew(&self, epoch: u64) -> Result<(), Error> {
        let this = self.current();
        if this.is_shared() {
            return this.renew_stream(&this.own_record()?.0, epoch);
        }
        let (record, _) = this.held(epoch)?;
        this.lives(&record);
        Ok(())
    }

    /// Returns the consumer's record if the lease with this epoch is still held.
    pub(super) fn held(&self, epoch: u64) -> Result<(ConsumerRecord, Bytes), Error> {
        let (record, bytes) = self.own_record()?;
        if record.holder.is_empty() || record.epoch != epoch {
            return Err(self.lease_ended(epoch));
        }
        Ok((record, bytes))
    }

    pub(super) fn lease_ended(&self, epoch: u64) -> Error {
        Error::fenced(format!(
            "lease {epoch} of consumer {:?} has ended; claim the consumer again",
            self.name
        ))
    }

    /// Returns the minimum epoch of the next lease, which must exceed all epochs of a removed consumer with the same
    /// name.
    ///
    /// The value is derived from the HLC, which increases with every lease write and never goes back. It is scaled to
    /// stay below 2^53 for JSON. An HLC counter above 1,000 overflows into the next milliseconds, so the epochs of
    /// removed consumers are tracked as well.
    pub(super) fn least_epoch(&self) -> u64 {
        let last = self.tree.0.clock.last();
        let counter = last.get() - Hlc::from_millis(last.millis()).get();
        (last.millis() * 1_000 + counter).max(self.tree.0.consumers.issued.load(Ordering::Acquire) + 1)
    }

    pub(super) fn lives(&self, record: &ConsumerRecord) {
        let is_task = record.holder.starts_with(TASK);
        let until = (!is_task).then(|| Instant::now() + record.lease_duration());
        *self.slot.life.lock() = Some(Life { epoch: record.epoch, until });
        self.tree.0.consumers.activity.leased(&self.name);
    }

    /// Returns whether the worker was active recently. Activity before a restart of this node is unknown, so such a
    /// lease gets its full duration again.
    pub(super) fn is_alive(&self, record: &ConsumerRecord) -> bool {
        let (life, is_granting) = {
            let life = self.slot.life.lock();
            (*life, Arc::strong_count(&self.slot.granting) > 1)
        };
        match life.filter(|life| life.epoch == record.epoch) {
            Some(Life { until, .. }) => until.is_none_or(|until| Instant::now() < until),
            // A task does not survive a restart, but its new lease is visible before its claim returns.
            None if record.holder.starts_with(TASK) => is_granting,
            None => {
                self.lives(record);
                true
            }
        }
    }

    pub(super) async fn pause_if(
        &self,
        record: &ConsumerRecord,
        bytes: &Bytes,
        why: &str,
        at: &str,
    ) -> Result<(), Error> {
        let mut paused = record.clone();
        at.clone_into(&mut paused.stopped_at);
        why.clone_into(&mut paused.paused);
        paused.release(self.tree.0.clock.shown_millis());
        if self.write_if(vec![(self.key(), Some(bytes.clone()))], vec![(self.key(), write(&paused))]).await? {
            tracing::warn!(
                tree = %self.tree.identity().tree, consumer = %self.name,
                "a consumer is paused until an operator intervenes; see `tidewire consumers list`"
            );
        }
        Ok(())
    }

    /// Writes `values` if the keys in `seen` are unchanged. Returns whether the write was applied.
    pub(super) async fn write_if(
        &self,
        seen: Vec<(Bytes, Option<Bytes>)>,
        values: Vec<(Bytes, Bytes)>,
    ) -> Result<bool, Error> {
        self.mutate_if(seen, values.into_iter().map(|(key, value)| Mutation::set(key, value)).collect()).await
    }

    /// Like [`write_if`](Self::write_if), for any mutations.
    pub(super) async fn mutate_if(
        &self,
        seen: Vec<(Bytes, Option<Bytes>)>,
        mutations: Vec<Mutation>,
    ) -> Result<bool, Error> {
        self.tree.check_mutations(&mutations)?;
        let (write, _) = unless_changed(seen, mutations);
        match self.tree.append_between_merges(&write).await {
            Ok(_) => Ok(true),
            Err(error) if error.detail() == Some(ErrorDetail::ConditionFailed) => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// Checks the name of a worker that is not a handler in this process.
pub(super) fn check_worker(name: &str) -> Result<(), Error> {
    if name.is_empty() || name.len() > MAX_WORKER_BYTES || name.starts_with(TASK) {
        let message = format!(
            "a worker's name must have 1 to {MAX_WORKER_BYTES} bytes and must not begin with {TASK:?}"
        );
        return Err(Error::new(ErrorKind::Invalid, message));
    }
    Ok(())
}

/// Returns the reason for pausing at an item that too many workers have disappeared with.
pub(super) fn vanished_reason(path: &str, item: &HeldItem) -> String {
    format!("{MAX_ATTEMPTS} holders vanished with item {} of {path}", item.position.number)
}

/// Builds a write that is applied only if the keys in `seen` are unchanged, and a flag that is set if they changed.
pub(super) fn unless_changed(
    seen: Vec<(Bytes, Option<Bytes>)>,
    mutations: Vec<Mutation>,
) -> (Conditional, Arc<AtomicBool>) {
    let has_changed = Arc::new(AtomicBool::new(false));
    let says = has_changed.clone();
    let bytes = mutations.iter().map(Mutation::record_bytes).sum();
    let write = Conditional {
        keys: seen.iter().map(|(key, _)| key.clone()).collect(),
        bytes,
        held: bytes,
        records: mutations.len(),
        decide: Arc::new(move |look| {
            let is_same = seen.iter().all(|(key, value)| look(key).map(|found| found.value) == *value);
            says.store(!is_same, Ordering::Release);
            if is_same {
                Ok(mutations.clone())
            } else {
                Err(Error::condition_failed("the consumer was changed concurrently"))
            }
        }),
    };
    (write, has_changed)
}
