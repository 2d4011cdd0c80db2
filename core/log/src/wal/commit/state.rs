//! [`WriterState`], the state of a writer under one lock. It decides the committer's next step.

use std::sync::Arc;

use tokio::time::Instant;

use super::closing::Closure;
use super::committer_slot::CommitterSlot;
use super::failure::{FailureCause, FailureStreak, LogFailure, Repair};
use super::flight::{Flights, Landed, OldestGroup};
use super::group_commit::BRIEF;
use super::pending::Pending;
use super::queue::Queue;
use super::round::Round;
use super::ticket::Unanswered;
use super::writer::{WriterShared, WriterStart};
use crate::causal::VersionVector;
use crate::error::{Error, ErrorKind, StorageError, StorageErrorKind};
use crate::id::{GroupSequence, Hlc, Lsn, Offset, OriginTag, PartitionId};
use crate::limits::{Limits, MAX_GROUP_FRAMES};
use crate::record::{Group, RecordView};
use crate::wal::provider::completion::Completion;

/// Bytes in flight, beyond one group, as a multiple of those that may be pending.
const FLIGHT_BYTES: u64 = 4;

/// Bytes of a group whose writing, or applying, takes so long that a second thread is worth waking for it.
const LONG: usize = 256 * 1024;

/// The next step of a committer.
pub(super) enum Step {
    Append(Arc<Group>, Completion),
    /// Appends while another committer applies the previous group.
    AppendBeside(Arc<Group>, Completion),
    /// Decides a round of conditional writes.
    Decide(Round),
    Reconcile(Completion),
    Apply(Landed),
    Repaired(Repair, Result<(), StorageError>),
    Rest,
}

pub(super) struct WriterState {
    pub(super) next_lsn: Lsn,
    pub(super) next_sequence: GroupSequence,
    pub(super) offsets: Vec<Offset>,
    /// The writes of other origins that a local write may have seen: raised just before they are applied.
    pub(super) observed: VersionVector,
    pub(super) pending: Pending,
    pub(super) queue: Queue,
    /// Whether a round is being decided. No write gets a position meanwhile.
    pub(super) in_round: bool,
    /// The HLCs of that round are above this one.
    pub(super) round_floor: Hlc,
    /// Whether the offsets were raised during that round. Its HLCs may then be too low for them.
    pub(super) round_is_stale: bool,
    /// Whether the first queued write did not fit in the pending group. No other write gets a position before it.
    pub(super) is_held: bool,
    pub(super) closure: Closure,
    pub(super) flights: Flights,
    pub(super) repair: Option<Repair>,
    pub(super) failure: Option<LogFailure>,
    /// The failures since the last durable group.
    pub(super) streak: Option<FailureStreak>,
    /// The error for all later writes. No repair clears it.
    pub(super) halted: Option<Error>,
    pub(super) attempts: u64,
    /// How often writes have failed.
    pub(super) failures: u64,
    pub(super) slot: CommitterSlot,
    /// An estimate of the number of concurrent writers: those in the group that was answered last, and those that
    /// waited then.
    pub(super) company: usize,
    /// The last group was made durable and applied within [`BRIEF`].
    pub(super) is_brief: bool,
    /// Whether a caller is about to give the pending group to its event loop.
    pub(super) has_leader: bool,
    /// Commits in a row that were led without giving way.
    pub(super) hasty: u8,
    pub(super) stopping: bool,
    /// The watch ticks.
    pub(super) watched: bool,
    /// Appends and repairs when the watch ticked last.
    seen_attempts: u64,
}

