//! [`DependencyLookup`]: finds the writes that a reader's last change depends on.

use crate::causal::VersionVector;
use crate::contract::Change;
use crate::feed::Batch;
use crate::id::Lsn;

/// Keeps the batch whose changes a reader is delivering, so that a vector is decoded only when a caller asks for it.
#[derive(Default)]
pub(super) struct DependencyLookup {
    batch: Option<Batch>,
    /// The record of the last change, or `None` for a snapshot row.
    delivered: Option<Lsn>,
}

impl DependencyLookup {
    pub(super) fn of(batch: Batch) -> Self {
        Self { batch: Some(batch), delivered: None }
    }

    pub(super) fn pass(&mut self, change: &Change) {
        self.delivered = change.dot.map(|_| change.lsn);
    }

    pub(super) fn of_last_change(&self) -> Option<VersionVector> {
        self.batch.as_ref()?.dependencies_at(self.delivered?)
    }
}
