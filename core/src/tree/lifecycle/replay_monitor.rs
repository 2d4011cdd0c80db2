//! [`ReplayMonitor`]: shows the progress of the replays with which trees open, and interrupts them.

use std::time::Duration;

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::id::{Lsn, TreeName};
use crate::metrics::{Labels, Metrics};
use crate::tree::snapshot::PROGRESS_EVERY;

/// A handle for watching and interrupting the replays of a site, which can be used before the site has opened. Cheap to
/// clone.
#[derive(Clone, Debug)]
pub struct ReplayMonitor {
    metrics: Metrics,
    interrupt: CancellationToken,
    running: Family<Labels, Gauge>,
    records: Family<Labels, Gauge>,
    bytes: Family<Labels, Gauge>,
    expected_bytes: Family<Labels, Gauge>,
    resumed_records: Family<Labels, Gauge>,
}

impl Default for ReplayMonitor {
    /// Creates a monitor with its own registry.
    fn default() -> Self {
        Self::new(&Metrics::default())
    }
}

impl ReplayMonitor {
    /// Creates a monitor whose metrics are registered in `metrics`.
    #[doc(hidden)]
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            metrics: metrics.clone(),
            interrupt: CancellationToken::new(),
            // Gauge by tree. The replay metrics are served during startup, and keep their last values afterwards. See
            // docs/operate/recovery.md#a-long-replay.
            running: metrics
                .gauges("tidewire_replay_running", "1 while a tree loads its snapshot and replays its log"),
            // Gauge by tree.
            records: metrics.gauges("tidewire_replay_records", "Records replayed to open a tree"),
            // Gauge by tree.
            bytes: metrics.gauges("tidewire_replay_bytes", "Bytes of the log replayed to open a tree"),
            // Gauge by tree.
            expected_bytes: metrics.gauges(
                "tidewire_replay_expected_bytes",
                "Estimated bytes of the log to replay in total, or 0 if unknown",
            ),
            // Gauge by tree.
            resumed_records: metrics.gauges(
                "tidewire_replay_resumed_records",
                "Records that were not replayed because an earlier start had saved its progress",
            ),
        }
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
    #[doc(hidden)]
    pub fn interruption(&self) -> &CancellationToken {
        &self.interrupt
    }

    fn families(&self) -> [&Family<Labels, Gauge>; 5] {
        [&self.running, &self.records, &self.bytes, &self.expected_bytes, &self.resumed_records]
    }

    /// Resets the gauges of a tree, and shows it as replaying until the result is dropped.
    pub(super) fn begin(&self, tree: &TreeName) -> ReplayProgress {
        let labels = vec![("tree", tree.to_string())];
        let [running, records, bytes, expected_bytes, resumed_records] = self.families().map(|family| {
            let gauge = family.get_or_create(&labels).clone();
            gauge.set(0);
            gauge
        });
        running.set(1);
        let (tree, now) = (tree.clone(), Instant::now());
        ReplayProgress {
            tree,
            running,
            records,
            bytes,
            expected_bytes,
            resumed_records,
            began: now,
            logged: now,
        }
    }

    /// Removes the gauges of a deleted tree.
    #[doc(hidden)]
    pub fn forget(&self, tree: &str) {
        for family in self.families() {
            family.remove(&vec![("tree", tree.to_owned())]);
        }
    }
}

/// Reports the progress of one replay in metrics and log lines.
pub(super) struct ReplayProgress {
    tree: TreeName,
    running: Gauge,
    records: Gauge,
    bytes: Gauge,
    expected_bytes: Gauge,
    resumed_records: Gauge,
    began: Instant,
    logged: Instant,
}

fn gauge_value(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

impl ReplayProgress {
    /// Records that the snapshot is loaded. Returns how long that took.
    pub(super) fn start_log(&mut self, resumed_records: u64, expected_bytes: Option<u64>) -> Duration {
        self.resumed_records.set(gauge_value(resumed_records));
        self.expected_bytes.set(gauge_value(expected_bytes.unwrap_or(0)));
        std::mem::replace(&mut self.began, Instant::now()).elapsed()
    }

    /// Adds applied records, which end at the position `at`.
    pub(super) fn advance(&mut self, records: u64, bytes: u64, at: Lsn) {
        self.records.inc_by(gauge_value(records));
        self.bytes.inc_by(gauge_value(bytes));
        let (bytes, mut expected) = (self.bytes.get(), self.expected_bytes.get());
        if (1..bytes).contains(&expected) {
            expected = bytes;
            self.expected_bytes.set(expected);
        }
        if self.logged.elapsed() >= PROGRESS_EVERY {
            self.logged = Instant::now();
            let percent = bytes.saturating_mul(100).checked_div(expected);
            let records = self.records.get();
            tracing::info!(tree = %self.tree, %at, records, bytes, percent, "replaying a log");
        }
    }

    /// Replaces the estimate with the real size.
    pub(super) fn complete(&self) {
        let (records, bytes, took) = (self.records.get(), self.bytes.get(), self.began.elapsed());
        self.expected_bytes.set(bytes);
        if took >= PROGRESS_EVERY {
            tracing::info!(tree = %self.tree, records, bytes, ?took, "log replayed");
        }
    }
}

impl Drop for ReplayProgress {
    fn drop(&mut self) {
        self.running.set(0);
    }
}
