//! The metrics of batches across trees.

use crate::metrics::Metrics;
use crate::metrics::series::{Counter, Histogram};

crate::metrics! {
    /// The families behind [`CoordinatorMetrics`].
    struct BatchSeries by [] {
        /// Batches across trees submitted on this site. This includes the steps of sagas that span trees. The outcome
        /// is `committed`, `rejected` (for example by a condition) or `failed` (the site was unavailable). See
        /// docs/data/transactions.md.
        batches: Counter = "tidewire_cross_tree_batches" by outcome,
        /// Time from submitting a batch across trees until it is visible in all its trees. The kind is `local`, or
        /// `received` for batches of other sites, which count from the moment when all their parts are present.
        waits: Histogram = "tidewire_cross_tree_wait_seconds" by kind,
    }
}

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
        let BatchSeries { batches, waits } = BatchSeries::new(metrics, []);
        Self {
            committed: batches.with("committed"),
            rejected: batches.with("rejected"),
            failed: batches.with("failed"),
            local_wait: waits.with("local"),
            received_wait: waits.with("received"),
        }
    }
}
