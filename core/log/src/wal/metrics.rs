//! The metrics of a log, counted per group and never per record.

use crate::id::TreeName;
use crate::metrics::Metrics;

crate::metrics! {
    /// The series of one log.
    pub(super) struct LogMetrics by [tree] {
        /// Local records made durable.
        committed: Counter = "tidewire_committed_records",
        /// Groups that could not be made durable.
        failed: Counter = "tidewire_failed_groups",
        /// Records in groups that could not be made durable; their positions are not reused.
        failed_records: Counter = "tidewire_failed_records",
        /// Responses of the log provider that arrived after the deadline. The deadline is `limits.commit_deadline`.
        late: Counter = "tidewire_late_groups",
        /// Attempts to repair the end of a log after a failure.
        repairs: Counter = "tidewire_wal_repairs",
        /// Failed attempts to repair the end of a log.
        failed_repairs: Counter = "tidewire_wal_failed_repairs",
        /// 1 while the writes of a tree fail.
        latched: Gauge = "tidewire_wal_failing",
        /// Groups made durable, each with one sync.
        groups: Counter = "tidewire_committed_groups",
        /// Time from assigning a write its log position to acknowledging it. The metrics for waiting, flushing and
        /// applying measure its steps, once per group.
        commit: Histogram = "tidewire_commit_seconds",
        /// Time from the first record of a group until its write starts. This is the wait for other writers and for the
        /// previous group.
        wait: Histogram = "tidewire_commit_wait_seconds",
        /// Time to write and sync one group. The groups of small batches across trees are not synced.
        flush: Histogram = "tidewire_flush_seconds",
        /// Time from the sync of a group until it is applied to the state.
        apply: Histogram = "tidewire_commit_apply_seconds",
    }
}

/// The metric families shared by all logs of a site.
#[derive(Clone, Debug)]
pub struct WalMetrics(Metrics);

impl WalMetrics {
    /// Reports to `metrics`.
    pub fn new(metrics: &Metrics) -> Self {
        Self(metrics.clone())
    }

    /// Removes the failure gauge of a deleted tree. Its counters remain.
    pub fn forget(&self, tree: &TreeName) {
        LogMetrics::GROUP.remove_gauges(&self.0, [tree.as_str()]);
    }

    pub(super) fn of(&self, tree: &TreeName) -> LogMetrics {
        LogMetrics::new(&self.0, [tree.as_str()])
    }
}
