//! Keeps a clock that is far ahead from harming a site whose peers cannot confirm the time.
//!
//! A site with mailbox peers may really have been off for a month, so it must accept writes. But its heartbeats alone would
//! raise the ceiling, and after a correction of the clock every write would be a month ahead. So readings stay where they
//! were until something supports the wall clock: a write, the clock of a peer, or a day of running.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::HybridClock;
use super::judgement::FAR;

/// What is known about a long gap between the last reading and the wall clock.
#[derive(Debug, Default)]
pub(super) struct DowntimeGuard {
    is_enabled: AtomicBool,
    /// A time that has certainly been reached, or that a write has used.
    reached: AtomicU64,
    /// The time on the steady clock at which readings follow the wall clock again, or 0 while they do.
    held_until: AtomicU64,
}

impl HybridClock {
    /// Holds readings back after a gap of more than a day, until the wall clock is supported. Writes are not refused.
    pub fn guard_downtime(&self) {
        self.downtime.is_enabled.store(true, Ordering::Relaxed);
    }

    /// Records what the clock of a peer showed at some earlier time, in milliseconds since the Unix epoch.
    pub fn note_reached(&self, millis: u64) {
        self.downtime.reached.fetch_max(millis, Ordering::Relaxed);
    }

    /// Makes readings follow the wall clock, because a write needs the real time.
    pub(super) fn release_readings(&self, wall: u64) {
        // Every write passes here, and reading first keeps the cache line shared.
        let DowntimeGuard { is_enabled, reached, .. } = &self.downtime;
        if is_enabled.load(Ordering::Relaxed) && reached.load(Ordering::Relaxed) < wall {
            self.note_reached(wall);
        }
    }

    /// Returns the time that readings follow, given the judged time of the wall clock.
    pub(super) fn reading_millis(&self, wall: u64) -> u64 {
        let DowntimeGuard { is_enabled, reached, held_until } = &self.downtime;
        if !is_enabled.load(Ordering::Relaxed) || self.accepts {
            return wall;
        }
        let last = self.last().millis();
        let known = last.max(reached.load(Ordering::Relaxed));
        if last == 0 || wall <= known.saturating_add(FAR) {
            if held_until.load(Ordering::Relaxed) != 0 {
                held_until.store(0, Ordering::Relaxed);
            }
            return wall;
        }
        let steady = self.wall.steady_millis();
        match held_until.compare_exchange(0, steady + FAR, Ordering::Relaxed, Ordering::Relaxed) {
            Err(until) if steady >= until => wall,
            Err(_) => known,
            Ok(_) => {
                tracing::info!(
                    hours = (wall - known) / 3_600_000,
                    "the clock is far ahead of the last run; heartbeats wait for a write or for newer mail"
                );
                known
            }
        }
    }
}
