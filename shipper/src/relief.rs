//! [`MemoryRelief`]: decides when a seed would help a peer whose memory is full. Does no I/O.
//!
//! A full peer stops at the first value of the log, so it never reaches the deletes after it. A seed contains only the
//! outcome of those records. It is worth sending once the local tree is smaller than the peer's.

use std::time::Duration;

use tidewire_core::id::Lsn;
use tokio::time::Instant;

/// How long a full peer must have applied nothing. It often makes room by itself, for example by moving values to disk.
const STUCK_AFTER: Duration = Duration::from_secs(10);
/// How often the sizes are compared while the peer is full.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time before the first repetition of an attempt, unless the local tree shrinks in the meantime.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// How often that time doubles, which makes it about an hour. A seed never helps a peer that is larger because of writes
/// that have not arrived here, and each attempt transfers the whole tree.
const MOST_DOUBLINGS: u32 = 7;
/// A seed must promise to free at least the peer's size divided by this, so that small deletes do not each cost a seed.
const LEAST_GAIN_DIVISOR: u64 = 32;

/// The state of the decision. It outlives sessions.
#[derive(Debug, Default)]
pub(crate) struct MemoryRelief {
    /// Whether the peer holds only some of the local keys, so that the two sizes cannot be compared.
    peer_holds_less: bool,
    /// The position at which the peer was last full, and when it was first full there.
    full_since: Option<(Lsn, Instant)>,
    /// The largest local size since the peer became full.
    peak_bytes: u64,
    /// The local size at the last attempt, and its time.
    last_attempt: Option<(u64, Instant)>,
    /// How often the attempt was repeated without the local tree shrinking.
    repetitions: u32,
    check_at: Option<Instant>,
    wants_seed: bool,
}

impl MemoryRelief {
    /// Returns whether the session should end, so that the next one sends a seed. `full_peer` is the size of the peer's
    /// tree and the position that it has acknowledged, if the peer is full and lacks records.
    pub(crate) fn is_due(
        &mut self,
        full_peer: Option<(u64, Lsn)>,
        own_bytes: impl FnOnce() -> Option<u64>,
        now: Instant,
    ) -> bool {
        let Some(((peer, position), own)) = full_peer.and_then(|peer| Some((peer, own_bytes()?))) else {
            (self.peak_bytes, self.check_at) = (0, None);
            return false;
        };
        if self.check_at.is_none_or(|check_at| check_at <= now) {
            self.check_at = Some(now + CHECK_INTERVAL);
        }
        self.peak_bytes = self.peak_bytes.max(own);
        let is_below = |bytes: u64| own.saturating_add(peer / LEAST_GAIN_DIVISOR) < bytes;
        let may_help = is_below(peer) || self.peer_holds_less && is_below(self.peak_bytes);
        self.full_since.take_if(|(earlier, _)| *earlier != position);
        let (_, since) = *self.full_since.get_or_insert((position, now));
        if !may_help || now < since + STUCK_AFTER {
            return false;
        }
        let wait = RETRY_INTERVAL * 2_u32.pow(self.repetitions.min(MOST_DOUBLINGS));
        self.repetitions = match self.last_attempt.filter(|(bytes, _)| !is_below(*bytes)) {
            Some((_, attempted_at)) if now < attempted_at + wait => return false,
            Some((_, attempted_at)) if now < attempted_at + wait * 4 => self.repetitions.saturating_add(1),
            // The tree has shrunk, or no seed was needed for a long time.
            _ => 0,
        };
        (self.last_attempt, self.wants_seed) = (Some((own, now)), true);
        true
    }

    /// Returns when to ask [`is_due`](Self::is_due) again, even if nothing happens on the link.
    pub(crate) fn check_at(&self) -> Option<Instant> {
        self.check_at
    }

    /// Returns whether the next session should send a seed.
    pub(crate) fn wants_seed(&self) -> bool {
        self.wants_seed
    }

    /// Starts a session, which uses up the wish for a seed.
    pub(crate) fn begin_session(&mut self, peer_holds_less: bool) {
        (self.peer_holds_less, self.wants_seed) = (peer_holds_less, false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL: Option<(u64, Lsn)> = Some((3_200, Lsn::ZERO));

    /// Returns the state for a peer that has been full for long enough, and the current time.
    fn stuck() -> (MemoryRelief, Instant) {
        let since = Instant::now();
        (
            MemoryRelief { full_since: Some((Lsn::ZERO, since)), ..MemoryRelief::default() },
            since + STUCK_AFTER,
        )
    }

    /// Starts a session, and returns whether it sends a seed.
    fn begins_with_seed(relief: &mut MemoryRelief) -> bool {
        let wants_seed = relief.wants_seed();
        relief.begin_session(false);
        wants_seed
    }

    #[test]
    fn a_peer_that_is_often_full_but_makes_progress_gets_no_seed() {
        let (mut relief, start) = (MemoryRelief::default(), Instant::now());
        for second in 0..600 {
            let full = Some((3_200, Lsn::new(second / 9)));
            assert!(!relief.is_due(full, || Some(0), start + Duration::from_secs(second)), "{second}");
        }
    }

    #[test]
    fn a_new_session_does_not_prolong_the_wait_of_a_stuck_peer() {
        let (mut relief, start) = (MemoryRelief::default(), Instant::now());
        assert!(!relief.is_due(FULL, || Some(0), start) && !begins_with_seed(&mut relief));
        assert!(!relief.is_due(None, || Some(0), start + CHECK_INTERVAL));
        assert!(relief.is_due(FULL, || Some(0), start + STUCK_AFTER));
    }

    #[test]
    fn a_seed_is_offered_once_the_local_tree_is_clearly_smaller_and_not_again_without_a_reason() {
        let (mut relief, now) = stuck();
        assert!(!relief.is_due(None, || Some(0), now) && relief.check_at().is_none());
        for own in [9_000, 3_200, 3_100] {
            assert!(!relief.is_due(FULL, || Some(own), now), "{own}");
        }
        assert_eq!(relief.check_at(), Some(now + CHECK_INTERVAL));
        assert!(!begins_with_seed(&mut relief));
        assert!(relief.is_due(FULL, || Some(3_000), now));
        assert!(begins_with_seed(&mut relief) && !begins_with_seed(&mut relief));
        assert!(!relief.is_due(FULL, || Some(3_000), now + CHECK_INTERVAL));
        assert!(relief.is_due(FULL, || Some(2_000), now), "more was deleted");
        assert!(relief.is_due(FULL, || Some(2_000), now + RETRY_INTERVAL));
    }

    #[test]
    fn seeds_that_do_not_help_become_rare_but_a_delete_is_offered_at_once() {
        let (mut relief, start) = stuck();
        let at = |seconds: u64| start + Duration::from_secs(seconds);
        let attempts: Vec<u64> =
            (0..12_000).filter(|second| relief.is_due(FULL, || Some(2_000), at(*second))).collect();
        assert_eq!(attempts, [0, 30, 90, 210, 450, 930, 1_890, 3_810, 7_650, 11_490]);
        assert!(relief.is_due(FULL, || Some(1_000), at(12_000)));
        assert!(relief.is_due(FULL, || Some(1_000), at(12_030)));
    }

    #[test]
    fn a_peer_with_a_narrower_interest_is_offered_a_seed_when_the_local_tree_shrinks() {
        let (mut relief, now) = stuck();
        relief.begin_session(true);
        assert!(!relief.is_due(FULL, || Some(90_000), now));
        assert!(relief.is_due(FULL, || Some(80_000), now));
    }
}
