//! Who commits the pending group: a committer, or the [`EventLoop`](super::EventLoop) of a writer that leads it.
//!
//! A writer on an event loop that finds the log idle becomes the leader of its group. It lets other writers join, and then
//! has its loop commit, so no thread has to be woken. All other writers leave their groups to a committer, because the
//! threads of their runtime must never wait for the disk.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::MutexGuard;
use tokio::time::Instant;

use super::committer::Committer;
use super::state::WriterState;
use super::ticket::Ticket;
use super::writer::WriterShared;
use crate::error::Error;

/// An event loop commits only while a commit takes less than this. A slow disk leaves time enough to wake a committer,
/// and would keep the loop from its sockets nearly all the time.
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
/// A leader lingers this many times as long as a committer, because its writers return over the network.
const LOOP_LINGER_FACTOR: u32 = 3;

/// How many commits in a row a single writer leads without yielding, while no task follows the log. Yielding costs a
/// poll of the sockets, but lets other writers join. A task that was woken by the last commit may wait for the loop's
/// thread, so then the writer yields in any case.
const HASTY: u8 = 3;

/// Records that have their place in the pending group.
pub(super) struct Placed {
    pub(super) ticket: Arc<Ticket>,
    /// The role of the writer of these records.
    pub(super) part: CommitRole,
}

/// The role of a writer in committing its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CommitRole {
    /// It waits: another thread commits the group.
    Waits,
    /// Its event loop commits the group, after a yield that lets other writers join.
    Leads,
    /// Its event loop commits the group at once.
    LeadsAtOnce,
}

impl Placed {
    /// Waits until the group is durable and applied, or has failed.
    pub(super) async fn wait(self, shared: &Arc<WriterShared>) -> Result<(), Error> {
        self.part.play(shared).await;
        self.ticket.wait().await
    }
}

impl CommitRole {
    /// Performs the role.
    pub(super) async fn play(self, shared: &Arc<WriterShared>) {
        if self == Self::Waits {
            return;
        }
        let leader = Leader(shared);
        if self == Self::Leads {
            // Other writers that can run join the group first: one sync then serves all.
            tokio::task::yield_now().await;
            let since = Instant::now();
            while shared.expects_more(since, shared.limits.linger() * LOOP_LINGER_FACTOR) {
                tokio::task::yield_now().await;
            }
        }
        shared.lead();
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
    /// Makes sure that the pending group is committed: by a committer or, if the log is idle, by the caller's event loop.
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
        if may_lead && self.suits_event_loop(&state) {
            state.has_leader = true;
            return state.part_of_leader(self.groups.is_followed());
        }
        self.send_for_work(state);
        CommitRole::Waits
    }

    /// Whether the caller runs on an event loop, which would commit the next group sooner than a committer.
    fn suits_event_loop(&self, state: &WriterState) -> bool {
        state.is_brief
            && self.last_records.load(Ordering::Relaxed) <= SMALL_GROUP
            && self.runner.event_loop().is_some()
    }

    /// Returns `true` if a leader or committer that has waited since `since` should keep waiting for more writers.
    pub(super) fn expects_more(&self, since: Instant, linger: Duration) -> bool {
        let state = self.state.lock();
        let can_all_come = state.company as u128 * JOINING.as_nanos() <= linger.as_nanos();
        state.expects_more() && can_all_come && since.elapsed() < linger
    }

    /// Has the caller's event loop commit the pending group, or a committer if the loop is busy or commits are slow.
    fn lead(self: &Arc<Self>) {
        let mut state = self.state.lock();
        state.has_leader = false;
        // The leader's future may have moved to another thread since it joined.
        let Some(event_loop) = self.runner.event_loop() else { return self.send_for_work(state) };
        let fit = state.is_brief && state.repair.is_none();
        let Some(shift) = state.has_work(self).then(|| state.slot.begin()).flatten() else { return };
        drop(state);
        let shared = self.clone();
        if !(fit && event_loop.try_commit(Box::new(move || Committer::drive_once(&shared, shift)))) {
            Committer::submit(self, shift);
        }
    }
}
