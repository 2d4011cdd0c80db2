//! The metrics of a log, counted per group and never per record.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;

use crate::id::TreeName;
use crate::metrics::{Labels, Metrics};

/// The metric families shared by all logs of a site.
#[derive(Clone, Debug)]
pub struct WalMetrics {
    committed: Family<Labels, Counter>,
    failed: Family<Labels, Counter>,
    failed_records: Family<Labels, Counter>,
    late: Family<Labels, Counter>,
    repairs: Family<Labels, Counter>,
    failed_repairs: Family<Labels, Counter>,
    latched: Family<Labels, Gauge>,
    groups: Family<Labels, Counter>,
    commit: Family<Labels, Histogram, fn() -> Histogram>,
    wait: Family<Labels, Histogram, fn() -> Histogram>,
    flush: Family<Labels, Histogram, fn() -> Histogram>,
    apply: Family<Labels, Histogram, fn() -> Histogram>,
}

/// The series of one log.
#[derive(Clone, Debug)]
pub(super) struct LogMetrics {
    pub(super) committed: Counter,
    pub(super) failed: Counter,
    pub(super) failed_records: Counter,
    pub(super) late: Counter,
    pub(super) repairs: Counter,
    pub(super) failed_repairs: Counter,
    /// 1 while writes fail.
    pub(super) latched: Gauge,
    pub(super) groups: Counter,
    pub(super) commit: Histogram,
    pub(super) wait: Histogram,
    pub(super) flush: Histogram,
    pub(super) apply: Histogram,
}

impl WalMetrics {
    /// Registers the families.
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            // Counter by tree.
            committed: metrics.counters("tidewire_committed_records", "Local records made durable"),
            // Counter by tree.
            failed: metrics.counters("tidewire_failed_groups", "Groups that could not be made durable"),
            // Counter by tree.
            failed_records: metrics.counters(
                "tidewire_failed_records",
                "Records in groups that could not be made durable; their positions are not reused",
            ),
            // Counter by tree. The deadline is `limits.commit_deadline`.
            late: metrics.counters(
                "tidewire_late_groups",
                "Responses of the log provider that arrived after the deadline",
            ),
            // Counter by tree.
            repairs: metrics
                .counters("tidewire_wal_repairs", "Attempts to repair the end of a log after a failure"),
            // Counter by tree.
            failed_repairs: metrics
                .counters("tidewire_wal_failed_repairs", "Failed attempts to repair the end of a log"),
            // Gauge by tree.
            latched: metrics.gauges("tidewire_wal_failing", "1 while the writes of a tree fail"),
            // Counter by tree.
            groups: metrics.counters("tidewire_committed_groups", "Groups made durable, each with one sync"),
            // Histogram by tree. The metrics for waiting, flushing and applying measure its steps, once per group.
            commit: metrics.seconds(
                "tidewire_commit_seconds",
                "Time from assigning a write its log position to acknowledging it",
            ),
            // Histogram by tree. This is the wait for other writers and for the previous group.
            wait: metrics.seconds(
                "tidewire_commit_wait_seconds",
                "Time from the first record of a group until its write starts",
            ),
            // Histogram by tree. The groups of small batches across trees are not synced.
            flush: metrics.seconds("tidewire_flush_seconds", "Time to write and sync one group"),
            // Histogram by tree.
            apply: metrics.seconds(
                "tidewire_commit_apply_seconds",
                "Time from the sync of a group until it is applied to the state",
            ),
        }
    }

    /// Removes the failure gauge of a deleted tree. Its counters remain.
    pub fn forget(&self, tree: &TreeName) {
        self.latched.remove(&vec![("tree", tree.to_string())]);
    }

    pub(super) fn of(&self, tree: &TreeName) -> LogMetrics {
        let labels = vec![("tree", tree.to_string())];
        LogMetrics {
            committed: self.committed.get_or_create(&labels).clone(),
            failed: self.failed.get_or_create(&labels).clone(),
            failed_records: self.failed_records.get_or_create(&labels).clone(),
            repairs: self.repairs.get_or_create(&labels).clone(),
            failed_repairs: self.failed_repairs.get_or_create(&labels).clone(),
            latched: self.latched.get_or_create(&labels).clone(),
            late: self.late.get_or_create(&labels).clone(),
            groups: self.groups.get_or_create(&labels).clone(),
            commit: self.commit.get_or_create(&labels).clone(),
            wait: self.wait.get_or_create(&labels).clone(),
            flush: self.flush.get_or_create(&labels).clone(),
            apply: self.apply.get_or_create(&labels).clone(),
        }
    }
}
