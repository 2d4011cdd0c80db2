//! [`StallDetector`]: tells a demo that is stuck from one that is slow.

/// Counts the observations since the demo last made progress.
///
/// Progress is a newly accepted write, or the smallest backlog since the last accepted write. Both can happen only a
/// finite number of times, so a demo that is stuck always ends, and one on a busy machine gets the time that it needs.
#[derive(Debug, Default)]
pub(super) struct StallDetector {
    accepted: u64,
    smallest_backlog: u64,
    idle: u32,
}

impl StallDetector {
    /// Records an observation, and returns how many in a row have shown no progress.
    pub(super) fn observe(&mut self, accepted: u64, backlog: u64) -> u32 {
        if accepted > self.accepted || backlog < self.smallest_backlog {
            *self = Self { accepted, smallest_backlog: backlog, idle: 0 };
        } else {
            self.idle += 1;
        }
        self.idle
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn idle_counts<const N: usize>(observations: [(u64, u64); N]) -> [u32; N] {
        let mut detector = StallDetector::default();
        observations.map(|(accepted, backlog)| detector.observe(accepted, backlog))
    }

    #[test]
    fn a_new_write_or_a_shrinking_backlog_is_progress() {
        assert_eq!(idle_counts([(1, 5), (1, 5), (2, 9), (2, 9), (2, 8)]), [0, 1, 0, 1, 0]);
    }

    #[test]
    fn a_backlog_that_only_fluctuates_is_no_progress() {
        assert_eq!(idle_counts([(1, 5), (1, 9), (1, 5), (1, 9), (1, 6)]), [0, 1, 2, 3, 4]);
    }
}
