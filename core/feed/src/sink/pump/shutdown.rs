//! Shutdown of a pump, which ends the run within a time limit even if the destination hangs.

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::OnceLock;
use std::time::Duration;

use futures::FutureExt;
use tokio::time::{Instant, timeout};

use super::in_flight::InFlightBatches;
use super::worker::PumpWorker;
use crate::feed::{Batch, FeedError};
use crate::logging::redacted;
use crate::sink::contract::Sink;
use crate::sink::fault::RunFault;

/// The time that a pump has to shut down.
#[derive(Debug)]
pub(super) struct StopBudget {
    most: Duration,
    over: OnceLock<Instant>,
}

impl StopBudget {
    pub(super) fn new(most: Duration) -> Self {
        Self { most, over: OnceLock::new() }
    }

    /// Returns the remaining time. The first call starts the countdown.
    fn left(&self) -> Duration {
        let now = Instant::now();
        self.over.get_or_init(|| now + self.most).saturating_duration_since(now)
    }
}

impl PumpWorker {
    pub(super) async fn close(&self, sink: &mut dyn Sink) {
        let consumer = &self.pump.name;
        let patience = if self.is_stopped() { self.ending.left() } else { self.pump.settings.stop_budget };
        match AssertUnwindSafe(timeout(patience, sink.close())).catch_unwind().await {
            Ok(Ok(Ok(()))) => {}
            Ok(Ok(Err(error))) => {
                tracing::info!(consumer, error = redacted(&error), "sink not closed cleanly")
            }
            Ok(Err(_)) => tracing::info!(consumer, "sink not closed in time"),
            Err(_) => tracing::error!(consumer, "sink panicked while it was closed"),
        }
    }

    /// Waits until this node holds its site's lease. Returns false if the pump is stopped first.
    pub(super) async fn wait_for_site_lease(&self) -> Result<bool, RunFault> {
        if self.pump.log.has_lease() {
            return Ok(true);
        }
        let checked = self.unless_stopped(self.pump.log.check_lease()).await;
        Ok(checked.transpose().map_err(FeedError::Failed)?.is_some())
    }

    /// Writes; false when that was given up because the pump stops.
    pub(crate) async fn write(&self, sink: &mut dyn Sink, batch: Batch) -> Result<bool, RunFault> {
        if !self.wait_for_site_lease().await? {
            return Ok(false);
        }
        let mut has_found_late_write = false;
        if let Some(identity) = &self.identity {
            let was_punctual = identity.board.findings.late_origin().is_none();
            identity.board.note_batch(&batch);
            let (log, view) = (self.pump.log.as_ref(), self.decoder());
            let examined =
                identity.board.findings.examine(&batch, (log, view.as_ref()), sink, &self.pump.name);
            examined.map_err(FeedError::Failed)?;
            has_found_late_write = was_punctual && identity.board.findings.late_origin().is_some();
        }
        if has_found_late_write {
            // Once the position has passed the write, no run after a crash would find it again.
            self.store_findings().await?;
        }
        let mut write = pin!(self.await_response(sink.write(batch)));
        tokio::select! { biased;
            () = self.stop.cancelled() => {}
            written = &mut write => return Ok(written.map(|()| true)?),
        }
        match timeout(self.ending.left(), write).await {
            Ok(written) => Ok(written.map(|()| true)?),
            Err(_) => Ok(false),
        }
    }

    /// Ends a run by syncing the sink, within the stop budget.
    pub(super) async fn finish(
        &mut self,
        sink: &mut dyn Sink,
        taken: &mut InFlightBatches,
    ) -> Result<(), RunFault> {
        if !self.wait_for_site_lease().await? {
            return Ok(());
        }
        let patience = if self.is_stopped() { self.ending.left() } else { self.pump.settings.stop_budget };
        match timeout(patience, sink.sync()).await {
            Ok(Ok(cursor)) => {
                self.remember(sink)?;
                self.advance(taken, cursor)?;
            }
            Ok(Err(error)) => {
                tracing::info!(
                    consumer = self.pump.name,
                    error = redacted(&error),
                    "cannot sync the sink while stopping"
                )
            }
            Err(_) => {
                tracing::info!(consumer = self.pump.name, "timed out syncing the sink while stopping")
            }
        }
        Ok(())
    }
}
