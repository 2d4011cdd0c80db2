//! [`GcMetrics`]: the outcomes of garbage collection passes, what limited them, and the interval between them.

use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

use crate::id::TreeName;
use crate::metrics::{Labels, Metrics};

/// The metric families shared by all trees of a site. Passes are rare, so series are looked up on each use.
#[derive(Clone, Debug)]
pub(crate) struct GcMetrics {
    passes: Family<Labels, Counter>,
    stops: Family<Labels, Counter>,
    evicted: Family<Labels, Counter>,
    pub(crate) interval: Family<Labels, Gauge>,
}

impl GcMetrics {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        Self {
            // Counter by tree, outcome. Dry runs do not count. The outcome is `trimmed`, `unchanged` or `failed`.
            passes: metrics.counters("tidewire_gc_passes", "Runs of the log collector, by outcome"),
            // Counter by tree, reason. The reason is `consumer` (a peer, site, sink or named reader), `snapshot`,
            // `dead_letters`, `age` (`wal_retention`) or `none`.
            stops: metrics.counters(
                "tidewire_gc_stops",
                "Runs of the log collector, by what prevented further trimming",
            ),
            // Counter by tree. See docs/data/eviction.md.
            evicted: metrics
                .counters("tidewire_evicted_keys", "Keys that this site has deleted because of evict_above"),
            // Gauge by tree. A snapshot or an exceeded limit can trigger an earlier run. 0 while the collector is off.
            interval: metrics.gauges(
                "tidewire_gc_interval_seconds",
                "Time from the last scheduled run of the log collector to the next",
            ),
        }
    }

    /// Returns the counter of passes with this outcome.
    pub(crate) fn passes(&self, tree: &TreeName, outcome: &str) -> Counter {
        self.passes.get_or_create(&vec![("tree", tree.to_string()), ("outcome", outcome.to_owned())]).clone()
    }

    /// Returns the counter of passes that could not trim further for this reason.
    pub(crate) fn stops(&self, tree: &TreeName, reason: &str) -> Counter {
        self.stops.get_or_create(&vec![("tree", tree.to_string()), ("reason", reason.to_owned())]).clone()
    }

    /// Returns the counter of evicted keys.
    pub(crate) fn evicted(&self, tree: &TreeName) -> Counter {
        self.evicted.get_or_create(&vec![("tree", tree.to_string())]).clone()
    }

    pub(crate) fn show_interval(&self, tree: &TreeName, interval: Duration) {
        let seconds = i64::try_from(interval.as_secs()).unwrap_or(i64::MAX);
        self.interval.get_or_create(&vec![("tree", tree.to_string())]).set(seconds);
    }
}
