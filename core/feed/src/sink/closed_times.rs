//! [`ClosedTimes`]: the times that a sink's marks have closed without waiting for a site. Does no I/O.
//!
//! Suppose that site b is sealed at time 10, and the marks go on to 50. Every write of b between 10 and 50 is then late,
//! and none of them repeats an earlier delivery. That needs no log position, so it also holds for snapshot rows, on
//! another owner and after a restore.

use crate::causal::VersionVector;
use crate::id::{Hlc, OriginTag, Version};
use crate::limits::MAX_KNOWN_CLUSTERS;
use crate::small_map::SmallMap;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct OriginTimes {
    /// The highest timestamp in a mark, or of a late write that was delivered.
    passed: Hlc,
    /// The closed times that marks have passed since, excluding the first. Their writes may have become dead letters
    /// of the tree, and can still arrive in a seed.
    skipped: (Hlc, Hlc),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ClosedTimes {
    /// The time that all sites of one mark had passed.
    pub(super) until: Hlc,
    origins: SmallMap<OriginTag, OriginTimes>,
}

impl ClosedTimes {
    /// Notes a mark that has these timestamps and closes the time up to `until`.
    pub(super) fn note_mark(&mut self, by_origin: &VersionVector, until: Hlc) {
        for (origin, hlc) in by_origin.iter() {
            let OriginTimes { passed, skipped } = self.origins.entry(origin).or_default();
            let end = hlc.min(self.until);
            if *passed < end {
                *skipped = (if skipped.1 == *passed { skipped.0 } else { *passed }, end);
            }
            *passed = hlc.max(*passed);
        }
        self.until = until.max(self.until);
    }

    /// Returns whether a write falls into a closed time, and has not been delivered before.
    pub(super) fn is_late(&self, Version { hlc, origin }: Version) -> bool {
        let OriginTimes { passed, skipped } = self.origins.get(&origin).copied().unwrap_or_default();
        passed < hlc && hlc <= self.until || skipped.0 < hlc && hlc <= skipped.1
    }

    /// Notes that a late write was delivered, so that later snapshots can repeat it.
    pub(super) fn note_delivered(&mut self, Version { hlc, origin }: Version) {
        let OriginTimes { passed, skipped } = self.origins.entry(origin).or_default();
        (*passed, skipped.0) = (hlc.max(*passed), hlc.max(skipped.0));
    }

    pub(super) fn encode(&self) -> String {
        let origins = self.origins.iter().flat_map(|(origin, OriginTimes { passed, skipped })| {
            [origin.get(), passed.get(), skipped.0.get(), skipped.1.get()]
        });
        join_numbers([self.until.get()].into_iter().chain(origins))
    }

    pub(super) fn decode(line: &str) -> Option<Self> {
        let numbers = split_numbers(line)?;
        let (until, origins) = numbers.split_first()?;
        let origins = origins.as_chunks::<4>().0.iter().take(MAX_KNOWN_CLUSTERS);
        let origins = origins.map(|&[origin, passed, from, to]| {
            let skipped = (Hlc::new(from), Hlc::new(to));
            (OriginTag::new(origin), OriginTimes { passed: Hlc::new(passed), skipped })
        });
        Some(Self { until: Hlc::new(*until), origins: origins.collect() })
    }
}

pub(super) fn join_numbers(numbers: impl Iterator<Item = u64>) -> String {
    numbers.map(|number| number.to_string()).collect::<Vec<_>>().join(" ")
}

pub(super) fn split_numbers(line: &str) -> Option<Vec<u64>> {
    line.split(' ').map(|word| word.parse().ok()).collect()
}
