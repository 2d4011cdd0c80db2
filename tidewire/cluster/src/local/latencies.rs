//! [`Latencies`]: durations, and their quantiles.

use std::time::Duration;

use super::quantile::{QuantileMethod, quantile};

/// Measured durations, in nanoseconds.
#[derive(Clone, Debug, Default)]
pub struct Latencies(Vec<f64>);

impl Latencies {
    /// Records a duration.
    pub fn record(&mut self, took: Duration) {
        self.0.push(took.as_nanos() as f64);
    }

    /// Adds all durations of another set.
    pub fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Returns the number of durations.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether nothing has been measured.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the smallest duration that at least `share` of the samples do not exceed, or zero if there are none.
    pub fn quantile(&mut self, share: f64) -> Duration {
        let nanos = quantile(&mut self.0, share, QuantileMethod::NearestRank);
        Duration::from_nanos(nanos.unwrap_or_default() as u64)
    }
}

/// Converts a duration to fractional milliseconds.
pub fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1_000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quantile_is_a_measured_value() {
        let mut latencies = Latencies::default();
        assert_eq!(latencies.quantile(0.5), Duration::ZERO);
        for ms in (1..=100).rev() {
            latencies.record(Duration::from_millis(ms));
        }
        assert_eq!(latencies.quantile(0.5), Duration::from_millis(50));
        assert_eq!(latencies.quantile(0.99), Duration::from_millis(99));
        assert_eq!(latencies.quantile(1.0), Duration::from_millis(100));
    }
}
