//! [`Publication`]: how a sink that stages changes tells its runner what readers of the destination can see.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::id::Lsn;

#[derive(Debug, Default)]
struct Shared {
    unpublished_from: Option<Lsn>,
    /// Whether a run has set `unpublished_from` since this site began to deliver.
    is_known: bool,
    snapshot_reason: Option<String>,
    responded: Option<Instant>,
    /// The wait that the sink has requested for the halt that ends its run.
    halt_retry: Option<Duration>,
    is_retrying_halt: bool,
}

/// The state of a sink whose changes are durable before they are visible. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Publication(Arc<Mutex<Shared>>);

impl Publication {
    /// Sets the position from which durable changes are not visible yet. Lag and traces then follow this position.
    /// 0 stands for snapshot rows, and `None` means that every durable change is visible.
    pub fn set_unpublished_from(&self, lsn: Option<Lsn>) {
        let mut shared = self.0.lock();
        (shared.unpublished_from, shared.is_known) = (lsn, true);
    }

    /// Discards the position, because another site delivers.
    pub(super) fn clear(&self) {
        let mut shared = self.0.lock();
        (shared.unpublished_from, shared.is_known) = (None, false);
    }

    pub(super) fn is_known(&self) -> bool {
        self.0.lock().is_known
    }

    /// Returns the position from which durable changes are not visible yet.
    pub fn unpublished_from(&self) -> Option<Lsn> {
        self.0.lock().unpublished_from
    }

    /// Notes that the destination has responded within a transaction, so that a long one does not count as a stall.
    pub fn note_response(&self) {
        self.0.lock().responded = Some(Instant::now());
    }

    /// Returns how long the destination has been silent, if the pump has been waiting for it since `since`.
    pub fn silence(&self, since: Instant) -> Duration {
        self.0.lock().responded.map_or(since, |responded| responded.max(since)).elapsed()
    }

    /// Makes the sink start over from a snapshot when its run fails, whatever `on_position_lost` says.
    pub fn request_snapshot(&self, reason: &str) {
        self.0.lock().snapshot_reason = Some(reason.to_owned());
    }

    /// Retries the halt that ends this run after `wait`. The sink counts as halted until [`end_halt`](Self::end_halt), so
    /// that health does not change with each attempt.
    pub fn retry_halt_after(&self, wait: Duration) {
        self.0.lock().halt_retry = Some(wait);
    }

    /// Notes that a retry has overcome the cause of the halt.
    pub fn end_halt(&self) {
        self.0.lock().is_retrying_halt = false;
    }

    pub(super) fn take_halt_retry(&self) -> Option<Duration> {
        let mut shared = self.0.lock();
        shared.is_retrying_halt = shared.halt_retry.is_some();
        shared.halt_retry.take()
    }

    pub(super) fn is_retrying_halt(&self) -> bool {
        self.0.lock().is_retrying_halt
    }

    pub(super) fn take_snapshot_request(&self) -> Option<String> {
        self.0.lock().snapshot_reason.take()
    }
}
