//! [`LoopGuard`]: blocks a link that sent this site's own writes back. The block gets longer each time, until the link
//! has worked correctly for a while. Does no I/O.
//!
//! Such a link is misconfigured, and its records would loop forever. If only the page were refused, the peer would keep
//! reconnecting and resending it.

use std::time::Duration;

use tokio::time::Instant;

/// The initial and maximum duration of a block.
const SHUT: (Duration, Duration) = (Duration::from_secs(30), Duration::from_mins(10));
/// How long a session must deliver data before it counts as healthy.
const PROVEN: Duration = Duration::from_secs(10);

/// The tripwire of one peer and tree.
#[derive(Debug, Default)]
pub(crate) struct LoopGuard {
    trips: u32,
    shut_until: Option<Instant>,
    entered: Option<Instant>,
}

impl LoopGuard {
    /// Records that this site's own writes came back. Returns how long the link is blocked.
    pub(crate) fn trip(&mut self, now: Instant) -> Duration {
        let shut = SHUT.0.saturating_mul(2_u32.saturating_pow(self.trips)).min(SHUT.1);
        self.trips = self.trips.saturating_add(1);
        self.shut_until = Some(now + shut);
        shut
    }

    /// How long the link is still shut, if it is.
    pub(crate) fn blocked(&self, now: Instant) -> Option<Duration> {
        self.shut_until.and_then(|until| until.checked_duration_since(now)).filter(|left| !left.is_zero())
    }

    /// A session was let in.
    pub(crate) fn entered(&mut self, now: Instant) {
        self.entered = Some(now);
    }

    /// Records that a session delivered data. Returns whether the link counts as healthy.
    pub(crate) fn note_delivery(&mut self, now: Instant) -> bool {
        let proven = self.trips == 0 || self.entered.is_some_and(|since| now.duration_since(since) >= PROVEN);
        if proven {
            (self.trips, self.shut_until) = (0, None);
        }
        proven
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn f13_each_trip_shuts_the_link_for_longer_until_a_session_has_proven_itself() {
        let (mut wire, mut now) = (LoopGuard::default(), Instant::now());
        assert!(wire.note_delivery(now), "nothing was ever wrong");
        for expected in [30, 60, 120, 240, 480, 600, 600] {
            wire.entered(now);
            assert_eq!(wire.trip(now).as_secs(), expected);
            assert_eq!(wire.blocked(now).map(|left| left.as_secs()), Some(expected));
            now += Duration::from_secs(expected);
            assert_eq!(wire.blocked(now), None);
        }
        wire.entered(now);
        assert!(!wire.note_delivery(now + Duration::from_secs(9)), "a page before the loop proves nothing");
        assert!(wire.note_delivery(now + PROVEN));
        assert_eq!(wire.trip(now).as_secs(), 30, "what is over is forgotten");
    }
}
