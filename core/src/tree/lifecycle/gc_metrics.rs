//! [`GcMetrics`]: how the passes of the collector over a tree end, what stops them, and when the next one comes.

use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

use crate::id::TreeName;
use crate::metrics::{Labels, Metrics};

/// The families of all trees of a cluster. Passes are rare, so each looks its series up.
#[derive(Clone, Debug)]
pub(crate) struct GcMetrics {
    passes: Family<Labels, Counter>,
    stops: Family<Labels, Counter>,
    pub(crate) interval: Family<Labels, Gauge>,
}

impl GcMetrics {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        Self {
            passes: metrics.counters("tidewire_gc_passes", "Passes of the collector over a log, by outcome"),
            stops: metrics
                .counters("tidewire_gc_stops", "Passes of the collector, by what holds the rest of the log"),
            interval: metrics.gauges(
                "tidewire_gc_interval_seconds",
                "From the last scheduled pass of the collector to the next",
            ),
        }
    }

    /// The passes with an outcome.
    pub(crate) fn passes(&self, tree: &TreeName, outcome: &str) -> Counter {
        self.passes.get_or_create(&vec![("tree", tree.to_string()), ("outcome", outcome.to_owned())]).clone()
    }

    /// The passes that trimmed no further for a reason.
    pub(crate) fn stops(&self, tree: &TreeName, reason: &str) -> Counter {
        self.stops.get_or_create(&vec![("tree", tree.to_string()), ("reason", reason.to_owned())]).clone()
    }

    pub(crate) fn show_interval(&self, tree: &TreeName, interval: Duration) {
        let seconds = i64::try_from(interval.as_secs()).unwrap_or(i64::MAX);
        self.interval.get_or_create(&vec![("tree", tree.to_string())]).set(seconds);
    }
}
