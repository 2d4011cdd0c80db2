//! [`ComparisonPace`]: limits comparisons to 2% of one core and 64 KiB of listings per second.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::Instant;

use crate::error::{Error, ErrorKind};

/// The pause after a scan, as a multiple of the scan's duration.
const REST: u32 = 50;
/// Bytes of lists in a second.
const BYTES_PER_SECOND: u64 = 64 * 1024;
/// The longest wait for a turn. Beyond that, the caller gets an error that says when to retry.
const TURN_TIMEOUT: Duration = Duration::from_secs(20);

/// One scan at a time, and a rest between two of them.
#[derive(Debug, Default)]
pub(super) struct ComparisonPace(Arc<Mutex<Turn>>);

/// The permission to scan. Hold it until the scan has ended, so that the scan is accounted for even if its caller is
/// dropped.
#[derive(Debug, Default)]
pub(super) struct Turn {
    rests_until: Option<Instant>,
    /// Whether the last scan computed sums, so that a listing may follow without a pause.
    follows: bool,
}

impl ComparisonPace {
    /// Waits for permission to scan. Set `follows` for a listing, which may run immediately after the sums.
    ///
    /// # Errors
    /// Returns `Busy` if the wait would be too long.
    pub(super) async fn turn(&self, follows: bool) -> Result<OwnedMutexGuard<Turn>, Error> {
        let busy = |rest: Duration| {
            let said = format!(
                "this site can run the next comparison in {} s, because comparisons are limited to 2% of one core",
                rest.as_secs() + 1
            );
            Error::new(ErrorKind::Busy, said)
        };
        let waited = tokio::time::timeout(TURN_TIMEOUT, self.0.clone().lock_owned()).await;
        let mut turn = waited.map_err(|_| busy(TURN_TIMEOUT).caused_by_timeout())?;
        let may_follow = std::mem::take(&mut turn.follows) && follows;
        if let Some(until) = turn.rests_until.filter(|_| !may_follow) {
            let rest = until.saturating_duration_since(Instant::now());
            if rest > TURN_TIMEOUT {
                return Err(busy(rest));
            }
            tokio::time::sleep_until(until).await;
        }
        Ok(turn)
    }
}

impl Turn {
    /// Accounts for a scan that computed sums.
    pub(super) fn summed(&mut self, took: Duration) {
        self.follows = true;
        self.rest(took * REST);
    }

    /// Accounts for a scan that listed entries.
    pub(super) fn listed(&mut self, took: Duration, bytes: u64) {
        self.rest((took * REST).max(Duration::from_millis(bytes * 1_000 / BYTES_PER_SECOND)));
    }

    fn rest(&mut self, more: Duration) {
        let now = Instant::now();
        self.rests_until = Some(self.rests_until.map_or(now, |until| until.max(now)) + more);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;
    use crate::tree::store::{KeyRanges, RangeSum};

    #[tokio::test(start_paused = true)]
    async fn comparing_costs_at_most_2_percent() {
        let (pace, random, began) = (ComparisonPace::default(), Random::from_seed(7), Instant::now());
        let (mut worked, mut sent, mut refused) = (Duration::ZERO, 0, 0);
        for _ in 0..200 {
            let work = Duration::from_millis(random.below(300));
            let Ok(mut turn) = pace.turn(false).await else {
                refused += 1;
                tokio::time::sleep(Duration::from_secs(5)).await;
                continue;
            };
            tokio::time::sleep(work).await;
            turn.summed(work);
            drop(turn);
            let mut turn = pace.turn(true).await.expect("the list follows at once");
            tokio::time::sleep(work).await;
            let bytes = random.below(1 << 20);
            turn.listed(work, bytes);
            (worked, sent) = (worked + 2 * work, sent + bytes);
        }
        drop(pace.turn(false).await);
        let all = began.elapsed() + TURN_TIMEOUT;
        assert!(worked * REST <= all && refused > 0, "{worked:?} of {all:?}, {refused} refused");
        assert!(sent <= all.as_secs() * BYTES_PER_SECOND, "{sent} bytes in {all:?}");
        // An entry takes 48 bytes, 12 in the table and the order of keys, and at least 16 for key and value.
        for keys in [1_000, 1_000_000, 100_000_000] {
            let sums = KeyRanges::for_keys(keys).count() * size_of::<RangeSum>();
            assert!(sums as u64 * 50 <= keys * 76 + 4_096, "{sums} bytes for {keys} keys");
        }
    }
}