impl WriterState {
    pub(super) fn new(origin: OriginTag, partitions: u16, start: WriterStart) -> Self {
        let mut offsets = start.offsets;
        offsets.resize(usize::from(partitions), Offset::ZERO);
        Self {
            next_lsn: start.lsn,
            next_sequence: start.sequence,
            offsets,
            observed: start.observed,
            pending: Pending::new(origin, partitions, 0),
            queue: Queue::default(),
            in_round: false,
            round_floor: Hlc::ZERO,
            round_is_stale: false,
            is_held: false,
            closure: Closure::default(),
            flights: Flights::default(),
            repair: None,
            failure: None,
            streak: None,
            halted: None,
            attempts: 0,
            failures: 0,
            slot: CommitterSlot::default(),
            company: 0,
            is_brief: false,
            has_leader: false,
            hasty: 0,
            stopping: false,
            watched: false,
            seen_attempts: 0,
        }
    }

    /// Makes later local records start a new block, use at least these offsets, and depend on `observed`.
    pub(super) fn step_above(&mut self, offsets: &[(PartitionId, Offset)], observed: &VersionVector) {
        for (partition, offset) in offsets {
            if let Some(next) = self.offsets.get_mut(partition.index()) {
                self.round_is_stale |= *offset > *next;
                *next = (*next).max(*offset);
            }
        }
        self.pending.close_block();
        self.observed.join(observed);
    }

    /// Gives a record its offset and its place in the pending group.
    pub(super) fn push(&mut self, record: &RecordView<'_>, hlc: Hlc, in_batch: bool) {
        let partitions = u16::try_from(self.offsets.len()).expect("partitions are counted in 16 bits");
        let partition = PartitionId::of(record.key, partitions);
        let offset = self.offsets[partition.index()];
        self.offsets[partition.index()] = offset.next();
        self.pending.push(&RecordView { partition, hlc, in_batch, ..*record }, offset, self.observed.len());
    }

    pub(super) fn has_room(&mut self, bytes: usize, frames: usize, limits: &Limits) -> bool {
        let is_open =
            self.closure.admits_write() && !self.in_round && (!self.is_held || self.queue.is_empty());
        let fits =
            self.pending.is_empty() || self.fits(bytes, frames, limits.pending_records.max(frames), limits);
        self.pending.has_overflowed |= !fits;
        is_open && fits
    }

    /// Returns `true` if the data fits in the pending group, given a limit of `records` local records.
    pub(super) fn fits(&self, bytes: usize, frames: usize, records: usize, limits: &Limits) -> bool {
        self.pending.bytes() + bytes <= limits.pending_bytes
            && self.pending.local_records() + frames <= records
            && self.pending.frames() + frames <= MAX_GROUP_FRAMES
    }

    /// Since when something waits to be written.
    pub(super) fn opened(&self) -> Instant {
        let opened = self.pending.opened();
        self.queue.since().map_or(opened, |since| since.min(opened))
    }

    /// Returns `true` if the pending group can be sealed and written, together with the waiting round. A round starts
    /// only when no group is in flight.
    pub(super) fn can_seal(&self, shared: &WriterShared) -> bool {
        let bytes = self.flights.bytes() + self.pending.bytes() as u64;
        let follows = self.queue.is_empty()
            && self.flights.len() < shared.in_flight
            && bytes <= FLIGHT_BYTES * shared.limits.pending_bytes as u64
            && !self.flights.has_failed();
        let waits = !self.pending.is_empty() || self.awaits_round();
        waits && !self.in_round && self.failure.is_none() && (self.flights.is_empty() || follows)
    }

    /// Whether a committer would find something to do.
    pub(super) fn has_work(&self, shared: &WriterShared) -> bool {
        let repair = self.repair.as_ref().filter(|_| self.flights.is_empty());
        (self.flights.head_is_answered() && !self.is_resting())
            || repair.is_some_and(|repair| repair.asked.is_none() || repair.answer.is_some())
            || self.can_seal(shared)
    }

    /// Whether no group is in flight and no writer waits for an answer.
    pub(super) fn is_settled(&self) -> bool {
        let is_durable = self.flights.is_empty() || self.is_resting();
        let is_written = is_durable && self.pending.is_empty() && self.queue.is_empty();
        is_written && self.repair.is_none() && !self.slot.is_on()
    }

