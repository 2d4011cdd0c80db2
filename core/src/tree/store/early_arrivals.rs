//! [`EarlyArrivals`]: remembers which writes were applied before the writes that their origin had seen.
//!
//! This happens in an `eventual` tree, and when `on_stall` gives up waiting. Suppose that B overwrites a value from A,
//! and B's write reaches this site first. A's write then arrives, loses, and has not seen B's. That looks like a
//! conflict unless the state remembers that B had seen it.

use std::collections::VecDeque;

use crate::causal::VersionVector;
use crate::id::{Hlc, OriginTag, Version};
use crate::small_map::SmallMap;

/// The maximum number of steps, which take 16 bytes each. Without a step, a late write counts as a conflict.
const MAX_STEPS: usize = 65_536;

/// From the timestamp `from` on, a writer had seen the writes of another origin up to `seen`.
#[derive(Clone, Copy, Debug)]
struct Step {
    from: Hlc,
    seen: Hlc,
}

/// The dependencies of applied writes that this site has not received yet. Usually empty.
#[derive(Debug, Default)]
pub(super) struct EarlyArrivals {
    /// Rising steps, by writer and by the origin whose writes it had seen.
    steps: SmallMap<(OriginTag, OriginTag), VecDeque<Step>>,
    count: usize,
}

impl EarlyArrivals {
    /// Records the dependencies of a block that `frontier` does not cover. `first` is the block's first version, and
    /// `own` is this site, whose writes are never missing.
    pub(super) fn note(
        &mut self,
        first: Version,
        deps: &VersionVector,
        frontier: &VersionVector,
        own: OriginTag,
    ) {
        if self.count > 0 {
            self.forget_arrived(frontier);
        }
        for (cause, seen) in deps.iter().filter(|(cause, seen)| *cause != own && frontier.get(*cause) < *seen)
        {
            if self.count == MAX_STEPS {
                return;
            }
            let steps = self.steps.entry((first.origin, cause)).or_default();
            if steps.back().is_none_or(|last| last.seen < seen) {
                steps.push_back(Step { from: first.hlc, seen });
                self.count += 1;
            }
        }
    }

    fn forget_arrived(&mut self, frontier: &VersionVector) {
        self.steps.retain(|(_, cause), steps| {
            let arrived = steps.partition_point(|step| step.seen <= frontier.get(*cause));
            steps.drain(..arrived);
            self.count -= arrived;
            !steps.is_empty()
        });
    }

    /// Returns whether the writer of the version `applied` had seen the write that is arriving now.
    pub(super) fn had_seen(&self, applied: Version, arriving: Version) -> bool {
        let Some(steps) = self.steps.get(&(applied.origin, arriving.origin)) else { return false };
        let reached = steps.partition_point(|step| step.from <= applied.hlc);
        reached > 0 && steps[reached - 1].seen >= arriving.hlc
    }
}
