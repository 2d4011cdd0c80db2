//! [`Demands`]: decides which origins to request from relays because their writes have been missing for too long. Does
//! no I/O.
//!
//! A demand starts when a group has waited too long for an origin, or when a gap is overdue (see `gaps`). It ends when
//! the origin's direct link works again and nothing is missing. It also ends after a long period in which nothing was
//! missing and no relay forwarded the origin's writes.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_core::id::OriginTag;
use tidewire_core::small_map::SmallMap;
use tokio::time::Instant;

use crate::admission::gate::Waiting;

/// Once an origin's direct link is back, the demand ends after no group has waited for the origin for this long.
const SETTLED: Duration = Duration::from_secs(2);
/// An origin counts as unused after this time without a waiting group.
const UNUSED: Duration = Duration::from_mins(5);

/// A demand for an origin's writes.
#[derive(Debug)]
struct Demand {
    /// When the origin's writes were last missing.
    waited: Instant,
    /// When a relay last forwarded the origin's writes, or when the demand started.
    used: Instant,
    /// When the origin was last heard over its direct link.
    heard: Option<Instant>,
}

/// The origins whose writes are requested from relays.
#[derive(Debug)]
pub(crate) struct Demands {
    after: Option<Duration>,
    demands: SmallMap<OriginTag, Demand>,
}

impl Demands {
    /// Creates an empty set. `after` is how long a group waits before relays are asked, or `None` to never ask.
    pub(crate) fn new(after: Option<Duration>) -> Self {
        Self { after, demands: SmallMap::new() }
    }

    /// Changes how long a group waits before relays are asked. Zero ends all demands.
    pub(crate) fn set_delay(&mut self, after: Duration) {
        self.after = Some(after).filter(|after| !after.is_zero());
        if self.after.is_none() {
            self.demands.clear();
        }
    }

    /// Records that data from `origin` arrived, either over its direct link or through a relay.
    pub(crate) fn note_arrival(&mut self, origin: OriginTag, directly: bool, now: Instant) {
        let Some(demand) = self.demands.get_mut(&origin) else { return };
        if directly {
            demand.heard = Some(now);
        } else {
            demand.used = now;
        }
    }

    /// Returns whether any demand is active. If so, the result of `poll` can change just because time passes.
    pub(crate) fn is_asking(&self) -> bool {
        !self.demands.is_empty()
    }

    /// Starts or renews the demands for origins whose gaps are overdue.
    pub(crate) fn request(&mut self, origins: &BTreeSet<OriginTag>, now: Instant) {
        for origin in origins {
            self.demands.entry(*origin).or_insert(Demand { waited: now, used: now, heard: None }).waited =
                now;
        }
    }

    /// The origins to ask for now, given the groups that wait.
    pub(crate) fn poll<'a>(
        &mut self,
        waiting: impl Iterator<Item = &'a Waiting>,
        now: Instant,
    ) -> BTreeSet<OriginTag> {
        let Some(after) = self.after else { return BTreeSet::new() };
        for waiting in waiting {
            let due = now.duration_since(waiting.since) >= after;
            match self.demands.get_mut(&waiting.on) {
                Some(demand) => demand.waited = now,
                None if due => {
                    let demand = Demand { waited: now, used: now, heard: None };
                    self.demands.insert(waiting.on, demand);
                }
                None => {}
            }
        }
        self.demands.retain(|_, demand| {
            let returned = demand.heard.is_some_and(|heard| heard > demand.waited + SETTLED);
            let unused = now.duration_since(demand.waited.max(demand.used)) >= UNUSED;
            !returned && !unused
        });
        self.demands.keys().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use tidewire_core::id::Hlc;

    use super::*;

    const A: OriginTag = OriginTag::new(1);
    const B: OriginTag = OriginTag::new(2);
    const SECOND: Duration = Duration::from_secs(1);

    fn waits(since: Instant) -> Waiting {
        Waiting { origin: B, on: A, until: Hlc::new(7), since, bytes: 9, partners: Vec::new() }
    }

    #[tokio::test(start_paused = true)]
    async fn f15_neighbours_are_asked_once_a_wait_is_too_long_and_let_off_when_the_origin_is_back() {
        let (begin, mut demands) = (Instant::now(), Demands::new(Some(5 * SECOND)));
        let wait = waits(begin);
        assert!(demands.poll([&wait].into_iter(), begin + 4 * SECOND).is_empty() && !demands.is_asking());
        assert_eq!(demands.poll([&wait].into_iter(), begin + 5 * SECOND), [A].into());
        // Brought by a neighbour: nothing waits any more, and it goes on being asked for.
        demands.note_arrival(A, false, begin + 6 * SECOND);
        assert_eq!(demands.poll([].into_iter(), begin + 60 * SECOND), [A].into());
        demands.note_arrival(A, true, begin + 6 * SECOND);
        assert_eq!(
            demands.poll([].into_iter(), begin + 61 * SECOND),
            [A].into(),
            "heard before it had settled"
        );
        demands.note_arrival(A, true, begin + 62 * SECOND);
        assert!(demands.poll([].into_iter(), begin + 62 * SECOND).is_empty() && !demands.is_asking());
    }

    #[tokio::test(start_paused = true)]
    async fn what_nobody_needs_for_long_is_asked_for_no_more_and_what_is_used_is() {
        let (begin, mut demands) = (Instant::now(), Demands::new(Some(SECOND)));
        let wait = waits(begin);
        demands.poll([&wait].into_iter(), begin + SECOND);
        demands.note_arrival(A, false, begin + 200 * SECOND);
        assert_eq!(demands.poll([].into_iter(), begin + 400 * SECOND), [A].into());
        assert!(demands.poll([].into_iter(), begin + 500 * SECOND).is_empty());
        let mut never = Demands::new(None);
        assert!(never.poll([&wait].into_iter(), begin + 900 * SECOND).is_empty());
    }
}
