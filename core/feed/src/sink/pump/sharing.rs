//! The steps of a pump that only a sink with an `owner` or with `min_replicas` takes.

use std::sync::Arc;

use super::worker::PumpWorker;
use crate::causal::VersionVector;
use crate::contract::ChangeView;
use crate::feed::{Cursor, FeedError, FeedReader};
use crate::id::SeedNumber;
use crate::sink::owner::gate::ReplicaGate;
use crate::sink::owner::tenure::SinkTenure;

impl PumpWorker {
    /// Returns the ownership under which the sink delivers, if it has an owner.
    pub(crate) fn tenure(&self) -> Option<&Arc<SinkTenure>> {
        self.identity.as_ref()?.tenure.as_ref()
    }

    fn gate(&self) -> Option<&Arc<ReplicaGate>> {
        self.identity.as_ref()?.gate.as_ref()
    }

    /// Tells the tenure that a run starts.
    pub(super) fn begin_shared_run(&self) {
        if let Some(tenure) = self.tenure() {
            let (standing, seed) = (self.pump.log.standing(), self.pump.log.seeded());
            tenure.begin_run(standing, seed, self.owes_rows());
        }
    }

    /// Tells the tenure where the run resumes. Only the destination's answer makes that position certain.
    pub(super) async fn resume_shared_run(&self, from: Cursor) -> Result<(), FeedError> {
        let Some(tenure) = self.tenure() else { return Ok(()) };
        self.unless_stopped(tenure.find_watermarks(from)).await.unwrap_or(Ok(()))
    }

    /// Makes a reader wait for `min_replicas`.
    pub(super) fn guarded(&self, reader: Box<dyn FeedReader>) -> Box<dyn FeedReader> {
        match self.gate() {
            Some(gate) => gate.guard(reader),
            None => reader,
        }
    }

    /// Prepares for the snapshot rows up to `seed`, which may contain any write that the site has now. Returns false
    /// if the pump was stopped.
    pub(super) async fn begin_rows(&self, seed: SeedNumber) -> bool {
        let (standing, written_ms) = (self.pump.log.standing(), self.pump.log.written_ms(self.durable().lsn));
        if let Some(gate) = self.gate()
            && self
                .unless_stopped(gate.wait_for_all(&standing.progress.watermarks, written_ms))
                .await
                .is_none()
        {
            return false;
        }
        if let Some(tenure) = self.tenure() {
            tenure.begin_rows(standing, seed);
        }
        true
    }

    /// Waits until enough sites have `writes`. Returns false if the pump was stopped.
    pub(super) async fn wait_for_replicas(&self, writes: &VersionVector) -> bool {
        let Some(gate) = self.gate() else { return true };
        let written_ms = self.pump.log.written_ms(self.durable().lsn);
        self.unless_stopped(gate.wait_for_writes(writes, written_ms)).await.is_some()
    }

    /// Waits until enough sites have the writes after `at`, so that a successor could deliver them. Returns false if
    /// the pump was stopped.
    pub(super) async fn wait_for_pending_writes(&self, at: Cursor) -> bool {
        let Some(gate) = self.tenure().and(self.gate()) else { return true };
        let (standing, written_ms) = (self.pump.log.standing(), self.pump.log.written_ms(at.lsn));
        standing.end.lsn <= at.lsn
            || self
                .unless_stopped(gate.wait_for_all(&standing.progress.watermarks, written_ms))
                .await
                .is_some()
    }

    /// Returns a view that decodes what the sink delivers: keys, or stream items.
    pub(super) fn decoder(&self) -> Arc<dyn ChangeView> {
        match self.item_check().and(self.tenure()) {
            Some(tenure) => tenure.view(),
            None => self.pump.log.clone(),
        }
    }

    /// Tells the tenure that all snapshot rows are durable.
    pub(super) fn end_rows(&self) {
        if let Some(tenure) = self.tenure() {
            tenure.end_rows();
        }
    }
}
