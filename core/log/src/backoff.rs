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

impl BackoffSettings {
    /// Returns the wait, without jitter, after a failure that follows `earlier_failures` others.
    pub fn wait_after(&self, earlier_failures: u32) -> Duration {
        doubled(self.first, earlier_failures, self.most)
    }
}

fn doubled(wait: Duration, times: u32, most: Duration) -> Duration {
    2_u32.checked_pow(times).and_then(|factor| wait.checked_mul(factor)).unwrap_or(most).min(most)
}

/// Counts consecutive failures and computes the wait after each.
#[derive(Debug)]
pub struct Backoff {
    settings: BackoffSettings,
    failures: u32,
    /// A wait that was [shortened](Self::shorten), and the number of failures before it. Later waits double from there.
    shortened: Option<(Duration, u32)>,
    complained_at: Option<Instant>,
}

impl Backoff {
    /// Creates a backoff with no failures.
    pub fn new(settings: BackoffSettings) -> Self {
        Self { settings, failures: 0, shortened: None, complained_at: None }
    }

    /// Returns the number of failures since the last [`reset`](Self::reset).
    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Resets the failure count. Call it after making progress.
    pub fn reset(&mut self) {
        (self.failures, self.shortened) = (0, None);
    }

    /// Resets the failure count if `run` exceeds the longest wait, so that a new failure counts as unrelated.
    pub fn reset_after(&mut self, run: Duration) {
        if run > self.settings.most {
            self.reset();
        }
    }

    /// Counts a failure and returns how long to wait.
    pub fn failed(&mut self, random: &Random) -> Duration {
        let wait = self.failed_without_jitter();
        let jitter = u64::from(self.settings.jitter_percent.min(100));
        let percent = 100 - jitter + random.below(2 * jitter + 1);
        wait * u32::try_from(percent).expect("at most 200") / 100
    }

    /// Like [`failed`](Self::failed), but draws no random number.
    pub(crate) fn failed_without_jitter(&mut self) -> Duration {
        let wait = self.next_wait();
        self.failures = self.failures.saturating_add(1);
        wait
    }

    /// Lowers the next wait to `limit` if it is longer.
    pub(crate) fn shorten(&mut self, limit: Duration) {
        self.shortened = Some((self.next_wait().min(limit), self.failures));
    }

    fn next_wait(&self) -> Duration {
        let (wait, failures_before) = self.shortened.unwrap_or((self.settings.first, 0));
        doubled(wait, self.failures - failures_before, self.settings.most)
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

    #[test]
    fn waits_double_from_a_shortened_one_until_a_reset() {
        let (settings, limit) = (BackoffSettings::default(), Duration::from_millis(250));
        let mut backoff = Backoff::new(settings.clone());
        let waits = [true, false, false, false, true, true, false, false].map(|shortens| {
            if shortens {
                backoff.shorten(limit);
            }
            backoff.failed_without_jitter().as_millis()
        });
        assert_eq!(waits, [100, 200, 400, 800, 250, 250, 500, 1_000]);
        backoff.reset();
        for earlier_failures in 0..100 {
            assert_eq!(backoff.failed_without_jitter(), settings.wait_after(earlier_failures));
        }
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
