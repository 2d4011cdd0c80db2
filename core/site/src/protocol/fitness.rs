//! What the descriptor says about fitness, and how a standby compares its clock with the owner's. Does no I/O.
//!
//! Fitness only decides which node owns the site. Fencing never depends on it.

use std::cmp::Ordering;
use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// The number of consecutive renewals that must lead to the same result.
const RENEWALS_PER_VERDICT: u32 = 3;

/// The fields of the descriptor by which nodes judge themselves. Version 0.3 drops them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct FitnessFields {
    /// The trees that the configuration file of every node should have.
    pub(crate) configured_trees: Vec<String>,
    /// Whether the site has peers, which would refuse the writes of a clock that is ahead.
    pub(crate) has_peers: bool,
    /// If not zero, the owner is looking for a successor, and asks for notes that name this revision or a later one.
    pub(crate) unfit: u64,
    /// The number of automatic handovers since an owner was last fit for an hour.
    pub(crate) handovers: u32,
}

/// One read of the descriptor. Times are in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClockSample {
    pub(super) revision: u64,
    /// The owner's time when it made this revision, or zero if it gave none.
    pub(super) site_time: u64,
    /// The local steady time before and after the read.
    pub(super) asked_at: u64,
    pub(super) answered_at: u64,
    /// The local wall-clock time after the read.
    pub(super) wall: u64,
}

/// Compares the local clock with the times in consecutive renewals.
#[derive(Debug, Default)]
pub(super) struct ClockComparison {
    /// The two latest revisions, each with the start of the last read that returned it.
    seen: VecDeque<(u64, u64)>,
    /// The latest result, and the number of consecutive renewals that gave it.
    streak: Option<(Ordering, u32)>,
}

impl ClockComparison {
    /// Returns a verdict if there is one: zero if the clocks agree, and otherwise how far the local one is ahead.
    ///
    /// A renewal counts only if it is known to be at most `max_age` old, and a delay never makes clocks seem to differ.
    pub(super) fn observe(&mut self, sample: ClockSample, max_skew: u64, max_age: u64) -> Option<i64> {
        let ClockSample { revision, site_time, asked_at, answered_at, wall } = sample;
        if let Some(latest) = self.seen.back_mut().filter(|(seen, _)| *seen == revision) {
            latest.1 = asked_at;
            return None;
        }
        // The owner made this revision after it had stored the previous one, and so after any read of an earlier one began.
        let earlier = self.seen.iter().rfind(|(seen, _)| seen.saturating_add(2) <= revision);
        let age = earlier.map(|(_, asked_at)| answered_at.saturating_sub(*asked_at));
        self.seen.push_back((revision, asked_at));
        self.seen.drain(..self.seen.len().saturating_sub(2));

        let streak = self.streak.take();
        let age = age.filter(|age| *age <= max_age && site_time > 0)?;
        let side = if wall > site_time.saturating_add(age).saturating_add(max_skew) {
            Ordering::Greater
        } else if wall.saturating_add(max_skew) < site_time {
            Ordering::Less
        } else {
            Ordering::Equal
        };
        let count =
            streak.filter(|(earlier, _)| *earlier == side).map_or(1, |(_, count)| count.saturating_add(1));
        self.streak = Some((side, count));
        let lead = if side.is_eq() { 0 } else { wall.wrapping_sub(site_time).cast_signed() };
        (count >= RENEWALS_PER_VERDICT).then_some(lead)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u64 = 1_800_000_000_000;

    /// Reads one renewal each second. `site_time` maps the local time to the time in it.
    fn verdicts(step: u64, site_time: impl Fn(u64) -> u64) -> Vec<Option<i64>> {
        let mut comparison = ClockComparison::default();
        let sample = |revision: u64| {
            let (now, wall) = (revision * step, START + revision * step);
            ClockSample { revision, site_time: site_time(wall), asked_at: now, answered_at: now, wall }
        };
        (0..6).map(|revision| comparison.observe(sample(revision), 100, 10_000)).collect()
    }

    #[test]
    fn three_fresh_renewals_give_a_verdict() {
        for lead in [0_i64, 5_000, -5_000] {
            let found = verdicts(1_000, |wall| wall.wrapping_add_signed(-lead));
            assert_eq!(found, [None, None, None, None, Some(lead), Some(lead)]);
        }
    }

    #[test]
    fn a_delay_is_not_taken_for_skew() {
        assert_eq!(verdicts(4_000, |wall| wall - 7_900)[5], Some(0));
    }

    #[test]
    fn stale_renewals_and_those_of_older_owners_give_no_verdict() {
        assert_eq!(verdicts(6_000, |wall| wall - 60_000), [None; 6]);
        assert_eq!(verdicts(1_000, |_| 0), [None; 6]);
    }
}
