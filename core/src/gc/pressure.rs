//! [`Pressure`]: tracks whether a log exceeds its size limit. The alarm clears at a smaller size than the one that
//! raises it, so that it does not flap. Does no I/O.

use std::sync::atomic::{AtomicBool, Ordering};

/// The alarm clears when the log has shrunk to this percentage of its limit.
const RECLAIM_TARGET: u64 = 80;

/// The size alarm of one log.
#[derive(Debug, Default)]
pub struct Pressure(AtomicBool);

impl Pressure {
    /// Updates the alarm from the `retained` size of the log, and returns whether the log urgently needs trimming.
    ///
    /// `bound` is `wal_max_bytes`, where zero means no limit.
    pub fn look(&self, retained: u64, bound: u64) -> bool {
        let target = bound / 100 * RECLAIM_TARGET + bound % 100 * RECLAIM_TARGET / 100;
        let alarmed = bound > 0 && if self.is_high() { retained > target } else { retained > bound };
        self.0.store(alarmed, Ordering::Relaxed);
        alarmed
    }

    /// Returns whether the alarm is raised.
    pub fn is_high(&self) -> bool {
        self.0.load(Ordering::Relaxed)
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
