//! [`Backoff`]: decides how long to wait after a failed run and when to log the failure. It does no I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::random::Random;

/// The interval at which repeated failures are logged.
const COMPLAINT_EVERY: Duration = Duration::from_secs(30);

/// The settings for exponential backoff between runs.
///
/// Later versions may add fields, so create it with `..Default::default()`.
#[derive(Clone, Debug)]
pub struct BackoffSettings {
    /// The first wait. Default 100 ms.
    pub first: Duration,
    /// The longest wait. Each wait is twice the previous one, up to this limit. Default 30 s.
    pub most: Duration,
    /// The maximum random change to a wait, in percent, so that consumers of one destination do not all retry at once.
    /// Default 20.
    pub jitter_percent: u32,
}

impl Default for BackoffSettings {
    fn default() -> Self {
        Self { first: Duration::from_millis(100), most: Duration::from_secs(30), jitter_percent: 20 }
    }
}

/// Counts consecutive failures and computes the wait after each.
#[derive(Debug)]
pub struct Backoff {
    settings: BackoffSettings,
    failures: u32,
    complained_at: Option<Instant>,
}

impl Backoff {
    /// Creates a backoff with no failures.
    pub fn new(settings: BackoffSettings) -> Self {
        Self { settings, failures: 0, complained_at: None }
    }

    /// Returns the number of failures since the last [`reset`](Self::reset).
    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Resets the failure count. Call it after making progress.
    pub fn reset(&mut self) {
        self.failures = 0;
    }

    /// Resets the failure count if `run` exceeds the longest wait, so that a new failure counts as unrelated.
    pub fn reset_after(&mut self, run: Duration) {
        if run > self.settings.most {
            self.reset();
        }
    }

    /// Counts a failure and returns how long to wait.
    pub fn failed(&mut self, random: &Random) -> Duration {
        let doubled =
            2_u32.checked_pow(self.failures).and_then(|factor| self.settings.first.checked_mul(factor));
        let wait = doubled.unwrap_or(self.settings.most).min(self.settings.most);
        self.failures = self.failures.saturating_add(1);
        let jitter = u64::from(self.settings.jitter_percent.min(100));
        let percent = 100 - jitter + random.below(2 * jitter + 1);
        wait * u32::try_from(percent).expect("at most 200") / 100
    }

    /// Returns whether to log a failure at `now`. The first failure is logged, and then one every 30 s.
    pub fn complains(&mut self, now: Instant) -> bool {
        let due = self.failures <= 1
            || self.complained_at.is_none_or(|last| now.duration_since(last) >= COMPLAINT_EVERY);
        if due {
            self.complained_at = Some(now);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_up_to_the_bound_and_stay_within_the_jitter() {
        let random = Random::from_seed(1);
        let mut backoff = Backoff::new(BackoffSettings::default());
        for expected in [100, 200, 400, 800, 1_600, 3_200, 6_400, 12_800, 25_600, 30_000, 30_000] {
            let wait = backoff.failed(&random).as_millis();
            assert!((expected * 8 / 10..=expected * 12 / 10).contains(&wait), "{wait} for {expected}");
        }
        for _ in 0..100 {
            assert!(backoff.failed(&random) <= Duration::from_secs(36));
        }
        backoff.reset_after(Duration::from_secs(1));
        assert!(backoff.failures() > 0);
        backoff.reset_after(Duration::from_secs(31));
        assert!(backoff.failed(&random) <= Duration::from_millis(120));
    }

    #[tokio::test(start_paused = true)]
    async fn one_line_at_once_and_then_one_in_thirty_seconds() {
        let random = Random::from_seed(1);
        let mut backoff = Backoff::new(BackoffSettings::default());
        let mut lines = Vec::new();
        let start = Instant::now();
        for second in 0..100 {
            backoff.failed(&random);
            if backoff.complains(start + Duration::from_secs(second)) {
                lines.push(second);
            }
        }
        assert_eq!(lines, [0, 30, 60, 90]);
    }
}
