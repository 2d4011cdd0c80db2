//! [`Committer`], which makes the pending group durable, applies groups in order, and notifies their writers.
//!
//! [`WriterState`] decides the next step, and this file executes it. The provider determines how many groups may be in
//! flight. Groups are applied and acknowledged in sequence order, even if the provider completes them out of order.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::time::Instant;

use super::event_loop::LoopShared;
use super::failure::{FailureCause, Repair};
use super::flight::Landed;
use super::round::Round;
use super::runner::CommitJob;
use super::state::{Step, WriterState};
use super::writer::WriterShared;
use crate::error::StorageError;
use crate::wal::provider::completion::Completion;

/// The number of writers from which a task wakes them while the committer writes the next group. A wake from outside
/// the runtime takes a lock and often a system call. Measured in isolation: 1.07 times the put rate with 256 writers.
const MANY_WRITERS: usize = 16;

/// The committing end of a writer, for one shift.
pub(super) struct Committer {
    shared: Arc<WriterShared>,
    shift: u64,
    /// Whether it runs on the thread of an event loop, which commits only one group.
    is_on_loop: bool,
    /// The event loop that started this shift. Most writers are probably its tasks.
    event_loop: Option<Arc<LoopShared>>,
}

impl CommitJob for Committer {
    fn drive(&self, linger: bool) {
        let watch = PanicWatch(&self.shared);
        loop {
            if linger && !self.shared.gather() {
                self.wait_for_company();
            }
            if !self.step() {
                break;
            }
        }
        drop(watch);
    }
}

impl Committer {
    fn new(shared: &Arc<WriterShared>, shift: u64, is_on_loop: bool) -> Self {
        Self { shared: shared.clone(), shift, is_on_loop, event_loop: shared.runner.event_loop() }
    }

    /// Asks the runner for a committer.
    pub(super) fn submit(shared: &Arc<WriterShared>, shift: u64) {
        shared.runner.submit(Arc::new(Self::new(shared, shift, false)));
    }

    /// Commits one group on the thread of an event loop, and leaves the rest to a committer.
    pub(super) fn drive_once(shared: &Arc<WriterShared>, shift: u64) {
        let watch = PanicWatch(shared);
        let committer = Self::new(shared, shift, true);
        // One step hands the group over, the next takes the answer, which a provider that blocks has given by then.
        if committer.step() && committer.step() {
            committer.hand_over();
        }
        drop(watch);
    }

    fn hand_over(&self) {
        let mut state = self.shared.state.lock();
        if !state.slot.resume(self.shift) {
            return;
        }
        if state.has_work(&self.shared) {
            drop(state);
            Self::submit(&self.shared, self.shift);
            return;
        }
        self.rest(&mut state);
    }

    fn rest(&self, state: &mut WriterState) {
        state.slot.end();
        self.shared.changed.notify_waiters();
    }

    /// Executes one step. Returns `true` if there may be more work.
    fn step(&self) -> bool {
        let step = self.next_step();
        if let Step::Append(..) | Step::AppendBeside(..) = step {
            // Wake the writers that are waiting for space in the next group.
            self.shared.changed.notify_waiters();
        }
        match step {
            Step::Append(group, done) => self.shared.storage.append(group, done),
            Step::AppendBeside(group, done) => {
                // Another committer takes over and applies the durable groups: the disk does not idle until its thread
                // is awake.
                Self::submit(&self.shared, self.shift);
                self.shared.storage.append(group, done);
                return false;
            }
            Step::Decide(round) => self.decide(round),
            Step::Reconcile(done) => {
                self.shared.metrics.repairs.inc();
                self.shared.storage.reconcile(done);
            }
            Step::Apply(landed) => self.apply(&landed),
            Step::Repaired(repair, answer) => Self::repaired(&self.shared, repair, &answer),
            Step::Rest => return false,
        }
        true
    }

    fn next_step(&self) -> Step {
        let mut state = self.shared.state.lock();
        if !state.slot.resume(self.shift) {
            return Step::Rest;
        }
        let step = state.next_step(&self.shared, self.is_on_loop);
        match step {
            Step::Append(..) | Step::Reconcile(_) => state.slot.call(),
            Step::Rest => self.rest(&mut state),
            Step::AppendBeside(..) | Step::Apply(_) | Step::Repaired(..) | Step::Decide(_) => {}
        }
        step
    }

    /// Decides the writes of a round, and has them written with the pending group.
    fn decide(&self, round: Round) {
        let shared = &self.shared;
        let decided = round.decide(&*shared.groups, &shared.clock);
        let sent = {
            let mut state = shared.state.lock();
            // The writers that the round has held back are woken first. Its callers could otherwise start the next
            // round before them, again and again.
            shared.changed.notify_waiters();
            let sent = state.place_round(shared, decided);
            if sent.is_some() {
                state.slot.call();
            }
            sent
        };
        if let Some((group, done)) = sent {
            shared.storage.append(group, done);
        }
    }

