//! [`CopyWindow`]: how far a copy may be ahead of its sink, so that later changes wait only for a moment. Does no I/O.

use std::time::Duration;

/// The time that a block may wait behind others, in addition to the shortest delivery of the run.
const QUEUE_TIME: Duration = Duration::from_secs(1);
const MIN_BYTES: u64 = 32 << 10;
/// A short queue says little about a long one, so the window grows to at most this multiple of what has been tried.
const MAX_GROWTH: f64 = 4.0;

#[derive(Debug)]
pub(super) struct CopyWindow {
    /// The size that the undelivered blocks may have.
    pub(super) bytes: u64,
    /// This part of a delay does not depend on the queue. It is long if the sink runs on another site.
    shortest_delay: Duration,
}

impl Default for CopyWindow {
    fn default() -> Self {
        Self { bytes: MIN_BYTES, shortest_delay: Duration::MAX }
    }
}

impl CopyWindow {
    /// Notes that a block was delivered after `delay`. With it, the undelivered blocks had `queued` bytes.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "an estimate of a size")]
    pub(super) fn note_delivery(&mut self, queued: u64, delay: Duration) {
        self.shortest_delay = self.shortest_delay.min(delay);
        let factor = (self.shortest_delay + QUEUE_TIME).div_duration_f64(delay).min(MAX_GROWTH);
        let fitting = (queued as f64 * factor) as u64;
        self.bytes = fitting.max(if factor < 1.0 { MIN_BYTES } else { self.bytes });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_holds_a_few_seconds_of_work_for_any_sink() {
        for (bytes_per_second, round_trip) in [(5e4, 0.0), (1e8, 0.01), (1e7, 3.0)] {
            let mut window = CopyWindow::default();
            for slowdown in [1.0, 2.0] {
                let rate = bytes_per_second / slowdown;
                for _ in 0..100 {
                    let delay = round_trip + window.bytes as f64 / rate;
                    window.note_delivery(window.bytes, Duration::from_secs_f64(delay));
                }
                let seconds = window.bytes as f64 / rate;
                assert!((0.9..2.0).contains(&seconds), "{seconds} s at {rate} bytes per second");
            }
        }
    }
}
