//! The faults of one direction between two sites.

use std::time::Duration;

use tokio::time::Instant;

use crate::random::Random;

/// The state of one direction between two clusters. The default is a perfect wire.
#[derive(Clone, Debug, Default)]
pub(super) struct Wire {
    /// Shortest and longest time on the way.
    pub(super) delay: (Duration, Duration),
    /// Bytes per second, or 0 for no limit.
    pub(super) rate: u64,
    /// When the frames of all links so far have passed the limit.
    pub(super) free_at: Option<Instant>,
    /// Since when nothing passes.
    pub(super) cut_since: Option<Instant>,
    /// Chance that a frame breaks its link instead of arriving.
    pub(super) break_chance: f64,
    /// Chance that a frame arrives twice.
    pub(super) repeat_chance: f64,
    /// Chance that a frame overtakes the one before it.
    pub(super) reorder_chance: f64,
}

impl Wire {
    /// Queues a frame of `bytes` for the limited rate, and returns when it has passed.
    pub(super) fn queue(&mut self, bytes: usize, now: Instant) -> Instant {
        let crossing = Duration::from_micros(bytes as u64 * 1_000_000 / self.rate);
        *self.free_at.insert(self.free_at.map_or(now, |at| at.max(now)) + crossing)
    }

    /// How long a frame is on the way this time.
    pub(super) fn draw_delay(&self, random: &Random) -> Duration {
        let (shortest, longest) = self.delay;
        let spread = u64::try_from(longest.saturating_sub(shortest).as_micros()).unwrap_or(u64::MAX);
        shortest + Duration::from_micros(random.below(spread.saturating_add(1)))
    }
}
