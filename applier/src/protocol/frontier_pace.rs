//! [`FrontierPace`]: decides which entries of the frontier an acknowledgement carries. Does no I/O.
//!
//! Every heartbeat of every peer raises the frontier. Acknowledging each of them on every link would make the traffic of
//! a mesh grow with the cube of its size. So the entries of origins that a link does not carry wait for the reply to
//! the peer's next pulse. While a site asks for fresh progress, they are collected only for a moment, and not at all if they
//! cover a new write.

use std::time::Duration;

use tidewire_core::causal::VersionVector;
use tidewire_core::id::{Hlc, OriginTag};
use tidewire_core::tree::Progress;
use tokio::time::Instant;

/// The time for which entries are collected, for each origin and at most.
const DELAY_PER_ORIGIN: Duration = Duration::from_millis(100);
const MAX_DELAY: Duration = Duration::from_secs(1);

/// The frontier as one session acknowledges it.
#[derive(Debug)]
pub(crate) struct FrontierPace {
    released: VersionVector,
    /// When all entries were last released.
    complete_at: Instant,
    due_at: Option<Instant>,
    /// Whether a pulse of the peer has arrived since the last release.
    has_pulse: bool,
    awaits_pulse: bool,
}

impl FrontierPace {
    /// Starts with the frontier in the Welcome.
    pub(crate) fn new(frontier: VersionVector, now: Instant) -> Self {
        Self { released: frontier, complete_at: now, due_at: None, has_pulse: false, awaits_pulse: false }
    }

    /// Returns when to acknowledge again, if an entry is held back.
    pub(crate) fn due_at(&self) -> Option<Instant> {
        self.due_at
    }

    /// Returns whether an entry is held back until the peer's next pulse.
    pub(crate) fn awaits_pulse(&self) -> bool {
        self.awaits_pulse
    }

    /// Notes a heartbeat for the peer's own writes.
    pub(crate) fn note_pulse(&mut self) {
        self.has_pulse = true;
    }

    /// Returns the frontier to acknowledge now on a link that pulses.
    pub(crate) fn release_at_pulse(
        &mut self,
        progress: &Progress,
        is_carried: impl Fn(OriginTag) -> bool,
    ) -> &VersionVector {
        let has_pulse = std::mem::take(&mut self.has_pulse);
        (self.due_at, self.awaits_pulse) = (None, false);
        for (origin, hlc) in progress.frontier.iter() {
            let released = self.released.get(origin);
            // The peer keeps an origin's log for this site only once it knows that this site receives that origin.
            let is_first = released == Hlc::ZERO;
            if has_pulse || is_first || is_carried(origin) {
                self.released.raise(origin, hlc);
            } else {
                self.awaits_pulse |= hlc > released;
            }
        }
        &self.released
    }

    /// Returns the frontier to acknowledge now on a link that does not wait for pulses.
    pub(crate) fn release(
        &mut self,
        progress: &Progress,
        is_carried: impl Fn(OriginTag) -> bool,
        now: Instant,
    ) -> &VersionVector {
        let origins = u32::try_from(progress.frontier.len()).unwrap_or(u32::MAX);
        let due_at = self.complete_at + DELAY_PER_ORIGIN.saturating_mul(origins).min(MAX_DELAY);
        (self.due_at, self.has_pulse, self.awaits_pulse) = (None, false, false);
        for (origin, hlc) in progress.frontier.iter() {
            let released = self.released.get(origin);
            if hlc <= released {
                continue;
            }
            let marks = progress.watermarks.origin(origin);
            let has_new_write = marks.is_some_and(|marks| marks.iter().any(|(_, mark)| mark.hlc > released));
            if is_carried(origin) || has_new_write {
                self.released.raise(origin, hlc);
            } else if now >= due_at {
                self.released.raise(origin, hlc);
                self.complete_at = now;
            } else {
                self.due_at = Some(due_at);
            }
        }
        &self.released
    }
}

#[cfg(test)]
mod tests {
    use tidewire_core::causal::OriginMarks;
    use tidewire_core::id::{Incarnation, Offset, PartitionId};

    use super::*;

    #[test]
    fn only_the_heartbeats_of_other_origins_wait() {
        let ([peer, writer, idle], now) = ([1, 2, 3].map(OriginTag::new), Instant::now());
        let frontier = |hlcs: [u64; 3]| -> VersionVector {
            [peer, writer, idle].into_iter().zip(hlcs.map(Hlc::new)).collect()
        };
        let mut pace = FrontierPace::new(frontier([5, 5, 5]), now);
        let mut progress = Progress { frontier: frontier([9, 9, 9]), ..Progress::default() };
        let mut marks = OriginMarks::new(Incarnation::new(1), 1);
        marks.advance(PartitionId::new(0), Offset::new(1), Hlc::new(7));
        progress.watermarks.insert(writer, marks);
        assert_eq!(*pace.release(&progress, |origin| origin == peer, now), frontier([9, 9, 5]));

        let due_at = pace.due_at().expect("an entry is held back");
        assert_eq!(due_at - now, 3 * DELAY_PER_ORIGIN);
        assert_eq!(*pace.release(&progress, |origin| origin == peer, due_at), frontier([9, 9, 9]));
        assert_eq!(pace.due_at(), None);
    }

    #[test]
    fn other_origins_wait_for_the_pulse_except_for_their_first_timestamp() {
        let [peer, known, new] = [1, 2, 3].map(OriginTag::new);
        let frontier = |hlcs: [u64; 3]| -> VersionVector {
            [peer, known, new].into_iter().zip(hlcs.map(Hlc::new)).collect()
        };
        let mut pace = FrontierPace::new(frontier([5, 5, 0]), Instant::now());
        let progress = Progress { frontier: frontier([9, 9, 9]), ..Progress::default() };
        assert_eq!(*pace.release_at_pulse(&progress, |origin| origin == peer), frontier([9, 5, 9]));
        assert!(pace.awaits_pulse() && pace.due_at().is_none());

        pace.note_pulse();
        assert_eq!(*pace.release_at_pulse(&progress, |origin| origin == peer), frontier([9, 9, 9]));
        assert!(!pace.awaits_pulse());
    }
}
