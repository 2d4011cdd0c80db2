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
        // Counter by outcome. This includes the steps of sagas that span trees. The outcome is `committed`, `rejected`
        // (for example by a condition) or `failed` (the site was unavailable). See docs/data/transactions.md.
        let batches =
            metrics.counters("tidewire_cross_tree_batches", "Batches across trees submitted on this site");
        // Histogram by kind. The kind is `local`, or `received` for batches of other sites, which count from the moment
        // when all their parts are present.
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
