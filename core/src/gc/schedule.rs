//! [`Schedule`]: decides when the next pass over a log is due. Does no I/O.

use std::time::Duration;

use crate::limits::Limits;
use crate::random::Random;

/// The results of a pass that determine when the next one runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PassOutcome {
    /// Whether the pass removed any records or tombstones.
    pub trimmed: bool,
    /// Whether another pass should follow soon, for example because a consumer prevents trimming, the log exceeds its
    /// size limit, or memory is full.
    pub blocked: bool,
}

/// The interval between the passes over one log.
///
/// The interval is short while passes find something to trim or a consumer prevents trimming. Otherwise it doubles
/// after each pass, up to a maximum.
#[derive(Clone, Debug)]
pub struct Schedule {
    floor: Duration,
    ceiling: Duration,
    pace: Duration,
}

impl Schedule {
    /// Creates a schedule whose interval ranges from `limits.gc_floor` to `limits.gc_ceiling`.
    pub fn new(limits: &Limits) -> Self {
        Self::between(limits.gc_floor(), limits.gc_ceiling())
    }

    pub(super) fn between(floor: Duration, ceiling: Duration) -> Self {
        Self { floor, ceiling: ceiling.max(floor), pace: floor }
    }

    /// Returns the delay before the first pass.
    ///
    /// The delay is random, between one and two times the shortest interval, so that the trees of a site are not all
    /// collected at once after startup.
    pub fn first(&self, random: &Random) -> Duration {
        let floor = u64::try_from(self.floor.as_millis()).unwrap_or(u64::MAX);
        self.floor + Duration::from_millis(random.below(floor.max(1)))
    }

    /// Records the outcome of a pass and returns the delay before the next one.
    pub fn after(&mut self, outcome: PassOutcome) -> Duration {
        let busy = outcome.trimmed || outcome.blocked;
        self.pace = if busy { self.floor } else { (self.pace * 2).min(self.ceiling) };
        self.pace
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pace_doubles_while_nothing_happens_and_is_back_at_once() {
        let mut schedule = Schedule::new(&Limits::default());
        let idle = PassOutcome::default();
        let waits: Vec<u64> = (0..9).map(|_| schedule.after(idle).as_secs()).collect();
        assert_eq!(waits, [60, 120, 240, 480, 960, 1920, 3600, 3600, 3600]);
        for outcome in
            [PassOutcome { trimmed: true, ..idle }, idle, PassOutcome { blocked: true, ..idle }, idle]
        {
            let wait = schedule.after(outcome).as_secs();
            assert_eq!(wait, if outcome == idle { 60 } else { 30 });
        }
    }

    #[test]
    fn the_trees_of_a_cluster_do_not_come_at_once() {
        let (schedule, random) = (Schedule::new(&Limits::default()), Random::from_seed(1));
        let mut waits: Vec<Duration> = (0..20).map(|_| schedule.first(&random)).collect();
        assert!(waits.iter().all(|wait| (30..60).contains(&wait.as_secs())), "{waits:?}");
        waits.dedup();
        assert!(waits.len() > 15, "{waits:?}");
    }
}
