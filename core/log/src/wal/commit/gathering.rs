//! [`Gathering`]: on a slow disk, the committer sleeps until the clients of the previous group have all written again.
//!
//! Clients that each wait for their reply otherwise settle into two halves, which take turns with the disk. One sync for
//! all of them is faster if they can all return in less time than a sync takes. The committer finds that out by trying,
//! and tries less and less often while they do not.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Condvar;

use super::state::WriterState;
use super::writer::WriterShared;

/// A slower sync counts as this long, so that one stall of the disk does not cause another. Tests must not
/// depend on real time, so their waits end only when a writer arrives.
const LONGEST_SYNC: Duration = if cfg!(test) { Duration::from_secs(60) } else { Duration::from_millis(10) };
/// The most groups that are committed without waiting between two attempts.
const MAX_BACKOFF: u32 = 64;
/// An attempt still counts as a success if at most one in this many writers is missing.
const STRAGGLERS: usize = 8;

/// The outcome of earlier waits, and the wait in progress.
#[derive(Debug, Default)]
pub(super) struct Gathering {
    last_sync: Duration,
    /// The number of groups that the last failed attempt ruled out, and how many of them are left.
    backoff: u32,
    skipped_groups: u32,
    /// The queue length that a sleeping committer waits for.
    awaited: Option<(usize, Arc<Condvar>)>,
}

impl Gathering {
    /// Notes that a group was committed.
    pub(super) fn note_sync(&mut self, took: Duration) {
        self.last_sync = took.min(LONGEST_SYNC);
        self.skipped_groups = self.skipped_groups.saturating_sub(1);
    }

    /// Wakes the committer if it waits for a queue of this length.
    pub(super) fn note_length(&mut self, length: usize) {
        if self.awaited.as_ref().is_some_and(|(awaited, _)| length >= *awaited) {
            self.stop_waiting();
        }
    }

    /// Wakes the committer if it waits.
    pub(super) fn stop_waiting(&mut self) {
        if let Some((_, complete)) = self.awaited.take() {
            complete.notify_one();
        }
    }

    /// Returns how long the missing writers are worth waiting for: their share of the time of a sync.
    fn budget(&self, present: usize, expected: usize) -> Duration {
        self.last_sync.mul_f64(expected.saturating_sub(present) as f64 / expected as f64)
    }

    fn note_attempt(&mut self, present: usize, expected: usize) {
        self.awaited = None;
        if expected.saturating_sub(present) <= expected / STRAGGLERS {
            self.backoff /= 2;
        } else {
            self.backoff = (self.backoff * 2).clamp(1, MAX_BACKOFF);
            self.skipped_groups = self.backoff;
        }
    }
}

impl WriterState {
    /// Whether a committer would wait for more jobs. It never delays other writes or the groups of other sites.
    fn wants_to_gather(&self, linger: Duration) -> bool {
        let gathering = &self.queue.gathering;
        gathering.skipped_groups == 0
            && !linger.is_zero()
            && gathering.last_sync > linger
            && self.pending.is_empty()
            && self.expects_more()
            && self.queue.all_may_wait()
    }
}

impl WriterShared {
    /// Sleeps until the expected jobs have arrived, if that is likely to pay. Returns whether it has waited.
    pub(super) fn gather(&self) -> bool {
        let mut state = self.state.lock();
        if !state.wants_to_gather(self.limits.linger()) {
            return false;
        }
        let (expected, complete) = (state.company, Arc::new(Condvar::new()));
        let budget = state.queue.gathering.budget(state.queue.len(), expected);
        state.queue.gathering.awaited = Some((expected, complete.clone()));
        complete.wait_for(&mut state, budget);
        let present = state.queue.len();
        state.queue.gathering.note_attempt(present, expected);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_is_the_share_of_a_sync_that_the_missing_writers_would_take() {
        let mut gathering = Gathering::default();
        gathering.note_sync(Duration::from_millis(4));
        assert_eq!(gathering.budget(25, 50), Duration::from_millis(2));
        assert_eq!(gathering.budget(51, 50), Duration::ZERO);
        gathering.note_sync(LONGEST_SYNC * 2);
        assert_eq!(gathering.budget(0, 50), LONGEST_SYNC);
    }

    #[test]
    fn attempts_become_rare_while_they_fail_and_resume_after_a_success() {
        let mut gathering = Gathering::default();
        let mut groups_until_next_attempt = |present| {
            gathering.note_attempt(present, 48);
            let is_skipped = |_: &u32| {
                let is_skipped = gathering.skipped_groups > 0;
                gathering.note_sync(LONGEST_SYNC);
                is_skipped
            };
            (0..1000).take_while(is_skipped).count()
        };
        assert_eq!([41; 8].map(&mut groups_until_next_attempt), [1, 2, 4, 8, 16, 32, 64, 64]);
        assert_eq!([42, 48, 60, 0].map(&mut groups_until_next_attempt), [0, 0, 0, 16]);
    }
}
