//! [`Pulse`]: the moments at which links send the progress that nobody is waiting for. Does no I/O.

use std::time::Duration;

use tokio::time::Instant;

/// The pulses of a site. All its links use the same moments. The frames of its trees then share packets, and if the site
/// dies, all its peers have nearly the same last timestamp from it.
#[derive(Clone, Copy, Debug)]
pub struct Pulse {
    start: Instant,
}

impl Pulse {
    /// The time between two pulses. A receiver reports a link that has been silent for 10 s, and gRPC pings it then.
    pub const INTERVAL: Duration = Duration::from_secs(8);

    /// Creates the pulses of a site that started at `start`.
    pub fn new(start: Instant) -> Self {
        Self { start }
    }

    /// Returns the first pulse that is later than `now`.
    pub fn next_after(self, now: Instant) -> Instant {
        let interval = Self::INTERVAL.as_secs();
        self.start + Duration::from_secs((now.duration_since(self.start).as_secs() / interval + 1) * interval)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_that_ask_at_different_times_get_the_same_moments() {
        let start = Instant::now();
        let pulse = Pulse::new(start);
        for offset in [Duration::ZERO, Duration::from_nanos(1), Duration::from_nanos(7_999_999_999)] {
            assert_eq!(pulse.next_after(start + offset), start + Pulse::INTERVAL);
            assert_eq!(pulse.next_after(start + 3 * Pulse::INTERVAL + offset), start + 4 * Pulse::INTERVAL);
        }
    }
}
