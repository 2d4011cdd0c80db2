//! The metrics of batches across trees.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::histogram::Histogram;

use crate::metrics::Metrics;

/// The series of one coordinator, which all exist from the start.
pub(super) struct CoordinatorMetrics {
    pub(super) committed: Counter,
    pub(super) rejected: Counter,
    pub(super) failed: Counter,
    pub(super) local_wait: Histogram,
    pub(super) received_wait: Histogram,
}

impl CoordinatorMetrics {
    pub(super) fn new(metrics: &Metrics) -> Self {
        let batches =
            metrics.counters("tidewire_cross_tree_batches", "Batches across trees submitted on this site");
        let waits = metrics.seconds(
            "tidewire_cross_tree_wait_seconds",
            "Time from submitting a batch across trees until it is visible in all its trees",
        );
        let count = |outcome: &str| batches.get_or_create(&vec![("outcome", outcome.to_owned())]).clone();
        let wait = |kind: &str| waits.get_or_create(&vec![("kind", kind.to_owned())]).clone();
        Self {
            committed: count("committed"),
            rejected: count("rejected"),
            failed: count("failed"),
            local_wait: wait("local"),
            received_wait: wait("received"),
        }
    }
}
