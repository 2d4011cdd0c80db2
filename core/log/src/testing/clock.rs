//! [`TestClock`]: a wall clock that follows Tokio's time or stands still, and that a test can move.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use crate::clock::WallClock;

/// A wall clock for tests. Its steady reading equals the wall time until one of the two is shifted.
#[derive(Debug, Default)]
pub struct TestClock {
    /// `None` for a clock that stands still.
    began: Option<Instant>,
    start_millis: AtomicU64,
    wall_offset: AtomicI64,
    steady_offset: AtomicU64,
}

impl TestClock {
    /// A clock that shows `millis` now, and follows Tokio's time, which may be paused.
    pub fn running(millis: u64) -> Self {
        Self::since(Instant::now(), millis)
    }

    /// A running clock that showed `millis` at the instant `began`.
    pub fn since(began: Instant, millis: u64) -> Self {
        Self { began: Some(began), ..Self::stopped(millis) }
    }

    /// A clock that shows `millis` until it is set.
    pub fn stopped(millis: u64) -> Self {
        Self { start_millis: millis.into(), ..Self::default() }
    }

    /// Returns a clock with the same start and pace, which is shifted on its own.
    pub fn fork(&self) -> Self {
        Self { began: self.began, ..Self::stopped(self.start_millis.load(Ordering::Relaxed)) }
    }

    /// Sets both readings of a stopped clock, so that no jump can be detected.
    pub fn set(&self, millis: u64) {
        self.start_millis.store(millis, Ordering::Relaxed);
    }

    /// Makes only the wall time jump.
    pub fn shift_wall(&self, millis: i64) {
        self.wall_offset.fetch_add(millis, Ordering::Relaxed);
    }

    /// Advances only the steady reading, for example to end a lease.
    pub fn skip(&self, time: Duration) {
        self.steady_offset.fetch_add(time.as_millis() as u64, Ordering::Relaxed);
    }

    fn unshifted(&self) -> u64 {
        let elapsed = self.began.map_or(0, |began| began.elapsed().as_millis() as u64);
        self.start_millis.load(Ordering::Relaxed) + elapsed
    }
}

impl WallClock for TestClock {
    fn now_millis(&self) -> u64 {
        self.unshifted().saturating_add_signed(self.wall_offset.load(Ordering::Relaxed))
    }

    fn steady_millis(&self) -> u64 {
        self.unshifted() + self.steady_offset.load(Ordering::Relaxed)
    }
}