    /// The next step of the active committer: the oldest group first, then a repair, then the pending group. One that
    /// is on the thread of an event loop takes no second group.
    pub(super) fn next_step(&mut self, shared: &Arc<WriterShared>, is_on_loop: bool) -> Step {
        if self.is_resting() {
            return Step::Rest;
        }
        if !is_on_loop && self.goes_beside(shared) {
            let (group, done) = self.send_off(shared, true);
            return Step::AppendBeside(group, done);
        }
        match self.flights.head() {
            OldestGroup::Landed(landed) => {
                self.observe(&landed.group, shared.origin);
                return Step::Apply(landed);
            }
            OldestGroup::Failed(error) => self.fail_from(0, shared, &error),
            OldestGroup::Open => {}
        }
        if self.flights.is_empty()
            && let Some(mut repair) = self.repair.take()
        {
            if let Some(answer) = repair.answer.take() {
                return Step::Repaired(repair, answer);
            }
            if repair.asked.is_some() {
                self.repair = Some(repair);
                return Step::Rest;
            }
            self.attempts += 1;
            let done = shared.reconciled(self.attempts);
            (repair.attempt, repair.asked) = (self.attempts, Some((Instant::now(), done.fate().clone())));
            self.repair = Some(repair);
            return Step::Reconcile(done);
        }
        if !self.can_seal(shared) {
            return Step::Rest;
        }
        if self.awaits_round() {
            return Step::Decide(self.begin_round(shared));
        }
        let (group, done) = self.send_off(shared, false);
        Step::Append(group, done)
    }

    /// Whether the pending group is written while the one before it, which is durable, is applied. Only for groups of
    /// other origins: local writers need the second core themselves.
    fn goes_beside(&self, shared: &WriterShared) -> bool {
        let long = |landed: &Group| landed.stored_bytes() >= LONG as u64 && self.pending.bytes() >= LONG;
        shared.runner.has_threads()
            && shared.in_flight == 1
            && self.pending.has_foreign()
            && self.flights.only_landed().is_some_and(long)
            && self.failure.is_none()
            && self.queue.is_empty()
            && !self.in_round
            && !self.slot.is_aside()
    }

    /// Whether the pending group is worth waiting with: others write as well, and have not come yet.
    pub(super) fn expects_more(&self) -> bool {
        self.company > 1
            && self.pending.writers() + self.queue.len() < self.company
            && !(self.pending.is_empty() && self.queue.is_empty())
            && self.flights.is_empty()
            && self.repair.is_none()
            && !self.stopping
            && self.closure.is_open()
    }

    /// From here on local writes may have seen the group's records of other origins.
    pub(super) fn observe(&mut self, group: &Group, own: OriginTag) {
        let foreign = group.blocks().iter().filter(|framed| framed.block.origin() != own);
        for framed in foreign {
            self.observed.raise(framed.block.origin(), framed.block.last_hlc());
        }
    }

    /// The oldest group was applied. Returns how many writers wait for it.
    pub(super) fn applied(&mut self, landed: &Landed) -> usize {
        self.is_brief = landed.since.elapsed() < BRIEF;
        self.streak = None;
        self.closure.end_turn();
        let writers = self.flights.applied();
        self.company = writers + self.pending.writers() + self.queue.len();
        writers
    }

