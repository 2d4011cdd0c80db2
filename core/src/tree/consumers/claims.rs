//! Claims: a holder gets the lease of a consumer, and with it the next item.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::handle::Consumer;
use super::keys;
use super::pending::{Found, Next};
use super::records::ConsumerRecord;
use super::registry::Life;
use crate::error::{Error, ErrorDetail};
use crate::id::Hlc;
use crate::record::Mutation;
use crate::tree::streams::{StreamItem, write};
use crate::wal::Conditional;

/// After so many failures of an item its consumer pauses.
pub(super) const MAX_FAILURES: u32 = 5;
/// While somebody else holds the lease.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// After so many holders that vanished with an item. Crashes are rarely the item's fault.
pub(super) const MAX_ATTEMPTS: u32 = 20;
/// Prefix of the names of holders that are handlers in this process; their leases end with it.
pub(super) const TASK: &str = "task ";

/// An item for the holder of a lease.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Delivery {
    /// The path of its stream.
    pub stream: String,
    /// The item.
    pub item: StreamItem,
    /// How often it was handed out, with this time. Handing it back unharmed does not count.
    pub attempt: u32,
}

/// The right to deal with the items of a consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lease {
    /// Its number: greater than that of every lease before it.
    pub epoch: u64,
    /// The first item.
    pub next: Delivery,
}

/// What became of a claim.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Claimed {
    /// The caller holds the lease.
    Leased(Lease),
    /// Somebody else does.
    Held {
        /// Who.
        holder: String,
        /// The epoch of that lease.
        epoch: u64,
    },
    /// There is nothing to do.
    Nothing,
    /// The next item has failed, and is tried again at this moment, in milliseconds since 1970.
    Later(u64),
    /// An operator has to say how it goes on: why.
    Paused(String),
}

impl Consumer {
    /// Claims the next item, and all behind it, for a holder: a name for people, at most 256 bytes. The lease ends with
    /// [`settle`](Self::settle), or some time after the last sign of life.
    ///
    /// # Errors
    /// `NotFound` without such a consumer; `Unavailable` on a cluster that is not its home. Else as
    /// [`Tree::put`](crate::tree::Tree::put).
    pub async fn claim(&self, holder: &str) -> Result<Claimed, Error> {
        loop {
            let (mut record, bytes) = self.own_record()?;
            if !record.paused.is_empty() {
                return Ok(Claimed::Paused(record.paused));
            }
            if !record.holder.is_empty() && self.is_alive(&record) {
                return Ok(Claimed::Held { holder: record.holder, epoch: record.epoch });
            }
            self.look_through(&record).await?;
            let Found { path, item, mut checkpoint } = match self.next(&record, None)? {
                Next::Item(found) => found,
                Next::Nothing if record.is_woken => {
                    // What was announced is gone: the next item is announced again.
                    record.is_woken = false;
                    self.write_if(vec![(self.key(), Some(bytes))], vec![(self.key(), write(&record))])
                        .await?;
                    return Ok(Claimed::Nothing);
                }
                Next::Nothing => return Ok(Claimed::Nothing),
                Next::FellOff(said) => {
                    self.pause_if(&record, &bytes, &format!("fell_off: {said}"), "").await?;
                    continue;
                }
            };
            if checkpoint.retry_ms > self.tree.0.clock.shown_millis() {
                return Ok(Claimed::Later(checkpoint.retry_ms));
            }
            if checkpoint.attempts >= MAX_ATTEMPTS {
                let said =
                    format!("{MAX_ATTEMPTS} holders vanished with item {} of {path}", item.position.number);
                self.pause_if(&record, &bytes, &said, &path).await?;
                continue;
            }
            let has_vanished = !record.holder.is_empty();
            // The attempt is written down before the item is handed out: one that takes its holder along counts, too.
            checkpoint.attempts += 1;
            record.lease(holder, self.least_epoch());
            let (key, seen) = (keys::of_checkpoint(&self.name, &path), self.checkpoint(&path)?.1);
            let conditions = vec![(self.key(), Some(bytes)), (key.clone(), seen)];
            if self
                .write_if(conditions, vec![(self.key(), write(&record)), (key, write(&checkpoint))])
                .await?
            {
                self.lives(&record);
                self.served(&path);
                self.tree.0.consumers.gauges.takeovers.inc_by(u64::from(has_vanished));
                if !record.options().wake_stream.is_empty() {
                    // The next lease is announced when this holder vanishes.
                    self.tree.0.consumers.stirred.modify(|stirred| *stirred += 1);
                }
                let next = Delivery { stream: path.to_string(), item, attempt: checkpoint.attempts };
                return Ok(Claimed::Leased(Lease { epoch: record.epoch, next }));
            }
        }
    }

