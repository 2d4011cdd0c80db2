//! [`Deadlines`]: counts the entries that have expired at a given time, without visiting each entry.

use std::collections::BTreeMap;
use std::ops::Bound;

use parking_lot::Mutex;

/// The deadlines of all entries that hold a value.
#[derive(Debug, Default)]
pub(super) struct Deadlines {
    entries: BTreeMap<u64, u32>,
    passed: Mutex<Passed>,
}

/// The number of deadlines at or before the time of the last query. The next query adjusts this count in either
/// direction, because the clock may be set back.
#[derive(Debug, Default)]
struct Passed {
    until: u64,
    count: u64,
}

impl Deadlines {
    /// Adds the deadline of an entry.
    pub(super) fn add(&mut self, deadline_ms: u64) {
        *self.entries.entry(deadline_ms).or_default() += 1;
        let passed = self.passed.get_mut();
        passed.count += u64::from(deadline_ms <= passed.until);
    }

    /// Removes the deadline of an entry.
    pub(super) fn remove(&mut self, deadline_ms: u64) {
        let count = self.entries.get_mut(&deadline_ms).expect("a removed deadline was added before");
        *count -= 1;
        if *count == 0 {
            self.entries.remove(&deadline_ms);
        }
        let passed = self.passed.get_mut();
        passed.count -= u64::from(deadline_ms <= passed.until);
    }

    /// Returns whether any deadline is later than `after` and no later than `until`.
    pub(super) fn any_between(&self, after: u64, until: u64) -> bool {
        after < until && self.entries.range((Bound::Excluded(after), Bound::Included(until))).next().is_some()
    }

    /// How many entries are expired when the clock says `now`.
    pub(super) fn passed(&self, now: u64) -> u64 {
        if self.entries.is_empty() {
            return 0;
        }
        let mut passed = self.passed.lock();
        let between = |low: u64, high: u64| -> u64 {
            let part = self.entries.range((Bound::Excluded(low), Bound::Included(high)));
            part.map(|(_, count)| u64::from(*count)).sum()
        };
        if now >= passed.until {
            passed.count += between(passed.until, now);
        } else {
            passed.count -= between(now, passed.until);
        }
        passed.until = now;
        passed.count
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    #[test]
    fn the_count_is_exact_whatever_the_clock_does() {
        let random = Random::from_seed(5);
        let (mut deadlines, mut model) = (Deadlines::default(), Vec::new());
        for _ in 0..5_000 {
            match random.below(4) {
                0 | 1 => {
                    let deadline = random.below(50);
                    deadlines.add(deadline);
                    model.push(deadline);
                }
                2 if !model.is_empty() => {
                    let at = usize::try_from(random.below(model.len() as u64)).expect("small");
                    deadlines.remove(model.swap_remove(at));
                }
                _ => {
                    let now = random.below(60);
                    let wanted = model.iter().filter(|deadline| **deadline <= now).count();
                    assert_eq!(deadlines.passed(now), wanted as u64);
                }
            }
        }
    }
}
