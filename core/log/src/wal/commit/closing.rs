//! [`ClosedLog`]: a log that takes no writes while a batch across trees is decided, written and applied.
//!
//! Closing waits until every accepted write is applied. The owner then appends at most one group, whose records already
//! have their HLCs. That group *rests* once it is durable: no committer applies it, so that the owner can apply it
//! together with the groups of other logs. Nothing is ever behind it, so after a failure it can simply be appended again.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::flight::{Landed, OldestGroup};
use super::foreign::Chain;
use super::pending::Foreign;
use super::state::WriterState;
use super::writer::{Writer, WriterShared};
use crate::causal::VersionVector;
use crate::clock::HybridClock;
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, Offset, PartitionId};
use crate::record::{Group, ReadyGroup, RecordBuffer};

/// The longest time that a log stays open for writers who had to wait. It elapses only if they write nothing.
const TURN: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Open,
    /// Writes that have a position are being finished, and no other write gets one.
    Closing,
    /// Closed since this time.
    Closed(Instant),
}

/// Whether a log is closed, and what it owes to other writers.
#[derive(Debug, Default)]
pub(super) struct Closure {
    phase: Phase,
    /// Set while the owner may append local records. Their HLCs are above this one.
    floor: Option<Hlc>,
    /// The error for other writers, once the log has been closed for too long.
    pub(super) refusal: Option<Error>,
    /// Whether a writer has had to wait since the log began to close. It gets its turn before the log closes again.
    pub(super) owes_turn: bool,
}

impl Closure {
    pub(super) fn is_open(&self) -> bool {
        self.phase == Phase::Open
    }

    /// Returns whether a write may get a position, and remembers a writer who may not.
    pub(super) fn admits_write(&mut self) -> bool {
        self.owes_turn |= !self.is_open();
        self.is_open()
    }

    /// Notes that other writers have had their turn.
    pub(super) fn end_turn(&mut self) {
        self.owes_turn &= !self.is_open();
    }

    /// Returns whether the owner may still append a local record with an HLC up to `hlc`.
    pub(super) fn may_write_up_to(&self, hlc: Hlc) -> bool {
        self.floor.is_some_and(|floor| hlc > floor)
    }

    pub(super) fn withholds_promises(&self) -> bool {
        self.floor.is_some()
    }
}

impl WriterState {
    /// Whether the group of a closed log is durable and waits for its owner.
    pub(super) fn is_resting(&self) -> bool {
        matches!(self.closure.phase, Phase::Closed(_)) && self.flights.head_is_durable()
    }

    /// Whether writes wait for a round that may begin.
    pub(super) fn awaits_round(&self) -> bool {
        !self.queue.is_empty() && self.closure.is_open()
    }

    /// Fails the writers of a log that has been closed for `deadline`, so that they do not hang with its owner.
    pub(super) fn expire_closure(&mut self, deadline: Duration) {
        let is_late = matches!(self.closure.phase, Phase::Closed(since) if since.elapsed() >= deadline);
        if is_late && self.closure.refusal.is_none() {
            let message = "a batch across trees is waiting for the disk: the write did not happen; writes resume \
                           when the disk responds";
            self.refuse_writers(Error::new(ErrorKind::Unavailable, message));
        }
    }

    fn refuse_writers(&mut self, error: Error) {
        self.queue.fail(&error);
        self.closure.refusal = Some(error);
    }

    /// Adds a part to the pending group.
    pub(super) fn push_part(&mut self, part: &LogPart, clock: &HybridClock) {
        for record in part.local.iter() {
            self.push(&record, record.hlc, record.in_batch);
        }
        for group in &part.foreign {
            for (block, skip) in &group.blocks {
                clock.observe(block.last_hlc());
                self.pending.push_foreign(Foreign {
                    block: block.clone(),
                    closed: group.closed,
                    skip: *skip,
                });
            }
        }
    }

    /// Returns the reason why no group can be appended at the moment.
    pub(super) fn obstacle(&self) -> Option<Error> {
        let failure = || self.failure.as_ref().map(|failure| failure.cause.undone.clone());
        self.stopping.then(Error::shutting_down).or_else(|| self.halted.clone()).or_else(failure)
    }
}

impl WriterShared {
    /// Waits until `check` returns a value.
    async fn wait_until<T>(&self, mut check: impl FnMut(&mut WriterState) -> Option<T>) -> T {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            let found = check(&mut self.state.lock());
            match found {
                Some(found) => return found,
                None => changed.await,
            }
        }
    }
}

/// The contents of the group that is appended to a closed log.
#[derive(Debug, Default)]
pub struct LogPart {
    /// Records of this site, with ascending HLCs that were issued after the log had closed.
    pub local: RecordBuffer,
    /// Groups of other origins.
    pub foreign: Vec<ReadyGroup>,
}

impl LogPart {
    /// Returns whether there is nothing to append.
    pub fn is_empty(&self) -> bool {
        self.local.as_bytes().is_empty() && self.foreign.iter().all(|group| group.blocks.is_empty())
    }
}

/// A closed log. Dropping it opens the log, unless it is [bound](Self::bind) to a part.
pub struct ClosedLog {
    pub(super) shared: Arc<WriterShared>,
    is_bound: bool,
}

/// The durable group of a closed log, which its owner has to apply.
pub struct RestingGroup(Landed);

impl RestingGroup {
    /// Returns the group.
    pub fn group(&self) -> &Arc<Group> {
        &self.0.group
    }
}