    /// The same, and waits so long for something to claim. Cancel-safe: a lease that nobody heard of ends after its time.
    ///
    /// # Errors
    /// As [`claim`](Self::claim).
    pub async fn claim_within(&self, holder: &str, wait: Duration) -> Result<Claimed, Error> {
        let (end, mut moved) = (Instant::now() + wait, self.slot.moved.follow());
        loop {
            moved.get();
            let claimed = self.claim(holder).await?;
            let pause = match &claimed {
                Claimed::Leased(_) | Claimed::Paused(_) => return Ok(claimed),
                Claimed::Later(until) => {
                    let left = until.saturating_sub(self.tree.0.clock.shown_millis());
                    Duration::from_millis(left.max(1))
                }
                Claimed::Held { .. } => LOOK_AGAIN,
                Claimed::Nothing => wait,
            };
            let now = Instant::now();
            if now >= end {
                return Ok(claimed);
            }
            tokio::select! {
                biased;
                () = moved.changed() => {}
                () = tokio::time::sleep_until(end.min(now + pause)) => {}
            }
        }
    }

    /// A sign of life of a holder: its lease begins anew.
    ///
    /// # Errors
    /// `Conflict` with the detail [`Fenced`](ErrorDetail::Fenced) if its lease is over.
    pub fn renew(&self, epoch: u64) -> Result<(), Error> {
        let (record, _) = self.held(epoch)?;
        self.lives(&record);
        Ok(())
    }

    /// The record, if the lease of this epoch holds.
    pub(super) fn held(&self, epoch: u64) -> Result<(ConsumerRecord, Bytes), Error> {
        let (record, bytes) = self.own_record()?;
        if record.holder.is_empty() || record.epoch != epoch {
            return Err(Error::fenced(format!(
                "the lease {epoch} of the consumer {:?} is over; claim it again",
                self.name
            )));
        }
        Ok((record, bytes))
    }

    /// What the epoch of the next lease is at least, to be above those of a removed consumer of this name: the HLC, which rises with
    /// the write of every lease and never steps back, squeezed below 2^53 for JSON. A counter above 1,000 reaches into the next
    /// milliseconds, so removed epochs are remembered as well.
    pub(super) fn least_epoch(&self) -> u64 {
        let last = self.tree.0.clock.last();
        let counter = last.get() - Hlc::from_millis(last.millis()).get();
        (last.millis() * 1_000 + counter).max(self.tree.0.consumers.removed.load(Ordering::Acquire) + 1)
    }

    pub(super) fn lives(&self, record: &ConsumerRecord) {
        let is_task = record.holder.starts_with(TASK);
        let lasts = Duration::from_millis(record.options().lease_millis);
        let until = (!is_task).then(|| Instant::now() + lasts);
        *self.slot.life.lock() = Some(Life { epoch: record.epoch, until });
    }

    /// Whether the holder has given a sign of life lately. What was before a start of this cluster nobody knows: the lease lasts
    /// its whole time from now on.
    pub(super) fn is_alive(&self, record: &ConsumerRecord) -> bool {
        let life = *self.slot.life.lock();
        match life.filter(|life| life.epoch == record.epoch) {
            Some(Life { until, .. }) => until.is_none_or(|until| Instant::now() < until),
            None if record.holder.starts_with(TASK) => false,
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
        (paused.paused, paused.holder) = (why.to_owned(), String::new());
        if self.write_if(vec![(self.key(), Some(bytes.clone()))], vec![(self.key(), write(&paused))]).await? {
            tracing::warn!(tree = %self.tree.identity().tree, consumer = %self.name, why, "a consumer pauses until an operator says how it goes on");
        }
        Ok(())
    }

    /// Writes keys of the consumer if others still have these values. Answers whether they had.
    pub(super) async fn write_if(
        &self,
        seen: Vec<(Bytes, Option<Bytes>)>,
        values: Vec<(Bytes, Bytes)>,
    ) -> Result<bool, Error> {
        let mutations: Vec<Mutation> =
            values.into_iter().map(|(key, value)| Mutation::set(key, value)).collect();
        self.tree.check_mutations(&mutations)?;
        let (write, _) = unless_changed(seen, mutations);
        match self.tree.0.writer.append_if(&write).await {
            Ok(_) => Ok(true),
            Err(error) if error.detail() == Some(ErrorDetail::ConditionFailed) => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// A write that happens if keys still have the values that were seen, and whether they had others.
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
                Err(Error::condition_failed("the consumer has moved on"))
            }
        }),
    };
    (write, has_changed)
}
