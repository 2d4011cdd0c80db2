//! [`RequestLatencies`]: how long the recent requests of clients took, for the status.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use tokio::time::Instant;

use crate::status::LatencyStatus;

/// The number of minutes that count as recent, including the current one.
const MINUTES: u64 = 5;
/// With this many buckets for each doubling, the middle of a bucket is within 10% of its ends.
const BUCKETS_PER_DOUBLING: f64 = 4.0;
/// The buckets reach from a microsecond to over four minutes.
const BUCKETS: usize = 112;

/// The recent requests of each protocol.
#[derive(Default)]
pub struct RequestLatencies {
    /// The reads and writes of the HTTP API.
    pub api: RecentDurations,
    /// The commands of the Redis port.
    pub redis: RecentDurations,
}

impl RequestLatencies {
    /// Summarizes the protocols that have had requests.
    pub(crate) fn status(&self) -> BTreeMap<String, LatencyStatus> {
        let protocols = [("http", &self.api), ("redis", &self.redis)].into_iter();
        protocols.filter_map(|(name, recent)| Some((name.to_owned(), recent.status()?))).collect()
    }
}

/// A ring of histograms, one for each minute. It takes no lock, and may miss a few requests as a minute begins.
pub struct RecentDurations {
    created: Instant,
    /// The number of each minute, and its counts.
    minutes: Vec<(AtomicU64, [AtomicU64; BUCKETS])>,
}

impl Default for RecentDurations {
    fn default() -> Self {
        let empty = |_| (AtomicU64::new(0), [const { AtomicU64::new(0) }; BUCKETS]);
        Self { created: Instant::now(), minutes: (0..MINUTES).map(empty).collect() }
    }
}

impl RecentDurations {
    /// Counts a request that ends now.
    #[inline]
    pub fn record(&self, began: Instant) {
        let now = Instant::now();
        let current = (now - self.created).as_secs() / 60;
        let (minute, counts) = &self.minutes[(current % MINUTES) as usize];
        if minute.load(Relaxed) != current && minute.swap(current, Relaxed) != current {
            counts.iter().for_each(|count| count.store(0, Relaxed));
        }
        let bucket = ((now - began).as_secs_f64() * 1e6).log2() * BUCKETS_PER_DOUBLING;
        counts[(bucket as usize).min(BUCKETS - 1)].fetch_add(1, Relaxed);
    }

    fn status(&self) -> Option<LatencyStatus> {
        let current = self.created.elapsed().as_secs() / 60;
        let recent = || self.minutes.iter().filter(|(minute, _)| minute.load(Relaxed) + MINUTES > current);
        let mut requests = 0;
        let running_totals: [u64; BUCKETS] = std::array::from_fn(|bucket| {
            requests += recent().map(|(_, counts)| counts[bucket].load(Relaxed)).sum::<u64>();
            requests
        });
        let percentile = |percent: u64| {
            let bucket = running_totals.partition_point(|total| total * 100 < requests * percent);
            ((bucket as f64 + 0.5) / BUCKETS_PER_DOUBLING).exp2().round() / 1e6
        };
        (requests > 0).then(|| LatencyStatus {
            requests,
            median_seconds: percentile(50),
            p99_seconds: percentile(99),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn percentiles_are_close_and_cover_only_recent_requests() {
        let recent = RecentDurations::default();
        for millis in 0..=100 {
            let began = Instant::now();
            advance(Duration::from_millis(millis)).await;
            recent.record(began);
        }
        advance(Duration::from_mins(4)).await;
        let status = recent.status().expect("they are still recent");
        assert!((0.045..0.055).contains(&status.median_seconds), "{status:?}");
        assert!((0.089..0.109).contains(&status.p99_seconds), "{status:?}");
        advance(Duration::from_mins(1)).await;
        assert_eq!(recent.status(), None);
        recent.record(Instant::now());
        assert_eq!(recent.status().map(|status| status.requests), Some(1));
    }
}
