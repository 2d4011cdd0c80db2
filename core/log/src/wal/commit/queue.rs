//! [`Queue`]: the writes that wait for a round, and [`Waiter`], through which each gets its outcome.

use std::any::Any;
use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::failure::FailureCause;
use super::gathering::Gathering;
use super::job::Job;
use super::round::Conditional;
use super::ticket::Ticket;
use crate::error::Error;
use crate::id::Hlc;

/// The outcome of a conditional write.
#[derive(Clone, Debug)]
pub(super) enum Outcome {
    /// The records are in a group. The flag is set if other writes of the round were rejected.
    Placed(Hlc, Arc<Ticket>, bool),
    /// The write was rejected. If the decision depends on a group's records, it holds only once that group is durable.
    Refused(Error, Option<Arc<Ticket>>),
    /// A job wrote nothing. If it has read a group's records, its results hold only once that group is durable.
    Answered(Option<Arc<Ticket>>),
    /// The clock has reached its ceiling, so the write must be retried.
    NoClock(Error),
    /// The log failed, or is stopping.
    Failed(Error),
}

impl Outcome {
    fn waits_for_group(&self) -> bool {
        matches!(self, Self::Placed(..) | Self::Refused(_, Some(_)) | Self::Answered(Some(_)))
    }
}

/// Waits for the outcome.
#[derive(Debug, Default)]
pub(super) struct Waiter {
    outcome: OnceLock<Outcome>,
    done: Notify,
    /// The work of a job, once it has left the queue.
    pub(super) returned: Mutex<Option<Box<dyn Any + Send>>>,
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
            Outcome::Answered(ticket) => {
                if let Some(ticket) = ticket {
                    ticket.wait().await?;
                }
                Ok(Ok(Hlc::ZERO))
            }
            Outcome::NoClock(error) => Ok(Err(error)),
            Outcome::Failed(error) => Err(error),
        }
    }
}

/// The two kinds of writes that rounds decide.
pub(super) enum Write {
    Conditional(Conditional),
    Job(Job),
}

impl Write {
    /// Returns the memory that the write occupies while it waits.
    pub(super) fn held(&self) -> usize {
        match self {
            Self::Conditional(write) => write.held,
            Self::Job(job) => job.held,
        }
    }

    /// Returns the bytes and the number of its records. For a job, this is only an estimate.
    pub(super) fn size(&self) -> (usize, usize) {
        match self {
            Self::Conditional(write) => (write.bytes, write.records),
            Self::Job(job) => (job.held, 1),
        }
    }

    fn may_wait(&self) -> bool {
        matches!(self, Self::Job(job) if job.may_wait)
    }

    pub(super) fn keys(&self) -> &[Bytes] {
        match self {
            Self::Conditional(write) => &write.keys,
            Self::Job(job) => &job.keys,
        }
    }
}

/// A write that waits for its round.
pub(super) struct Queued {
    pub(super) write: Write,
    waiter: Arc<Waiter>,
    since: Instant,
}

impl Queued {
    pub(super) fn new(write: Write) -> (Self, Arc<Waiter>) {
        let waiter = Arc::<Waiter>::default();
        (Self { write, waiter: waiter.clone(), since: Instant::now() }, waiter)
    }

    /// It will not be decided.
    pub(super) fn fail(self, error: &Error) {
        self.settle(Outcome::Failed(error.clone()));
    }

    /// Notes the outcome, and wakes the writer unless a group has to be answered first.
    pub(super) fn settle(self, outcome: Outcome) -> Option<Arc<Waiter>> {
        let waits = outcome.waits_for_group();
        // It is decided once.
        let _first = self.waiter.outcome.set(outcome);
        waits.then(|| self.waiter.clone())
    }
}

impl Drop for Queued {
    /// Wakes the writer even if a committer panics, so that it never waits forever.
    fn drop(&mut self) {
        if let Write::Job(job) = &mut self.write {
            *self.waiter.returned.lock() = Some(std::mem::replace(&mut job.work, Box::new(())));
        }
        let outcome = self.waiter.outcome.get_or_init(|| Outcome::Failed(FailureCause::panicked().undone));
        if !outcome.waits_for_group() {
            self.waiter.wake();
        }
    }
}

/// The writes that wait for a round, in the order in which they came.
#[derive(Default)]
pub(super) struct Queue {
    writes: VecDeque<Queued>,
    bytes: usize,
    /// Whether a write has found no room since the last round.
    pub(super) has_overflowed: bool,
    pub(super) gathering: Gathering,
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
        self.bytes += queued.write.held();
        if !queued.write.may_wait() {
            self.gathering.stop_waiting();
        }
        self.writes.push_back(queued);
        self.gathering.note_length(self.writes.len());
    }

    /// Whether all of them may wait for other writers beyond the linger time.
    pub(super) fn all_may_wait(&self) -> bool {
        self.iter().all(Write::may_wait)
    }

    /// Returns writes that a round had no room for to the front.
    pub(super) fn put_back(&mut self, writes: Vec<Queued>) {
        for queued in writes.into_iter().rev() {
            self.bytes += queued.write.held();
            self.writes.push_front(queued);
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Write> {
        self.writes.iter().map(|queued| &queued.write)
    }

    pub(super) fn take(&mut self, count: usize) -> Vec<Queued> {
        self.has_overflowed = false;
        let taken: Vec<Queued> = self.writes.drain(..count).collect();
        self.bytes -= taken.iter().map(|queued| queued.write.held()).sum::<usize>();
        taken
    }

    /// None of them is decided any more.
    pub(super) fn fail(&mut self, error: &Error) {
        self.take(self.len()).into_iter().for_each(|queued| queued.fail(error));
    }
}
