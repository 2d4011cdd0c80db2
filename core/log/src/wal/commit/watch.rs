//! The watchdog of a writer, which abandons overdue groups and retries the repair of a failed log.
//!
//! It ticks only while the log is active, so an idle tree has no timer. The first write after an idle period wakes it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::MutexGuard;
use tokio::time::Instant;

use super::committer::Committer;
use super::failure::FailureCause;
use super::state::WriterState;
use super::writer::{Writer, WriterShared};
use crate::error::{Error, ErrorKind, StorageError, StorageErrorKind};

/// How often the watch looks at a log whose groups may have leaders.
const NOTICE: Duration = Duration::from_millis(50);

impl Writer {
    /// Returns for how long, and why, no write has succeeded, if writers have been trying for at least `after`.
    ///
    /// [`log_state`](Self::log_state) misses two such cases: every group fails but every repair succeeds, or the disk
    /// hangs and the commit deadline is long.
    pub fn stall(&self, after: Duration) -> Option<(Duration, Error)> {
        let state = self.shared().state.lock();
        let hangs = state.flights.oldest_age().filter(|age| *age >= after && !state.is_resting());
        let hangs = hangs.map(|age| (age, Error::new(ErrorKind::Unavailable, "the disk does not respond")));
        state.streak.as_ref().and_then(|streak| streak.lasts(after)).or(hangs)
    }
}

impl WriterShared {
    /// Watches; runs until dropped.
    pub(super) async fn watch(self: &Arc<Self>) {
        let mut stirred: Option<Instant> = None;
        let mut reloads = self.limits.follow();
        loop {
            reloads.mark_seen();
            let quiet = self.limits.commit_deadline() / 8;
            // A leader that nobody polls is noticed by the next write, or here.
            let tick = if self.runner.has_threads() { quiet.min(NOTICE) } else { quiet };
            let next = {
                let mut state = self.state.lock();
                if state.stirs() {
                    stirred = Some(Instant::now());
                }
                state.watched = stirred.is_some_and(|at| at.elapsed() < quiet);
                state.watched.then(|| {
                    let tick = Instant::now() + tick;
                    state.repairable().map_or(tick, |failure| failure.next_try().min(tick))
                })
            };
            match next {
                None => self.stirred.notified().await,
                Some(at) => {
                    // A reload may have shortened the deadline.
                    let _reloaded = tokio::time::timeout_at(at, reloads.changed()).await;
                    self.expire();
                }
            }
        }
    }

    /// Abandons an overdue group or repair, and retries a failed repair when its delay has passed.
    fn expire(self: &Arc<Self>) {
        let deadline = self.limits.commit_deadline();
        let said = format!("the disk did not respond within {} s", deadline.as_secs_f64());
        let late = StorageError::new(StorageErrorKind::Deadline, said);
        let is_progressing = self.storage.last_progress().is_some_and(|at| at.elapsed() < deadline);
        let mut state = self.state.lock();
        if let Some(repair) = state.repair.take_if(|repair| repair.is_late(deadline)) {
            if let Some((_, outcome)) = &repair.asked {
                outcome.give_up();
            }
            // A committer that hangs in the repair loses its slot.
            state.slot.relieve();
            drop(state);
            Committer::repaired(self, repair, &Err(late));
            return;
        }
        if !is_progressing && let Some(at) = state.flights.give_up_late(deadline) {
            state.fail_from(at, self, &late);
            state.slot.relieve();
        }
        if state.repairable().is_some_and(|failure| failure.next_try() <= Instant::now()) {
            state.try_again();
        }
        if !state.closure.is_open() {
            if !is_progressing {
                state.expire_closure(deadline);
            }
            self.changed.notify_waiters();
        }
        self.send_for_work(state);
    }

    /// Starts a committer if there is work and none is active.
    pub(super) fn send_for_work(self: &Arc<Self>, mut state: MutexGuard<'_, WriterState>) {
        let shift = if state.has_work(self) { state.slot.begin() } else { None };
        drop(state);
        if let Some(shift) = shift {
            Committer::submit(self, shift);
        }
    }

    /// Fails all writers whose groups are not durable, and takes no more writes.
    pub(super) fn abandon(&self) {
        let waiting = self.state.lock().abandon();
        waiting.tell(&FailureCause::shutting_down());
        self.changed.notify_waiters();
    }
}
