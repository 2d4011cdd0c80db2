//! Group commit with a leader. A writer that finds the log idle may commit on its own thread, for itself and for all
//! writers that join the group meanwhile.
//!
//! The sync then runs on a runtime thread, so no committer thread has to be woken, and the notified writers run on a
//! thread that is already awake. This blocks one runtime thread during the sync, so a writer leads only while syncs are
//! fast, or when it is the only writer. A leader on an [`EventLoop`](super::EventLoop) leaves the commit to its loop.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::MutexGuard;
use tokio::time::Instant;

use super::committer::Committer;
use super::event_loop::LoopShared;
use super::state::WriterState;
use super::ticket::Ticket;
use super::writer::WriterShared;
use crate::error::Error;

/// A caller's thread commits for other writers only while a commit takes less than this: a slow disk leaves time enough
/// to wake a committer, and would hold a thread of the runtime nearly all the time.
pub(super) const BRIEF: Duration = Duration::from_millis(1);
/// A group that has been open for so long waits no more for its leader: the leader's future may not be polled.
const PATIENCE: Duration = Duration::from_millis(1);
/// The approximate minimum time from a writer's result to its next write. If the writers cannot all return within the
/// linger, the committer does not wait: half of them run while the other half's group is synced. Measured in isolation:
/// 1.12 to 1.22 times the put rate with 256 writers.
const JOINING: Duration = Duration::from_nanos(500);

/// An event loop commits only while groups have at most this many records. Larger groups take long enough to decide
/// and apply that it pays to wake a committer, and to serve the sockets meanwhile.
const SMALL_GROUP: u64 = 128;
/// A leader on an event loop lingers this many times as long, because its writers return over the network.
const LOOP_LINGER_FACTOR: u32 = 3;

/// How many commits in a row a single writer leads without yielding, while no task follows the log. Yielding wakes
/// another thread of the runtime in vain where nothing else can run; never yielding would starve the tasks of this
/// thread. A task that was woken by the last commit may wait for this very thread, so then the writer yields in any
/// case.
const HASTY: u8 = 3;

/// Records that have their place in the pending group.
pub(super) struct Placed {
    pub(super) ticket: Arc<Ticket>,
    /// How many records the group had then.
    pub(super) records: usize,
    /// The role of the writer of these records.
    pub(super) part: CommitRole,
}

/// The role of a writer in committing its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CommitRole {
    /// It waits: another thread commits the group.
    Waits,
    /// It commits the group, after a yield that lets other writers join.
    Leads,
    /// It commits the group at once.
    LeadsAtOnce,
}

impl Placed {
    /// Waits until the group is durable and applied, or has failed.
    pub(super) async fn wait(self, shared: &Arc<WriterShared>) -> Result<(), Error> {
        self.part.play(shared, self.records).await;
        self.ticket.wait().await
    }
}

impl CommitRole {
    /// Performs the role for a group that had `records` records when the writer joined.
    pub(super) async fn play(self, shared: &Arc<WriterShared>, records: usize) {
        if self == Self::Waits {
            return;
        }
        let leader = Leader(shared);
        if self == Self::Leads {
            // Other writers that can run join the group first: one sync then serves all.
            tokio::task::yield_now().await;
            let since = Instant::now();
            let factor = if shared.runner.event_loop().is_some() { LOOP_LINGER_FACTOR } else { 1 };
            while shared.expects_more(since, shared.limits.linger() * factor) {
                tokio::task::yield_now().await;
            }
        }
        shared.lead(records);
        drop(leader);
    }

    /// Leaves the commit to a committer.
    pub(super) fn decline(self, shared: &Arc<WriterShared>) {
        if self != Self::Waits {
            drop(Leader(shared));
        }
    }
}

/// Hands the pending group to a committer if its leader is dropped.
struct Leader<'a>(&'a Arc<WriterShared>);

impl Drop for Leader<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.has_leader = false;
        self.0.send_for_work(state);
    }
}

impl WriterState {
    fn part_of_leader(&mut self, is_followed: bool) -> CommitRole {
        let hasty = self.company <= 1 && self.is_brief && self.hasty < HASTY && !is_followed;
        self.hasty = if hasty { self.hasty + 1 } else { 0 };
        if hasty { CommitRole::LeadsAtOnce } else { CommitRole::Leads }
    }
}

impl WriterShared {
    /// Makes sure that the pending group is committed: by a committer or, if the log is idle, by the caller itself.
    pub(super) fn start(self: &Arc<Self>, mut state: MutexGuard<'_, WriterState>) -> CommitRole {
        if !state.pending.is_empty() {
            state.queue.gathering.stop_waiting();
        }
        if state.slot.is_on() || !state.has_work(self) {
            return CommitRole::Waits;
        }
        // Wake the watch first, so that it notices a leader that is never polled.
        let was_watched = std::mem::replace(&mut state.watched, true);
        if !was_watched {
            self.stirred.notify_one();
        }
        if state.has_leader && state.repair.is_none() && state.opened().elapsed() < PATIENCE {
            return CommitRole::Waits;
        }
        // Groups of other origins are large, and the applier that hands them over has other work meanwhile.
        let may_lead =
            !state.has_leader && !state.pending.has_foreign() && state.repair.is_none() && was_watched;
        if may_lead && self.suits_this_thread(&state) {
            state.has_leader = true;
            return state.part_of_leader(self.groups.is_followed());
        }
        self.send_for_work(state);
        CommitRole::Waits
    }

    /// Whether the next group is better committed on the caller's thread than by a committer.
    fn suits_this_thread(&self, state: &WriterState) -> bool {
        if self.runner.event_loop().is_some() {
            return state.is_brief && self.last_records.load(Ordering::Relaxed) <= SMALL_GROUP;
        }
        (state.company <= 1 || state.is_brief)
            && !state.wants_to_gather(self.limits.linger())
            && self.runner.lends_threads()
    }

    /// Returns `true` if a leader or committer that has waited since `since` should keep waiting for more writers.
    pub(super) fn expects_more(&self, since: Instant, linger: Duration) -> bool {
        let state = self.state.lock();
        let can_all_come = state.company as u128 * JOINING.as_nanos() <= linger.as_nanos();
        state.expects_more() && can_all_come && since.elapsed() < linger
    }

    /// Commits on the caller's thread if commits are fast or the pending group still has exactly `records` records.
    /// Otherwise, or if no thread can be spared, a committer does it.
    fn lead(self: &Arc<Self>, records: usize) {
        let mut state = self.state.lock();
        state.has_leader = false;
        if let Some(event_loop) = self.runner.event_loop() {
            return self.lead_on(&event_loop, state);
        }
        let fit = (state.is_brief || state.pending.records() == records) && state.repair.is_none();
        let Some(lent) = fit.then(|| self.runner.lend_thread()).flatten() else {
            self.send_for_work(state);
            return;
        };
        let shift = if state.has_work(self) { state.slot.begin() } else { None };
        drop(state);
        if let Some(shift) = shift {
            Committer::drive_once(self, shift);
        }
        drop(lent);
    }

    /// Has the caller's event loop commit the pending group, or a committer if the loop is busy or commits are slow.
    fn lead_on(self: &Arc<Self>, event_loop: &LoopShared, mut state: MutexGuard<'_, WriterState>) {
        let fit = state.is_brief && state.repair.is_none();
        let Some(shift) = state.has_work(self).then(|| state.slot.begin()).flatten() else { return };
        drop(state);
        let shared = self.clone();
        if !(fit && event_loop.try_commit(Box::new(move || Committer::drive_once(&shared, shift)))) {
            Committer::submit(self, shift);
        }
    }
}
