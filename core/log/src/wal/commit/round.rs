//! Rounds, in which conditional writes are decided together at the end of the log.
//!
//! A conditional write waits until every earlier group is applied. Other writes are then held back briefly while it is
//! decided, based on the applied keys and on the records that already have positions. Its own records follow
//! immediately in the same group, so no write can come between a decision and its records. Unapplied values are not
//! retained, so a failure leaves nothing to undo.

use std::cell::Cell;
use std::collections::{HashSet, VecDeque};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use foldhash::fast::RandomState;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::failure::FailureCause;
use super::state::WriterState;
use super::ticket::Ticket;
use super::unapplied::Unapplied;
use super::writer::{DurableGroups, WriterShared};
use crate::error::Error;
use crate::id::{Hlc, Version};
use crate::record::{Group, Mutation};
use crate::wal::provider::completion::Completion;

/// The state of a key as the next write sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The value of the key.
    pub value: Bytes,
    /// The version of the write that set the value, or `None` if that write has not been acknowledged yet.
    pub version: Option<Version>,
}

/// A function that returns the state of a key, or `None` if the key does not exist.
pub type Lookup<'a> = &'a dyn Fn(&[u8]) -> Option<Found>;

/// A function that looks up keys and returns at least one mutation, or an error that rejects the write. It may be
/// called several times, and must have no side effects.
pub type Decide = dyn Fn(Lookup<'_>) -> Result<Vec<Mutation>, Error> + Send + Sync;

/// A write whose mutations depend on the stored data.
#[derive(Clone)]
pub struct Conditional {
    /// The keys that the decision reads.
    pub keys: Arc<[Bytes]>,
    /// The maximum total size of the resulting records in bytes.
    pub bytes: usize,
    /// The memory in bytes that the write occupies while it waits.
    pub held: usize,
    /// The maximum number of resulting records.
    pub records: usize,
    /// The function that decides the mutations.
    pub decide: Arc<Decide>,
}

impl Conditional {
    /// Combines several writes into one atomic write. They must write distinct keys.
    #[doc(hidden)]
    pub fn all(parts: Vec<Self>) -> Self {
        let sum = |of: fn(&Self) -> usize| parts.iter().map(of).sum();
        Self {
            keys: parts.iter().flat_map(|part| part.keys.iter().cloned()).collect(),
            bytes: sum(|part| part.bytes),
            held: sum(|part| part.held),
            records: sum(|part| part.records),
            decide: Arc::new(move |look| {
                let mut mutations = Vec::new();
                for part in &parts {
                    mutations.extend((part.decide)(look)?);
                }
                Ok(mutations)
            }),
        }
    }
}

/// The outcome of a conditional write.
#[derive(Clone, Debug)]
pub(super) enum Outcome {
    /// The records are in a group. The flag is set if other writes of the round were rejected.
    Placed(Hlc, Arc<Ticket>, bool),
    /// The write was rejected. If the decision depends on a group's records, it holds only once that group is durable.
    Refused(Error, Option<Arc<Ticket>>),
    /// The clock has reached its ceiling, so the write must be retried.
    NoClock(Error),
    /// The log failed, or is stopping.
    Failed(Error),
}

/// Waits for the outcome.
#[derive(Debug, Default)]
pub(super) struct Waiter {
    outcome: OnceLock<Outcome>,
    done: Notify,
}

impl Waiter {
    /// Wakes the writer: now, or when the group is answered that its outcome depends on.
    pub(super) fn wake(&self) {
        self.done.notify_one();
    }

    /// Whether its records are in a group.
    pub(super) fn is_placed(&self) -> bool {
        matches!(self.outcome.get(), Some(Outcome::Placed(..)))
    }

    async fn outcome(&self) -> Outcome {
        loop {
            self.done.notified().await;
            if let Some(outcome) = self.outcome.get() {
                return outcome.clone();
            }
        }
    }

    /// Waits for the HLC or an error. An inner error means that the write must be retried.
    pub(super) async fn answer(&self) -> Result<Result<Hlc, Error>, Error> {
        match self.outcome().await {
            Outcome::Placed(hlc, ticket, refuses_others) => {
                ticket.wait().await?;
                if refuses_others {
                    // This write may have caused the rejections, so let the rejected writers retry first.
                    tokio::task::yield_now().await;
                }
                Ok(Ok(hlc))
            }
            Outcome::Refused(error, ticket) => {
                if let Some(ticket) = ticket {
                    ticket.wait().await?;
                }
                Err(error)
            }
            Outcome::NoClock(error) => Ok(Err(error)),
            Outcome::Failed(error) => Err(error),
        }
    }
}

/// A write that waits for its round.
pub(super) struct Queued {
    write: Conditional,
    waiter: Arc<Waiter>,
    since: Instant,
}

impl Queued {
    pub(super) fn new(write: Conditional) -> (Self, Arc<Waiter>) {
        let waiter = Arc::<Waiter>::default();
        (Self { write, waiter: waiter.clone(), since: Instant::now() }, waiter)
    }

    /// It will not be decided.
    fn fail(self, error: &Error) {
        self.settle(Outcome::Failed(error.clone()));
    }

    /// Notes the outcome, and wakes the writer unless a group has to be answered first.
    fn settle(self, outcome: Outcome) -> Option<Arc<Waiter>> {
        let waits = matches!(outcome, Outcome::Placed(..) | Outcome::Refused(_, Some(_)));
        // It is decided once.
        let _first = self.waiter.outcome.set(outcome);
        waits.then(|| self.waiter.clone())
    }
}

impl Drop for Queued {
    /// Wakes the writer even if a committer panics, so that it never waits forever.
    fn drop(&mut self) {
        let outcome = self.waiter.outcome.get_or_init(|| Outcome::Failed(FailureCause::panicked().undone));
        if !matches!(outcome, Outcome::Placed(..) | Outcome::Refused(_, Some(_))) {
            self.waiter.wake();
        }
    }
}

/// The writes that wait for a round, in the order in which they came.
#[derive(Default)]
pub(super) struct Queue {
    writes: VecDeque<Queued>,
    bytes: usize,
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.writes.len()
    }

    /// When the first of them came.
    pub(super) fn since(&self) -> Option<Instant> {
        self.writes.front().map(|first| first.since)
    }

    /// Bytes that they take.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn push(&mut self, queued: Queued) {
        self.bytes += queued.write.held;
        self.writes.push_back(queued);
    }

    fn take(&mut self, count: usize) -> Vec<Queued> {
        let taken: Vec<Queued> = self.writes.drain(..count).collect();
        self.bytes -= taken.iter().map(|queued| queued.write.held).sum::<usize>();
        taken
    }

    /// None of them is decided any more.
    pub(super) fn fail(&mut self, error: &Error) {
        self.take(self.len()).into_iter().for_each(|queued| queued.fail(error));
    }
}

