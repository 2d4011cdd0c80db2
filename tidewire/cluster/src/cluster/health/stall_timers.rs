//! [`StallTimers`] measures for how long pending work has made no progress. Does no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// For each component with pending work, its position and the time at which it was first seen there.
pub(in crate::cluster) struct StallTimers<K>(BTreeMap<K, (u64, Instant)>);

impl<K> Default for StallTimers<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> StallTimers<K> {
    /// Takes the position of every component that has pending work, and returns how long each has been at it.
    ///
    /// A component's timer restarts when its position changes, or after a call that does not include it. A position of
    /// zero is not a change: a link or sink that an operator has restarted counts from zero again.
    pub(in crate::cluster) fn observe(
        &mut self,
        pending: impl IntoIterator<Item = (K, u64)>,
        now: Instant,
    ) -> Vec<Duration> {
        let before = std::mem::take(&mut self.0);
        let waited = pending.into_iter().map(|(key, position)| {
            let unmoved = before.get(&key).filter(|(was, _)| position == 0 || position == *was);
            let (position, since) = unmoved.copied().unwrap_or((position, now));
            self.0.insert(key, (position, since));
            now.saturating_duration_since(since)
        });
        waited.collect()
    }

    /// Like [`observe`](Self::observe), but only a new highest position is progress, and none is once the work has started
    /// over. Otherwise a seed that fails again and again, and grows with its tree, would never count as stuck.
    pub(super) fn observe_highest(
        &mut self,
        pending: impl IntoIterator<Item = (K, u64)>,
        now: Instant,
    ) -> Vec<Duration> {
        let mut pending = Vec::from_iter(pending);
        for (key, position) in &mut pending {
            let Some((highest, _)) = self.0.get_mut(key) else { continue };
            // A small step back is only a sample that another one has overtaken.
            if *position < *highest / 2 {
                *highest = u64::MAX;
            }
            *position = (*position).max(*highest);
        }
        self.observe(pending, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_runs_only_while_there_is_work_and_the_position_stays() {
        let (mut timers, start) = (StallTimers::default(), Instant::now());
        let mut at = |second, pending: &[(&'static str, u64)]| -> Vec<u64> {
            let waited = timers.observe(pending.iter().copied(), start + Duration::from_secs(second));
            waited.iter().map(Duration::as_secs).collect()
        };
        assert_eq!(at(0, &[("stuck", 1), ("moving", 1), ("idle", 1)]), [0, 0, 0]);
        assert_eq!(at(10, &[("stuck", 1), ("moving", 2)]), [10, 0]);
        assert_eq!(at(25, &[("stuck", 1), ("moving", 2), ("idle", 1)]), [25, 15, 0]);
        assert_eq!(at(30, &[("stuck", 0)]), [30], "a restart is no progress");
    }

    #[test]
    fn repeated_work_is_no_progress() {
        let (mut timers, start) = (StallTimers::default(), Instant::now());
        let waited = [(0, 5), (10, 4), (20, 6), (30, 0), (40, 9)].map(|(second, position)| {
            timers.observe_highest([("seed", position)], start + Duration::from_secs(second))[0].as_secs()
        });
        assert_eq!(waited, [0, 10, 0, 10, 20]);
    }
}
