//! [`TreeMetrics`]: the metrics of a tree, in addition to those of its log.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;

use super::consumers::ConsumerMetrics;
use super::lifecycle::gc_metrics::GcMetrics;
use super::lifecycle::replay_monitor::ReplayMonitor;
use super::store::ContributionCounts;
use super::store::Graves;
use super::streams::StreamMetrics;
use crate::id::TreeName;
use crate::metrics::{Labels, Metrics};

/// The metric families shared by all trees of a site.
#[derive(Clone, Debug)]
pub struct TreeMetrics {
    pub(super) conflicts: Family<Labels, Counter>,
    pub(super) mixed_types: Family<Labels, Counter>,
    pub(super) observer_time: Family<Labels, Histogram, fn() -> Histogram>,
    blocking_reads: Family<Labels, Counter>,
    contributions: Family<Labels, Gauge>,
    removed_contributions: Family<Labels, Gauge>,
    retained: Family<Labels, Gauge>,
    physical: Family<Labels, Gauge>,
    trimmed: Family<Labels, Counter>,
    tombstones: Family<Labels, Gauge>,
    ranges: Family<Labels, Gauge>,
    reaped: Family<Labels, Counter>,
    dropped: Family<Labels, Counter>,
    repaired: Family<Labels, Counter>,
    pub(super) passed_over: Family<Labels, Counter>,
    gc: GcMetrics,
    pub(super) replays: ReplayMonitor,
    pub(super) streams: StreamMetrics,
    pub(super) consumers: ConsumerMetrics,
}

/// The metrics of one tree. The gauges are updated by each call to `Tree::size`.
#[derive(Debug)]
pub(super) struct TreeGauges {
    pub(super) retained: Gauge,
    pub(super) physical: Gauge,
    pub(super) trimmed: Counter,
    /// Counts the keys that were removed because they left the interest.
    pub(super) dropped: Counter,
    pub(super) repaired: Counter,
    pub(super) gc: GcMetrics,
    tombstones: Gauge,
    ranges: Gauge,
    contributions: Gauge,
    removed_contributions: Gauge,
    /// The counters for removed tombstones, expired entries and deleted ranges, in that order.
    reaped: [Counter; 3],
}

impl TreeGauges {
    pub(super) fn new(metrics: &TreeMetrics, tree: &TreeName) -> Self {
        let labels = vec![("tree", tree.to_string())];
        let reaped = |kind: &str| {
            let labels = vec![("tree", tree.to_string()), ("kind", kind.to_owned())];
            metrics.reaped.get_or_create(&labels).clone()
        };
        Self {
            retained: metrics.retained.get_or_create(&labels).clone(),
            physical: metrics.physical.get_or_create(&labels).clone(),
            trimmed: metrics.trimmed.get_or_create(&labels).clone(),
            dropped: metrics.dropped.get_or_create(&labels).clone(),
            repaired: metrics.repaired.get_or_create(&labels).clone(),
            gc: metrics.gc.clone(),
            tombstones: metrics.tombstones.get_or_create(&labels).clone(),
            ranges: metrics.ranges.get_or_create(&labels).clone(),
            contributions: metrics.contributions.get_or_create(&labels).clone(),
            removed_contributions: metrics.removed_contributions.get_or_create(&labels).clone(),
            reaped: ["tombstone", "expired", "range"].map(reaped),
        }
    }

    pub(super) fn show_graves(&self, graves: Graves) {
        self.tombstones.set(i64::try_from(graves.tombstones).unwrap_or(i64::MAX));
        self.ranges.set(i64::try_from(graves.ranges).unwrap_or(i64::MAX));
    }

    pub(super) fn show_contributions(&self, counts: ContributionCounts) {
        self.contributions.set(i64::try_from(counts.live).unwrap_or(i64::MAX));
        self.removed_contributions.set(i64::try_from(counts.removed).unwrap_or(i64::MAX));
    }

    pub(super) fn reaped(&self, gone: Graves) {
        for (counter, count) in self.reaped.iter().zip([gone.tombstones, gone.expired, gone.ranges]) {
            counter.inc_by(count);
        }
    }
}