/// Writes that are being decided, and the records before them that are not applied.
pub(super) struct Round {
    writes: Vec<Queued>,
    unapplied: Unapplied,
}

/// A write with its decision, and whether that rests on records that are not applied.
struct Decided {
    write: Queued,
    said: Result<Vec<Mutation>, Error>,
    rests: bool,
}

/// A round whose writes are decided.
pub(super) struct DecidedRound(Vec<Decided>);

impl Round {
    /// Decides in the order in which they came; each sees the results of those before it.
    pub(super) fn decide(self, groups: &dyn DurableGroups, now: u64) -> DecidedRound {
        let Self { mut writes, mut unapplied } = self;
        let mut decided = Vec::with_capacity(writes.len());
        groups.show(&mut |applied| {
            for write in writes.drain(..) {
                let rests = Cell::new(false);
                let look = |key: &[u8]| match unapplied.look(key, now) {
                    Some(found) => {
                        rests.set(true);
                        found
                    }
                    None => applied(key),
                };
                let said = (write.write.decide)(&look);
                let rests = rests.get();
                said.iter().flatten().for_each(|mutation| unapplied.add(mutation));
                decided.push(Decided { write, said, rests });
            }
        });
        DecidedRound(decided)
    }
}

impl WriterState {
    /// Starts a round with as many writes as fit in the pending group. No other write gets a position until it ends.
    pub(super) fn begin_round(&mut self, shared: &WriterShared) -> Round {
        let (mut bytes, mut records, mut count) = (0, 0, 0);
        for next in &self.queue.writes {
            (bytes, records) = (bytes + next.write.bytes, records + next.write.records);
            let is_alone = self.pending.is_empty() && count == 0;
            if !is_alone && !self.fits(bytes, records, shared.limits.pending_records, &shared.limits) {
                break;
            }
            count += 1;
        }
        self.is_held = count == 0;
        let writes = self.queue.take(count);
        let keys = writes.iter().flat_map(|queued| queued.write.keys.iter().cloned());
        let unapplied = Unapplied::of(&self.pending, keys.collect());
        self.in_round = true;
        Round { writes, unapplied }
    }

    /// Gives the records of a round their places, and sends the group off before anything else can join it.
    pub(super) fn place_round(
        &mut self,
        shared: &Arc<WriterShared>,
        round: DecidedRound,
    ) -> Option<(Arc<Group>, Completion)> {
        self.in_round = false;
        let (ticket, count) = (self.pending.ticket.clone(), round.0.len());
        let mut refuses = self.stopping.then(Error::shutting_down).map(Outcome::Failed);
        if let Some(failure) = &self.failure {
            refuses = Some(Outcome::Failed(failure.cause.undone.clone()));
        }
        let mut placed = Vec::with_capacity(count);
        let refuses_some = round.0.iter().any(|decided| decided.said.is_err());
        for Decided { write, said, rests } in round.0 {
            let outcome = match (&refuses, said) {
                (Some(refuses), _) => refuses.clone(),
                (None, Err(error)) => Outcome::Refused(error, rests.then(|| ticket.clone())),
                (None, Ok(mutations)) => match shared.clock.tick() {
                    Ok(hlc) => {
                        placed.push((hlc, mutations));
                        Outcome::Placed(hlc, ticket.clone(), refuses_some)
                    }
                    // Later writes of the round may depend on this one, so they are retried too.
                    Err(error) => refuses.insert(Outcome::NoClock(error)).clone(),
                },
            };
            if let Some(waiter) = write.settle(outcome) {
                ticket.wake_also(waiter);
            }
        }
        leave_out_passing(&mut placed, &*shared.groups);
        for (hlc, mutations) in &placed {
            for mutation in mutations {
                self.push(mutation, *hlc, mutations.len() > 1);
            }
            self.pending.add_writer();
        }
        // The next round waits already, but this one may have nothing to write.
        if self.pending.is_empty() || !self.can_seal(shared) {
            self.company = count + self.queue.len();
            return None;
        }
        Some(self.send_off(shared, false))
    }
}

/// Omits the records of summary keys that a later write of the round overwrites, because no reader would see them.
fn leave_out_passing(placed: &mut [(Hlc, Vec<Mutation>)], groups: &dyn DurableGroups) {
    if placed.len() < 2 {
        return;
    }
    let mut later = HashSet::with_hasher(RandomState::default());
    for (_, mutations) in placed.iter_mut().rev() {
        mutations.retain(|mutation| !groups.is_summary(&mutation.key) || later.insert(mutation.key.clone()));
    }
}
