//! [`Queue`]: the batches that wait for a cycle, and what callers may know about the cycle in progress.

use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::Instant;

use super::batch::{PartTransaction, ReceivedPart};
use crate::contract::Feature;
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, TreeName};
use crate::tree::{MergeAnswer, Tree};

/// The parts of a request.
pub(super) enum Work {
    Local(Vec<PartTransaction>),
    Received(Vec<ReceivedPart>),
}

impl Work {
    pub(super) fn trees(&self) -> Vec<&Tree> {
        match self {
            Self::Local(parts) => parts.iter().map(|part| &part.tree).collect(),
            Self::Received(parts) => parts.iter().map(|part| &part.tree).collect(),
        }
    }
}

/// What a local batch has done in one tree.
pub(super) struct PartOutcome {
    pub(super) has_records: bool,
    pub(super) answers: Vec<MergeAnswer>,
}

/// The result of a request.
pub(super) enum Outcome {
    /// The parts are durable and visible. Received parts have no HLC and no outcomes.
    Done(Hlc, Vec<PartOutcome>),
    Failed(Error),
    /// The batch must be submitted again once this tree has the feature.
    NeedsFeature(Tree, Feature),
    /// The batch must be submitted again once the clock has room.
    NoClock(Error),
}

/// Work with the caller who waits for it.
pub(super) struct Request {
    pub(super) work: Work,
    pub(super) reply: oneshot::Sender<(Work, Outcome)>,
    /// The request's share of the memory for waiting batches.
    pub(super) _room: OwnedSemaphorePermit,
}

impl Request {
    pub(super) fn answer(self, outcome: Outcome) {
        let _cancelled = self.reply.send((self.work, outcome));
    }
}

/// The cycle in progress.
pub(super) struct CycleState {
    pub(super) began: Instant,
    pub(super) trees: Vec<TreeName>,
    /// The failure that keeps it from ending.
    pub(super) failure: Option<Error>,
}

/// The state that the coordinator's task shares with its callers.
#[derive(Default)]
pub(super) struct Queue {
    pub(super) waiting: Vec<Request>,
    /// Stays set if a cycle is interrupted, because its intents are still needed.
    pub(super) cycle: Option<CycleState>,
    /// When the current pause began.
    pub(super) paused: Option<Instant>,
    pub(super) is_stopped: bool,
}

/// How long a cycle may wait for its storage.
#[derive(Clone, Copy)]
pub(super) struct CycleDeadline {
    pub(super) deadline: Duration,
    /// The error message for a cycle that takes longer, or `None` while it only waits for its turn at a slow store.
    pub(super) cause: Option<&'static str>,
}

impl Queue {
    /// Returns for how long and why batches have been unable to proceed.
    pub(super) fn stuck(
        &self,
        CycleDeadline { deadline, cause }: CycleDeadline,
    ) -> Option<(Duration, Error)> {
        let Some(cycle) = &self.cycle else {
            let age = self.paused.filter(|_| !self.waiting.is_empty())?.elapsed();
            let message = "a backup or the deletion of a tree is waiting for the disk or the metadata store";
            return (age >= deadline).then(|| (age, Error::new(ErrorKind::Unavailable, message)));
        };
        let age = cycle.began.elapsed();
        let hangs =
            || cause.filter(|_| age >= deadline).map(|cause| Error::new(ErrorKind::Unavailable, cause));
        Some((age, cycle.failure.clone().or_else(hangs)?))
    }

    /// Returns the error for new requests, if they are not accepted.
    pub(super) fn refusal(&self, deadline: CycleDeadline) -> Option<Error> {
        if self.is_stopped {
            return Some(Error::shutting_down());
        }
        self.stuck(deadline).map(|(_, cause)| blocked_by(cause))
    }

    /// Fails all waiting requests.
    pub(super) fn fail(&mut self, error: &Error) {
        self.waiting.drain(..).for_each(|request| request.answer(Outcome::Failed(error.clone())));
    }
}

/// Returns the error for a write that is rejected because a cycle is stuck.
pub(super) fn blocked_by(cause: Error) -> Error {
    let message = "the write did not happen, because an earlier batch across trees cannot be completed yet";
    Error::new(ErrorKind::Unavailable, message).with_source(cause)
}

/// Returns the error for a batch whose cycle is stuck or was interrupted.
pub(super) fn in_doubt(cause: Error) -> Error {
    let message = "the batch may still happen, in all its trees or in none; read one of its keys to check once writes \
                   resume";
    Error::outcome_unknown(message).with_source(cause)
}
