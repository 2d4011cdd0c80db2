//! [`Pace`]: a timer whose interval doubles each time it is used.

use std::time::Duration;

use tokio::time::Instant;

/// Spaces out retries and idle messages.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pace {
    shortest: Duration,
    longest: Duration,
    interval: Duration,
    due: Instant,
}

impl Pace {
    /// Creates a timer that is due now.
    pub(crate) fn new(shortest: Duration, longest: Duration) -> Self {
        let shortest = shortest.min(longest);
        Self { shortest, longest, interval: shortest, due: Instant::now() }
    }

    pub(crate) fn due(&self) -> Instant {
        self.due
    }

    pub(crate) fn is_due(&self) -> bool {
        self.due <= Instant::now()
    }

    /// Starts the next interval, and doubles the one after it.
    pub(crate) fn delay(&mut self) {
        self.due = Instant::now() + self.interval;
        self.interval = self.interval.saturating_mul(2).min(self.longest);
    }

    /// Returns to the shortest interval, and shortens the current one to it.
    pub(crate) fn shorten(&mut self) {
        self.interval = self.shortest;
        self.due = self.due.min(Instant::now() + self.shortest);
    }

    /// Returns to the shortest interval, and is due now.
    pub(crate) fn reset(&mut self) {
        *self = Self::new(self.shortest, self.longest);
    }
}
