//! [`ReplayMonitor`]: shows the progress of the replays with which trees open, and interrupts them.

use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::id::{Lsn, TreeName};
use crate::metrics::Metrics;
use crate::tree::snapshot::PROGRESS_EVERY;

crate::metrics! {
    /// The series of one replay.
    struct ReplaySeries by [tree] {
        /// 1 while a tree loads its snapshot and replays its log. The replay metrics are served during startup, and
        /// keep their last values afterwards. See docs/operate/running.md#a-long-replay.
        running: Gauge = "tidewire_replay_running",
        /// Records replayed to open a tree.
        records: Gauge = "tidewire_replay_records",
        /// Bytes of the log replayed to open a tree.
        bytes: Gauge = "tidewire_replay_bytes",
        /// Estimated bytes of the log to replay in total, or 0 if unknown.
        expected_bytes: Gauge = "tidewire_replay_expected_bytes",
        /// Records that were not replayed because an earlier start had saved its progress.
        resumed_records: Gauge = "tidewire_replay_resumed_records",
    }
}

/// A handle for watching and interrupting the replays of a site, which can be used before the site has opened. Cheap to
/// clone.
#[derive(Clone, Debug)]
pub struct ReplayMonitor {
    metrics: Metrics,
    interrupt: CancellationToken,
}

impl Default for ReplayMonitor {
    /// Creates a monitor with its own registry.
    fn default() -> Self {
        Self::new(&Metrics::default())
    }
}

impl ReplayMonitor {
    /// Creates a monitor whose metrics are registered in `metrics`.
    pub fn new(metrics: &Metrics) -> Self {
        Self { metrics: metrics.clone(), interrupt: CancellationToken::new() }
    }

    /// Returns the registry with the `tidewire_replay_*` metrics.
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Makes running replays save their progress and stop. Opening a tree then fails with an error for which
    /// [`is_shutting_down`](crate::error::Error::is_shutting_down) is true. This cannot be undone, so use a new monitor
    /// for the next start.
    pub fn interrupt(&self) {
        self.interrupt.cancel();
    }

    /// Returns the token that [`interrupt`](Self::interrupt) cancels.
    pub fn interruption(&self) -> &CancellationToken {
        &self.interrupt
    }

    /// Resets the gauges of a tree, and shows it as replaying until the result is dropped.
    pub(super) fn begin(&self, tree: &TreeName) -> ReplayProgress {
        self.forget(tree.as_str());
        let (series, now) = (ReplaySeries::new(&self.metrics, [tree.as_str()]), Instant::now());
        series.running.set(1);
        ReplayProgress { tree: tree.clone(), series, began: now, logged: now }
    }

    /// Removes the gauges of a deleted tree.
    pub fn forget(&self, tree: &str) {
        ReplaySeries::GROUP.remove(&self.metrics, [tree]);
    }
}

/// Reports the progress of one replay in metrics and log lines.
pub(super) struct ReplayProgress {
    tree: TreeName,
    series: ReplaySeries,
    began: Instant,
    logged: Instant,
}

fn gauge_value(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

impl ReplayProgress {
    /// Records that the snapshot is loaded. Returns how long that took.
    pub(super) fn start_log(&mut self, resumed_records: u64, expected_bytes: Option<u64>) -> Duration {
        self.series.resumed_records.set(resumed_records);
        self.series.expected_bytes.set(expected_bytes.unwrap_or(0));
        std::mem::replace(&mut self.began, Instant::now()).elapsed()
    }

    /// Adds applied records, which end at the position `at`.
    pub(super) fn advance(&mut self, records: u64, bytes: u64, at: Lsn) {
        self.series.records.inc_by(gauge_value(records));
        self.series.bytes.inc_by(gauge_value(bytes));
        let (bytes, mut expected) = (self.series.bytes.get(), self.series.expected_bytes.get());
        if (1..bytes).contains(&expected) {
            expected = bytes;
            self.series.expected_bytes.set(expected);
        }
        if self.logged.elapsed() >= PROGRESS_EVERY {
            self.logged = Instant::now();
            let percent = bytes.saturating_mul(100).checked_div(expected);
            let records = self.series.records.get();
            tracing::info!(tree = %self.tree, %at, records, bytes, percent, "replaying a log");
        }
    }

    /// Replaces the estimate with the real size.
    pub(super) fn complete(&self) {
        let (records, bytes, took) =
            (self.series.records.get(), self.series.bytes.get(), self.began.elapsed());
        self.series.expected_bytes.set(bytes);
        if took >= PROGRESS_EVERY {
            tracing::info!(tree = %self.tree, records, bytes, ?took, "log replayed");
        }
    }
}

impl Drop for ReplayProgress {
    fn drop(&mut self) {
        self.series.running.set(0);
    }
}
