//! [`MemoryRelief`]: decides when a seed would help a peer whose memory is full. Does no I/O.
//!
//! A full peer stops at the first value of the log, so it never reaches the deletes after it. A seed contains only the
//! outcome of those records. It is worth sending once the local tree is smaller than the peer's.

use std::time::Duration;

use tokio::time::Instant;

/// How often the sizes are compared while the peer is full.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time between two attempts, unless the local tree has shrunk since the first.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// A seed must promise to free at least the peer's size divided by this, so that small deletes do not each cost a seed.
const LEAST_GAIN_DIVISOR: u64 = 32;

/// The state of the decision. It outlives sessions.
#[derive(Debug, Default)]
pub(crate) struct MemoryRelief {
    /// Whether the peer holds only some of the local keys, so that the two sizes cannot be compared.
    peer_holds_less: bool,
    /// The largest local size since the peer became full.
    peak_bytes: u64,
    /// The local size at the last attempt, and its time.
    last_attempt: Option<(u64, Instant)>,
    check_at: Option<Instant>,
    wants_seed: bool,
}

impl MemoryRelief {
    /// Returns whether the session should end, so that the next one sends a seed. `full_peer` is the size of the peer's
    /// tree if the peer is full and lacks records.
    pub(crate) fn is_due(
        &mut self,
        full_peer: Option<u64>,
        own_bytes: impl FnOnce() -> Option<u64>,
        now: Instant,
    ) -> bool {
        let Some((peer, own)) = full_peer.and_then(|peer| Some((peer, own_bytes()?))) else {
            (self.peak_bytes, self.check_at) = (0, None);
            return false;
        };
        if self.check_at.is_none_or(|at| at <= now) {
            self.check_at = Some(now + CHECK_INTERVAL);
        }
        self.peak_bytes = self.peak_bytes.max(own);
        let is_below = |bytes: u64| own.saturating_add(peer / LEAST_GAIN_DIVISOR) < bytes;
        let may_help = is_below(peer) || self.peer_holds_less && is_below(self.peak_bytes);
        let may_retry =
            self.last_attempt.is_none_or(|(bytes, at)| is_below(bytes) || at + RETRY_INTERVAL <= now);
        if may_help && may_retry {
            (self.last_attempt, self.wants_seed) = (Some((own, now)), true);
        }
        may_help && may_retry
    }

    /// Returns when to ask [`is_due`](Self::is_due) again, even if nothing happens on the link.
    pub(crate) fn check_at(&self) -> Option<Instant> {
        self.check_at
    }

    /// Starts a session, and returns whether it should send a seed.
    pub(crate) fn begin_session(&mut self, peer_holds_less: bool) -> bool {
        self.peer_holds_less = peer_holds_less;
        std::mem::take(&mut self.wants_seed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_is_offered_once_the_local_tree_is_clearly_smaller_and_not_again_without_a_reason() {
        let (mut relief, now) = (MemoryRelief::default(), Instant::now());
        assert!(!relief.is_due(None, || Some(0), now) && relief.check_at().is_none());
        for own in [9_000, 3_200, 3_100] {
            assert!(!relief.is_due(Some(3_200), || Some(own), now), "{own}");
        }
        assert_eq!(relief.check_at(), Some(now + CHECK_INTERVAL));
        assert!(!relief.begin_session(false));
        assert!(relief.is_due(Some(3_200), || Some(3_000), now));
        assert!(relief.begin_session(false) && !relief.begin_session(false));
        assert!(!relief.is_due(Some(3_200), || Some(3_000), now + CHECK_INTERVAL));
        assert!(relief.is_due(Some(3_200), || Some(2_000), now), "more was deleted");
        assert!(relief.is_due(Some(3_200), || Some(2_000), now + RETRY_INTERVAL));
    }

    #[test]
    fn a_peer_with_a_narrower_interest_is_offered_a_seed_when_the_local_tree_shrinks() {
        let (mut relief, now) = (MemoryRelief::default(), Instant::now());
        relief.begin_session(true);
        assert!(!relief.is_due(Some(3_200), || Some(90_000), now));
        assert!(relief.is_due(Some(3_200), || Some(80_000), now));
    }
}