impl Writer {
    /// Closes the log once every accepted write is applied. Other writers wait until it opens again. A log has one
    /// owner, whose calls must not overlap.
    ///
    /// # Errors
    /// Fails like [`append`](Self::append) if the log does not accept writes.
    pub async fn close(&self) -> Result<ClosedLog, Error> {
        let shared = self.shared();
        let owes_turn = shared.state.lock().closure.owes_turn;
        if owes_turn {
            let _unused =
                timeout(TURN, shared.wait_until(|state| (!state.closure.owes_turn).then_some(()))).await;
        }
        let log = shared.begin_closing()?;
        let closed = shared.wait_until(|state| {
            if let Some(error) = state.obstacle() {
                return Some(Err(error));
            }
            let is_applied = state.flights.is_empty() && state.pending.is_empty() && !state.in_round;
            is_applied.then(|| {
                state.closure.phase = Phase::Closed(Instant::now());
                state.closure.floor = Some(shared.clock.last());
                Ok(())
            })
        });
        closed.await.map(|()| log)
    }

    /// Returns the error that writers get because the owner of the closed log is stuck.
    pub fn closure_refusal(&self) -> Option<Error> {
        self.shared().state.lock().closure.refusal.clone()
    }

    /// Waits until the log is open or stopping.
    pub async fn opened(&self) {
        self.shared()
            .wait_until(|state| (state.stopping || state.closure.admits_write()).then_some(()))
            .await;
    }

    /// Like [`step_above`](Self::step_above), but waits while the log is closed. The records of its owner may have HLCs
    /// that are too low for the new offsets.
    pub async fn step_above_when_open(&self, offsets: &[(PartitionId, Offset)], observed: &VersionVector) {
        let step = |state: &mut WriterState| {
            state.closure.admits_write().then(|| state.step_above(offsets, observed))
        };
        self.shared().wait_until(step).await;
    }
}

impl WriterShared {
    fn begin_closing(self: &Arc<Self>) -> Result<ClosedLog, Error> {
        let mut state = self.admit()?;
        state.closure = Closure { phase: Phase::Closing, ..Closure::default() };
        state.queue.gathering.stop_waiting();
        if !std::mem::replace(&mut state.watched, true) {
            self.stirred.notify_one();
        }
        Ok(ClosedLog { shared: self.clone(), is_bound: false })
    }
}

impl ClosedLog {
    /// Checks that the groups that `behind` refers to have not failed.
    ///
    /// # Errors
    /// Returns `Unavailable` if they have.
    pub fn check_chain(&self, behind: Option<Chain>) -> Result<(), Error> {
        let chain = Chain(self.shared.state.lock().failures);
        if behind.is_some_and(|behind| behind != chain) { Err(WriterState::broken_chain()) } else { Ok(()) }
    }

    /// Declares that `part` is all that will be appended, and that no other write may precede it. Unless the part is
    /// empty, the log now opens only through [`release`](Self::release).
    pub fn bind(&mut self, part: &LogPart) {
        self.is_bound = !part.is_empty();
        if part.local.as_bytes().is_empty() {
            self.shared.state.lock().closure.floor = None;
        }
    }

    /// Opens the log, because its part is applied or will never be appended.
    pub fn release(mut self) {
        self.is_bound = false;
    }

    /// Makes other writers fail with `error` instead of waiting, until the log opens.
    pub fn refuse_writers(&self, error: Error) {
        self.shared.state.lock().refuse_writers(error);
        self.shared.changed.notify_waiters();
    }

    /// Starts to append `part` as one group.
    ///
    /// # Errors
    /// Fails if the log has failed, is halted or is stopping.
    pub fn start_append(&self, part: &LogPart) -> Result<(), Error> {
        let shared = &self.shared;
        let mut state = shared.state.lock();
        if let Some(error) = state.obstacle() {
            return Err(error);
        }
        state.push_part(part, &shared.clock);
        shared.send_for_work(state);
        Ok(())
    }

    /// Waits until the group that was started is durable.
    ///
    /// # Errors
    /// Fails if the group has failed, in which case it may be started again, or if the log is stopping.
    pub async fn durable(&self) -> Result<(), Error> {
        let outcome = self.shared.wait_until(|state| {
            if state.is_resting() {
                return Some(Ok(()));
            }
            let has_failed = state.flights.is_empty() && state.pending.is_empty();
            // The repair may be over already.
            let cause =
                || state.obstacle().or_else(|| state.streak.as_ref().map(|streak| streak.cause.clone()));
            (has_failed || state.stopping).then(|| Err(cause().unwrap_or_else(WriterState::broken_chain)))
        });
        outcome.await
    }

    /// Takes the durable group in order to apply it. Returns `None` if there is none.
    pub fn take_resting(&self) -> Option<RestingGroup> {
        let mut state = self.shared.state.lock();
        let OldestGroup::Landed(landed) = state.is_resting().then(|| state.flights.head())? else {
            return None;
        };
        state.observe(&landed.group, self.shared.origin);
        Some(RestingGroup(landed))
    }

    /// Notes that the group is applied.
    pub fn applied(&self, group: &RestingGroup) {
        self.shared.count_commit(&group.0);
        let mut state = self.shared.state.lock();
        state.streak = None;
        state.flights.applied();
    }
}

impl Drop for ClosedLog {
    fn drop(&mut self) {
        if self.is_bound {
            let message = "a batch across trees was interrupted: the write did not happen; restart the node, which \
                           completes the batch";
            self.refuse_writers(Error::new(ErrorKind::Unavailable, message).needing_operator());
            return;
        }
        let mut state = self.shared.state.lock();
        let owes_turn = state.closure.owes_turn || !state.queue.is_empty();
        state.closure = Closure { owes_turn, ..Closure::default() };
        self.shared.send_for_work(state);
        self.shared.changed.notify_waiters();
    }
}
