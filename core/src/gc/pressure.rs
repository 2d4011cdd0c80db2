//! [`Pressure`]: tracks whether, and for how long, a log exceeds its limits. The size alarm clears at a smaller size than
//! the one that raises it, so that it does not flap. Does no I/O.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::latest::{Follower, Latest};

/// The alarm clears when the log has shrunk to this percentage of its limit.
const RECLAIM_TARGET: u64 = 80;

/// For how long a log has exceeded each of its limits. `None` means that it is within the limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExceededLimits {
    /// The time for which the log has been larger than `wal_max_bytes`.
    pub size: Option<Duration>,
    /// The time for which the log has had segments that are older than `wal_retention`.
    pub age: Option<Duration>,
}

/// The size alarm of one log, and the times since which it exceeds its limits.
#[derive(Debug)]
pub struct Pressure {
    is_high: AtomicBool,
    /// For the size limit and the age limit, in that order.
    exceeded_since: Mutex<[Option<Instant>; 2]>,
    excesses: Latest<()>,
}

impl Default for Pressure {
    fn default() -> Self {
        Self { is_high: AtomicBool::new(false), exceeded_since: Mutex::default(), excesses: Latest::new(()) }
    }
}

impl Pressure {
    /// Records which limits the log exceeds at the time `now`. If it exceeds any, this asks the collector for a pass.
    pub fn observe(&self, is_too_large: bool, is_too_old: bool, now: Instant) -> ExceededLimits {
        let [size_since, age_since] = &mut *self.exceeded_since.lock();
        let elapsed = |since: &mut Option<Instant>, is_exceeded: bool| {
            *since = is_exceeded.then(|| since.unwrap_or(now));
            since.map(|since| now.saturating_duration_since(since))
        };
        if is_too_large || is_too_old {
            self.excesses.set(());
        }
        ExceededLimits { size: elapsed(size_since, is_too_large), age: elapsed(age_since, is_too_old) }
    }

    /// Returns a follower that is notified whenever the log is found to exceed a limit.
    pub(super) fn excesses(&self) -> Follower<()> {
        self.excesses.follow()
    }

    /// Updates the alarm from the `retained` size of the log, and returns whether the log urgently needs trimming.
    ///
    /// `bound` is `wal_max_bytes`, where zero means no limit.
    pub fn look(&self, retained: u64, bound: u64) -> bool {
        let target = bound / 100 * RECLAIM_TARGET + bound % 100 * RECLAIM_TARGET / 100;
        let alarmed = bound > 0 && if self.is_high() { retained > target } else { retained > bound };
        self.is_high.store(alarmed, Ordering::Relaxed);
        alarmed
    }

    /// Returns whether the alarm is raised.
    pub fn is_high(&self) -> bool {
        self.is_high.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_alarm_is_raised_above_the_bound_and_ends_at_four_fifths_of_it() {
        let pressure = Pressure::default();
        let seen: Vec<bool> =
            [900, 1_000, 1_001, 999, 801, 800, 999].map(|bytes| pressure.look(bytes, 1_000)).into();
        assert_eq!(seen, [false, false, true, true, true, false, false]);
        assert!(!pressure.look(u64::MAX, 0), "no bound, no alarm");
    }
}