impl TreeMetrics {
    /// Registers the metric families in `metrics`.
    pub fn new(metrics: &Metrics) -> Self {
        Self::with_replay_monitor(metrics, ReplayMonitor::new(metrics))
    }

    /// Returns the monitor that replays report to.
    #[doc(hidden)]
    pub fn replay_monitor(&self) -> &ReplayMonitor {
        &self.replays
    }

    /// Like [`new`](Self::new), but replays report to `replays`, which may use another registry.
    #[doc(hidden)]
    pub fn with_replay_monitor(metrics: &Metrics, replays: ReplayMonitor) -> Self {
        Self {
            replays,
            gc: GcMetrics::new(metrics),
            streams: StreamMetrics::new(metrics),
            consumers: ConsumerMetrics::new(metrics),
            // Counter by tree. `watch --conflicts` shows the loser. See docs/operate/tracing.md#conflicts.
            conflicts: metrics.counters(
                "tidewire_conflicts",
                "Writes that conflicted with a concurrent write to the same key; one of the two lost",
            ),
            // Histogram by tree. This is part of applying the group. Only a program that embeds Tidewire has observers.
            observer_time: metrics.seconds("tidewire_commit_observer_seconds", "Time that a tree's observers take for one group"),
            // Counter by tree. One type is visible, and the next write removes the others.
            mixed_types: metrics.counters("tidewire_mixed_types", "Keys to which concurrent writes gave values of several types"),
            // Counter by tree. On a file system that cannot tell what it has cached, cached values count too.
            blocking_reads: metrics.counters(
                "tidewire_value_blocking_reads",
                "Values that a transaction read from disk while the tree's writers had to wait",
            ),
            // Gauge by tree.
            contributions: metrics.gauges("tidewire_contributions", "Live contributions to counters, collections and deadlines"),
            // Gauge by tree.
            removed_contributions: metrics.gauges(
                "tidewire_removed_contributions",
                "Removed contributions remembered so that older writes cannot restore them",
            ),
            // Gauge by tree.
            retained: metrics.gauges("tidewire_wal_retained_bytes", "Size of the groups that the log retains"),
            // Gauge by tree. This includes spare files.
            physical: metrics.gauges("tidewire_wal_physical_bytes", "Size of the log's files"),
            // Counter by tree.
            trimmed: metrics.counters("tidewire_wal_trimmed_records", "Records that were trimmed from a log"),
            // Gauge by tree.
            tombstones: metrics
                .gauges("tidewire_tombstones", "Deleted keys remembered so that older writes cannot restore them"),
            // Gauge by tree.
            ranges: metrics.gauges(
                "tidewire_range_tombstones",
                "Deleted ranges remembered so that older writes cannot restore their keys",
            ),
            // Counter by tree, kind. The kind is `tombstone`, `expired` or `range`.
            reaped: metrics.counters(
                "tidewire_reaped",
                "Deleted keys, expired keys and deleted ranges removed from memory",
            ),
            // Counter by tree.
            dropped: metrics.counters(
                "tidewire_interest_dropped_keys",
                "Keys removed because they are outside this site's interest, at startup or later",
            ),
            // Counter by tree. See docs/operate/repair.md.
            repaired: metrics.counters("tidewire_repaired_keys", "Keys that a repair has changed on this site"),
            // Counter by tree.
            passed_over: metrics.counters(
                "tidewire_interest_passed_over_records",
                "Log records ignored because their keys are outside this site's interest, at startup or later",
            ),
        }
    }

    pub(super) fn blocking_reads_of(&self, tree: &TreeName) -> Counter {
        self.blocking_reads.get_or_create(&vec![("tree", tree.to_string())]).clone()
    }

    /// Removes the gauges of a deleted tree. Its counters remain.
    pub fn forget(&self, tree: &TreeName) {
        self.replays.forget(tree.as_str());
        let sizes = [&self.retained, &self.physical, &self.tombstones, &self.ranges, &self.gc.interval];
        let sizes = sizes.into_iter().chain([&self.contributions, &self.removed_contributions]);
        for gauges in sizes.chain(self.streams.gauges()).chain(self.consumers.gauges()) {
            gauges.remove(&vec![("tree", tree.to_string())]);
        }
    }
}
