//! [`SlowWork`]: notices that a link advances although it delivers no records, so that health does not report a stall. A
//! large page may be arriving on a slow line, or the link may be waiting for a seed. Does no I/O.

use std::time::Duration;

use tokio::time::Instant;

/// The time after which the bytes of a page count as progress. A quicker page is judged by its result.
const SLOW_AFTER: Duration = Duration::from_secs(5);

/// The unfinished work of one peer and tree.
#[derive(Debug, Default)]
pub(super) struct SlowWork {
    /// When the page began in this session, and its bytes so far.
    current: Option<(Instant, u64)>,
    /// Whether the previous page was slow. The line is then known to be, and the first bytes count too.
    was_slow: bool,
    is_slow: bool,
    /// The most bytes that any session has delivered of it. Sending those again is no progress.
    furthest: u64,
    /// Likewise for the progress of a seed for which the link waits.
    furthest_seed: u64,
    /// How often either has got further.
    pub(super) advances: u64,
}

impl SlowWork {
    /// Counts bytes of a page that is not complete yet.
    pub(super) fn count(&mut self, bytes: u64, now: Instant) {
        let (began, received) = self.current.get_or_insert((now, 0));
        *received += bytes;
        self.is_slow = now.duration_since(*began) >= SLOW_AFTER;
        if *received > self.furthest {
            self.furthest = *received;
            self.advances += u64::from(self.is_slow || self.was_slow);
        }
    }

    /// Notes the progress of a seed for which the link waits.
    pub(super) fn await_seed(&mut self, progress: u64) {
        self.advances += u64::from(self.furthest_seed > 0 && progress > self.furthest_seed);
        self.furthest_seed = self.furthest_seed.max(progress);
    }

    /// Notes that the page is complete, or that its session has ended.
    pub(super) fn end_attempt(&mut self) {
        (self.current, self.was_slow) = (None, std::mem::take(&mut self.is_slow));
    }

    /// Notes that a page has brought new records, so that later work is no repetition.
    pub(super) fn start_next(&mut self) {
        (self.furthest, self.furthest_seed) = (0, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn f42_a_page_that_keeps_breaking_at_the_same_place_is_no_progress() {
        let (mut page, start) = (SlowWork::default(), Instant::now());
        let attempt = |page: &mut SlowWork, seconds: u64| {
            (0..seconds).for_each(|second| page.count(100, start + Duration::from_secs(second)));
            page.end_attempt();
            page.advances
        };
        assert_eq!([4, 8, 8, 6, 9].map(|seconds| attempt(&mut page, seconds)), [0, 3, 3, 3, 4]);
        page.start_next();
        assert_eq!(attempt(&mut page, 4), 8, "it follows a slow page");
        page.start_next();
        assert_eq!(attempt(&mut page, 4), 8);
    }

    #[test]
    fn f42_a_seed_that_keeps_failing_at_the_same_place_is_no_progress() {
        let mut work = SlowWork::default();
        [10, 20, 30, 10, 20, 30].into_iter().for_each(|progress| work.await_seed(progress));
        assert_eq!(work.advances, 2);
    }
}
