//! [`PumpHandle`] and [`PumpStatus`]: control and status of a running pump.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::PumpLog;
use crate::feed::Cursor;

/// The state of a pump.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PumpState {
    /// The pump is waiting for the sink's `resume`.
    Resuming,
    /// The pump is writing batches to the sink.
    Running,
    /// The whole log has been written to the sink.
    CaughtUp,
    /// A run failed, and the pump is waiting to retry.
    BackingOff,
    /// A run failed with an error that an operator must fix. The pump is waiting for a restart.
    Halted,
    /// The pump has stopped permanently.
    Stopped,
}

/// The status of a pump.
#[derive(Clone, Debug)]
pub struct PumpStatus {
    /// The current state.
    pub state: PumpState,
    /// The last position that the sink reported as durable, or `None` if none is known yet.
    pub durable: Option<Cursor>,
    /// The number of consecutive failed runs.
    pub failures: u32,
    /// The error of the last failed run. It is cleared when the sink makes progress again.
    pub error: Option<String>,
    /// When the next run starts after a failure.
    pub next_try: Option<Instant>,
    /// When the pump started waiting for a call of the sink to return or for a batch to become durable.
    pub waiting_since: Option<Instant>,
    /// The timestamp of the oldest record that is written but not durable, in milliseconds since 1970.
    pub oldest_ms: Option<u64>,
    /// The number of bytes that are written to the sink but not durable.
    pub buffered: u64,
}

impl PumpStatus {
    pub(super) fn new(durable: Option<Cursor>) -> Self {
        Self {
            state: PumpState::Resuming,
            durable,
            failures: 0,
            error: None,
            next_try: None,
            waiting_since: None,
            oldest_ms: None,
            buffered: 0,
        }
    }
}

/// A handle to a running pump. Dropping it does not stop the pump, whose task belongs to its `Tasks`.
#[derive(Clone)]
pub struct PumpHandle {
    pub(super) stop: CancellationToken,
    pub(super) wake: Arc<Notify>,
    pub(super) status: watch::Receiver<PumpStatus>,
    pub(super) log: Arc<dyn PumpLog>,
}

impl std::fmt::Debug for PumpHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PumpHandle").field("status", &self.status()).finish_non_exhaustive()
    }
}

impl PumpHandle {
    /// Returns the current status.
    pub fn status(&self) -> PumpStatus {
        self.status.borrow().clone()
    }

    /// Makes a pump that is backing off or halted retry immediately.
    pub fn restart(&self) {
        self.wake.notify_one();
    }

    /// Begins to [`stop`](Self::stop), without waiting.
    pub(crate) fn end(&self) {
        self.stop.cancel();
    }

    /// Stops reading, syncs the sink within [`stop_budget`](crate::sink::PumpSettings::stop_budget), and closes it.
    /// Returns when the pump has stopped.
    ///
    /// This also serves as a pause, because a new pump can resume where this one ended.
    pub async fn stop(&self) {
        self.stop.cancel();
        let mut status = self.status.clone();
        // An error means that the task is gone, which also counts as stopped.
        let _ = status.wait_for(|status| status.state == PumpState::Stopped).await;
    }

    /// Waits up to `budget` for the current contents of the log to become durable in the sink, then stops the pump.
    /// Returns whether they all did.
    pub async fn drain(&self, budget: Duration) -> bool {
        let end = self.delivered(budget).await;
        self.stop().await;
        Self::reached(&self.status.borrow(), end)
    }

    /// Waits up to `budget` for the sink to reach the current end of the log, and returns that end.
    pub(crate) async fn delivered(&self, budget: Duration) -> Cursor {
        let end = self.log.end();
        let mut status = self.status.clone();
        let over = |status: &PumpStatus| Self::reached(status, end) || status.state == PumpState::Stopped;
        let _ = tokio::time::timeout(budget, status.wait_for(over)).await;
        end
    }

    pub(crate) fn reached(status: &PumpStatus, end: Cursor) -> bool {
        status.durable.is_some_and(|durable| durable.lsn >= end.lsn)
    }
}