    fn apply(&self, landed: &Landed) {
        let (shared, group) = (&self.shared, &landed.group);
        shared.groups.apply(group);
        shared.count_commit(landed);
        shared.last_records.store(group.records(), Ordering::Relaxed);
        let writers = {
            let mut state = shared.state.lock();
            state.queue.gathering.note_sync(landed.took);
            state.applied(landed)
        };
        let wake = landed.ticket.publish(Ok(()));
        if let Some(event_loop) = &self.event_loop {
            event_loop.wake(wake);
        } else if writers < MANY_WRITERS {
            drop(wake);
        } else {
            shared.runner.wake_on_runtime(wake);
        }
        shared.changed.notify_waiters();
    }

    /// After a repair the log takes writes again or stays failed; only then do the failed writers get their errors.
    pub(super) fn repaired(shared: &WriterShared, repair: Repair, answer: &Result<(), StorageError>) {
        let mut state = shared.state.lock();
        let next = state.next_lsn;
        let (waiting, cause) = state.repaired(repair, answer);
        shared.metrics.latched.set(i64::from(state.failure.is_some() || state.halted.is_some()));
        let tries = state.failure.as_ref().map(|failure| failure.failed());
        drop(state);
        match answer {
            Ok(()) => {
                tracing::info!(tree = %shared.tree, %next, "the log is repaired and accepts writes again")
            }
            Err(error) => {
                shared.metrics.failed_repairs.inc();
                tracing::warn!(
                    tree = %shared.tree,
                    %next,
                    tries,
                    %error,
                    "cannot repair the log yet; retrying automatically"
                );
            }
        }
        waiting.tell(&cause);
        shared.changed.notify_waiters();
    }

    /// Waits briefly for the other concurrent writers once the first has arrived, so that one sync serves them all.
    /// Yields the processor while it waits.
    fn wait_for_company(&self) {
        let started = Instant::now();
        while self.shared.expects_more(started, self.shared.limits.linger()) {
            #[cfg(test)]
            self.shared.lingers.store(true, Ordering::Relaxed);
            std::thread::yield_now();
        }
        #[cfg(test)]
        self.shared.lingers.store(false, Ordering::Relaxed);
    }
}

impl WriterShared {
    /// Updates the metrics for a group that was applied.
    pub(super) fn count_commit(&self, landed: &Landed) {
        let (whole, waited) = (landed.opened.elapsed(), landed.since - landed.opened);
        self.metrics.commit.observe(whole.as_secs_f64());
        self.metrics.wait.observe(waited.as_secs_f64());
        self.metrics.flush.observe(landed.took.as_secs_f64());
        self.metrics.apply.observe(whole.saturating_sub(waited + landed.took).as_secs_f64());
        self.metrics.groups.inc();
        let local = landed.group.blocks().iter().filter(|framed| framed.block.origin() == self.origin);
        self.metrics.committed.inc_by(local.map(|framed| framed.records()).sum());
    }

    /// Returns the completion for an append. `beside` means that the append runs in parallel with the committer.
    pub(super) fn answered(self: &Arc<Self>, attempt: u64, beside: bool) -> Completion {
        let shared = self.clone();
        Completion::new(move |answer| {
            let ok = answer.is_ok();
            let mut state = shared.state.lock();
            if beside {
                state.slot.step_back();
            }
            if state.flights.answer(attempt, answer) {
                if state.is_resting() {
                    // The owner of the closed log applies the group, so no committer is needed.
                    drop(state);
                    return shared.changed.notify_waiters();
                }
                let shift = state.flights.head_is_answered().then(|| state.slot.begin()).flatten();
                drop(state);
                if let Some(shift) = shift {
                    Committer::submit(&shared, shift);
                }
                return;
            }
            drop(state);
            shared.metrics.late.inc();
            tracing::warn!(
                tree = %shared.tree,
                ok,
                "the log provider responded after a group was abandoned; the group stays invisible"
            );
        })
    }

    /// Returns the completion for a repair.
    pub(super) fn reconciled(self: &Arc<Self>, attempt: u64) -> Completion {
        let shared = self.clone();
        Completion::new(move |answer| {
            let mut state = shared.state.lock();
            if let Some(repair) = state.repair.as_mut().filter(|repair| repair.attempt == attempt) {
                repair.answer = Some(answer);
                let shift = state.slot.begin();
                drop(state);
                if let Some(shift) = shift {
                    Committer::submit(&shared, shift);
                }
            }
        })
    }
}

/// Fails all waiting writers when a committer panics: they would wait for ever.
struct PanicWatch<'a>(&'a Arc<WriterShared>);

impl Drop for PanicWatch<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let cause = FailureCause::panicked();
            self.0.metrics.latched.set(1);
            let waiting = self.0.state.lock().break_down(&cause);
            waiting.tell(&cause);
            self.0.changed.notify_waiters();
        }
    }
}