    /// Marks the log as failed. The group at a place, those in flight behind it, and the pending one fail with one
    /// cause, once the tail is repaired. Their positions are never given out again.
    pub(super) fn fail_from(&mut self, at: usize, shared: &WriterShared, error: &StorageError) {
        let (failed, mut waiting) = self.flights.fail_from(at);
        let Some(first) = failed.first() else { return };
        let pending = self.take_pending();
        let in_groups: u64 = failed.iter().map(|group| group.records()).sum();
        let records = in_groups + pending.records() as u64;
        shared.metrics.failed.inc_by(failed.len() as u64 + u64::from(!pending.is_empty()));
        shared.metrics.failed_records.inc_by(records);
        shared.metrics.latched.set(1);
        tracing::error!(
            tree = %shared.tree,
            first = %first.first_lsn(),
            next = %self.next_lsn,
            groups = failed.len(),
            records,
            %error,
            "cannot make a group durable; its writes and all later pending writes fail"
        );
        if error.kind() == StorageErrorKind::Full {
            shared.limits.disk.note_refusal();
        }
        let cause = FailureCause::storage(error);
        self.streak = Some(FailureStreak::extend(self.streak.take(), cause.undone.clone()));
        self.failure = Some(LogFailure::new(cause));
        self.failures += 1;
        self.company = 0;
        waiting.add_undone(pending.ticket);
        self.repair = Some(Repair::after(waiting, first.sequence()));
    }

    /// The error for groups that were to follow others which have failed.
    pub(super) fn broken_chain() -> Error {
        Error::new(ErrorKind::Unavailable, "an earlier write that this one depends on has failed")
    }

    /// A repair was answered: the log takes writes again or stays failed. Returns the writers that wait, and the error
    /// for them.
    pub(super) fn repaired(
        &mut self,
        mut repair: Repair,
        answer: &Result<(), StorageError>,
    ) -> (Unanswered, FailureCause) {
        if let Some(sequence) = repair.restart {
            self.next_sequence = sequence;
        }
        if answer.is_ok() {
            repair.waiting.settle();
        }
        let cause =
            self.failure.as_ref().map_or_else(FailureCause::shutting_down, |failure| failure.cause.clone());
        if answer.is_err() {
            self.queue.fail(&cause.undone);
        }
        match (answer, &mut self.failure) {
            (Err(_), Some(failure)) => failure.repair_failed(),
            // A committer broke down meanwhile.
            (Ok(()), Some(failure)) if !failure.is_repairable() => {}
            _ => self.failure = None,
        }
        (repair.waiting, cause)
    }

    /// Why writes fail, if another repair may help and can be begun.
    pub(super) fn repairable(&self) -> Option<&LogFailure> {
        let free = self.repair.is_none() && !self.stopping && !self.slot.is_exhausted();
        self.failure.as_ref().filter(|failure| free && failure.is_repairable())
    }

    /// Has the repair tried again, if that may help.
    pub(super) fn try_again(&mut self) {
        if self.repairable().is_some() {
            self.repair = Some(Repair::default());
        }
    }

    /// A committer panicked: only a restart helps. Returns the writers to fail.
    pub(super) fn break_down(&mut self, cause: &FailureCause) -> Unanswered {
        let (_, mut waiting) = self.flights.fail_from(0);
        waiting.add_undone(self.take_pending().ticket);
        self.queue.fail(&cause.undone);
        if let Some(repair) = self.repair.take() {
            waiting.join(repair.waiting);
        }
        self.failure = Some(LogFailure::for_good(cause.clone()));
        self.in_round = false;
        self.failures += 1;
        self.slot.dismiss();
        waiting
    }

    /// Gives up on all groups that are not durable, and returns their writers. Groups in flight may still become
    /// durable.
    pub(super) fn abandon(&mut self) -> Unanswered {
        self.stopping = true;
        let mut waiting = self.flights.waiting();
        waiting.add_undone(self.take_pending().ticket);
        self.queue.fail(&Error::shutting_down());
        if let Some(repair) = &self.repair {
            waiting.join(repair.waiting.clone());
        }
        waiting
    }

    /// Whether anything happened since the last call, or may still happen.
    pub(super) fn stirs(&mut self) -> bool {
        let before = std::mem::replace(&mut self.seen_attempts, self.attempts);
        before != self.attempts || self.failure.is_some() || !self.is_settled() || !self.closure.is_open()
    }
}
