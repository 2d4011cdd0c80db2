//! [`TreeMetrics`]: the metrics of a tree, in addition to those of its log.

use super::consumers::ConsumerGauges;
use super::lifecycle::gc_metrics::GcMetrics;
use super::lifecycle::replay_monitor::ReplayMonitor;
use super::store::ContributionCounts;
use super::store::Graves;
use super::streams::StreamGauges;
use crate::id::TreeName;
use crate::metrics::Metrics;

crate::metrics! {
    /// The metrics of one tree. The gauges are updated by each call to `Tree::size`.
    pub(super) struct TreeGauges by [tree] {
        /// Writes that conflicted with a concurrent write to the same key; one of the two lost. `watch --conflicts`
        /// shows the loser. See docs/operate/runbook.md#conflicts.
        conflicts: Counter = "tidewire_conflicts",
        /// Time that a tree's observers take for one group. This is part of applying the group. Only a program that
        /// embeds Tidewire has observers.
        observer_time: Histogram = "tidewire_commit_observer_seconds",
        /// Keys to which concurrent writes gave values of several types. One type is visible, and the next write
        /// removes the others.
        mixed_types: Counter = "tidewire_mixed_types",
        /// Values that a transaction read from disk while the tree's writers had to wait. On a file system that cannot
        /// tell what it has cached, cached values count too.
        blocking_reads: Counter = "tidewire_value_blocking_reads",
        /// Live contributions to counters, collections and deadlines.
        contributions: Gauge = "tidewire_contributions",
        /// Removed contributions remembered so that older writes cannot restore them.
        removed_contributions: Gauge = "tidewire_removed_contributions",
        /// Size of the groups that the log retains.
        retained: Gauge = "tidewire_wal_retained_bytes",
        /// Size of the log's files. This includes spare files.
        physical: Gauge = "tidewire_wal_physical_bytes",
        /// Records that were trimmed from a log.
        trimmed: Counter = "tidewire_wal_trimmed_records",
        /// Deleted keys remembered so that older writes cannot restore them.
        tombstones: Gauge = "tidewire_tombstones",
        /// Deleted ranges remembered so that older writes cannot restore their keys.
        ranges: Gauge = "tidewire_range_tombstones",
        /// Deleted keys, expired keys and deleted ranges removed from memory. The kind is `tombstone`, `expired` or
        /// `range`.
        reaped: Counter = "tidewire_reaped" by kind,
        /// Keys removed because they are outside this site's interest, at startup or later.
        dropped: Counter = "tidewire_interest_dropped_keys",
        /// Keys that a repair has changed on this site. See docs/operate/runbook.md#sites-have-different-data.
        repaired: Counter = "tidewire_repaired_keys",
        /// Log records ignored because their keys are outside this site's interest, at startup or later.
        passed_over: Counter = "tidewire_interest_passed_over_records",
    }
}

/// The metric families shared by all trees of a site.
#[derive(Clone, Debug)]
pub struct TreeMetrics {
    pub(super) registry: Metrics,
    pub(super) replays: ReplayMonitor,
}

impl TreeGauges {
    pub(super) fn show_graves(&self, graves: Graves) {
        self.tombstones.set(graves.tombstones);
        self.ranges.set(graves.ranges);
    }

    pub(super) fn show_contributions(&self, counts: ContributionCounts) {
        self.contributions.set(counts.live);
        self.removed_contributions.set(counts.removed);
    }

    pub(super) fn reaped(&self, gone: Graves) {
        for (kind, count) in
            [("tombstone", gone.tombstones), ("expired", gone.expired), ("range", gone.ranges)]
        {
            self.reaped.with(kind).inc_by(count);
        }
    }
}

impl TreeMetrics {
    /// Reports to `metrics`.
    pub fn new(metrics: &Metrics) -> Self {
        Self::with_replay_monitor(metrics, ReplayMonitor::new(metrics))
    }

    /// Returns the monitor that replays report to.
    pub fn replay_monitor(&self) -> &ReplayMonitor {
        &self.replays
    }

    /// Like [`new`](Self::new), but replays report to `replays`, which may use another registry.
    pub fn with_replay_monitor(metrics: &Metrics, replays: ReplayMonitor) -> Self {
        Self { registry: metrics.clone(), replays }
    }

    /// Removes the gauges of a deleted tree. Its counters remain.
    pub fn forget(&self, tree: &TreeName) {
        self.replays.forget(tree.as_str());
        for group in [TreeGauges::GROUP, GcMetrics::GROUP, StreamGauges::GROUP, ConsumerGauges::GROUP] {
            group.remove_gauges(&self.registry, [tree.as_str()]);
        }
    }
}
