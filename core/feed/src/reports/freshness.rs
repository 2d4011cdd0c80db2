//! [`Freshness`]: whether any site needs the progress of a tree sooner than at the next [pulse](super::Pulse).
//!
//! Whatever waits for other sites makes a request here. The tree's links then send their heartbeats, acknowledgements
//! and reports without waiting for the pulse, and pass the request on to their peers. A request ends by itself, so a
//! site that crashes leaves nothing behind.

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use crate::latest::{Follower, Latest};

/// How long a request lasts.
const LIFETIME: Duration = Duration::from_secs(60);
/// A request that is younger than this is not renewed, so that frequent requests cost nothing.
const RENEW_AFTER: Duration = Duration::from_secs(20);
/// How much later than the peer's a request must end to be sent to it. A request that has gone round a ring ends later
/// by the time that this took, and must stop there.
const ECHO_TOLERANCE: Duration = Duration::from_secs(15);
/// What a request loses on each link, so that it also ends in a ring that takes longer than the tolerance.
const HOP_COST: Duration = Duration::from_secs(1);

/// The requests for fresh progress in one tree, from this site and from others.
#[derive(Debug)]
pub struct Freshness {
    until: Latest<Option<Instant>>,
}

impl Default for Freshness {
    fn default() -> Self {
        Self { until: Latest::new(None) }
    }
}

impl Freshness {
    /// How long a wait lasts before it makes a request. Most waits end sooner, because their write is already on its way.
    pub const WAIT_DELAY: Duration = Duration::from_millis(100);

    /// Asks all sites for fresh progress during the next 40 to 60 seconds.
    pub fn request(&self) {
        let until = Instant::now() + LIFETIME;
        if self.until.get().is_none_or(|known| known + RENEW_AFTER <= until) {
            self.extend(until);
        }
    }

    /// Makes requests from `start` on, until the future is dropped.
    pub async fn request_from(&self, start: Instant) -> Infallible {
        sleep_until(start).await;
        loop {
            self.request();
            sleep(RENEW_AFTER).await;
        }
    }

    /// Returns whether a request is in force.
    pub fn is_requested(&self, now: Instant) -> bool {
        self.until.get().is_some_and(|until| now < until)
    }

    fn extend(&self, until: Instant) {
        self.until.modify(|known| *known = (*known).max(Some(until)));
    }

    /// Returns the state of a new link, whose peer knows of no request.
    pub(crate) fn link(&self) -> FreshnessLink {
        FreshnessLink { changes: self.until.follow(), peer_until: None }
    }
}

/// Passes requests over one end of a link. Only the remaining time travels, because the clocks of sites differ.
#[derive(Debug)]
pub(crate) struct FreshnessLink {
    pub(crate) changes: Follower<Option<Instant>>,
    /// The end of the latest request that has crossed the link in either direction.
    peer_until: Option<Instant>,
}

impl FreshnessLink {
    /// Takes a request of the peer.
    pub(crate) fn receive(&mut self, freshness: &Freshness, remaining: Duration, now: Instant) {
        let until = now + remaining.min(LIFETIME).saturating_sub(HOP_COST);
        self.peer_until = self.peer_until.max(Some(until));
        freshness.extend(until);
    }

    /// Returns the remaining time of a request that the peer does not know yet, and counts it as sent.
    pub(crate) fn take_unsent(&mut self, now: Instant) -> Option<Duration> {
        let until = self.changes.get_and_mark_seen().filter(|until| now < *until)?;
        if self.peer_until.is_some_and(|known| until < known + ECHO_TOLERANCE) {
            return None;
        }
        self.peer_until = Some(until);
        Some(until - now)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn frequent_requests_cross_a_link_once_in_twenty_seconds() {
        let freshness = Freshness::default();
        let (mut link, mut sent_at) = (freshness.link(), Vec::new());
        for second in 0..50 {
            freshness.request();
            sent_at.extend(link.take_unsent(Instant::now()).map(|remaining| (second, remaining)));
            advance(SECOND).await;
        }
        assert_eq!(sent_at, [0, 20, 40].map(|second| (second, LIFETIME)));
        assert!(freshness.is_requested(Instant::now() + 49 * SECOND));
        assert!(!freshness.is_requested(Instant::now() + 50 * SECOND));
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_is_passed_on_with_its_remaining_time_and_only_once() {
        let freshness = Freshness::default();
        let (mut incoming, mut outgoing, now) = (freshness.link(), freshness.link(), Instant::now());
        incoming.receive(&freshness, 30 * SECOND, now);
        assert_eq!(incoming.take_unsent(now), None);
        assert_eq!(outgoing.take_unsent(now + SECOND), Some(28 * SECOND));

        incoming.receive(&freshness, 29 * SECOND, now + 5 * SECOND);
        assert_eq!(outgoing.take_unsent(now + 5 * SECOND), None, "it has gone round a ring");
        assert_eq!(freshness.link().take_unsent(now + 34 * SECOND), None, "it has ended");

        incoming.receive(&freshness, Duration::MAX, now);
        assert!(!freshness.is_requested(now + LIFETIME), "a peer cannot ask for longer");
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_ends_in_a_ring_of_slow_lines() {
        let freshness = Freshness::default();
        let (mut incoming, mut outgoing) = (freshness.link(), freshness.link());
        freshness.request();
        for _ in 0..100 {
            let Some(remaining) = outgoing.take_unsent(Instant::now()) else { return };
            advance(20 * SECOND).await;
            incoming.receive(&freshness, remaining, Instant::now());
        }
        panic!("the request is still going round");
    }
}
