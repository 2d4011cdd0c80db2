//! Tracks a renewal of the clock's ceiling that fails or hangs, because no write succeeds until it is stored.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::HybridClock;
use crate::error::{Error, ErrorKind, MetaError};

/// How long the metadata store may take to store a ceiling before it counts as unresponsive.
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(15);

/// A renewal that has not succeeded yet.
#[derive(Clone)]
pub(super) struct PendingRenewal {
    since: Instant,
    /// The error of the last attempt that returned.
    error: Option<MetaError>,
}

/// Returns the error for writes that need a new ceiling, which cannot be stored.
pub(super) fn unstored_ceiling(cause: MetaError) -> Error {
    let message = "cannot store the clock's ceiling, so writes are rejected; \
                   check the disk that holds data_dir, or the store if [site] is set";
    Error::new(ErrorKind::Unavailable, message).with_source(cause)
}

impl HybridClock {
    /// Like [`ready`](Self::ready), but gives up if the store does not respond within `deadline`.
    pub(super) async fn ready_within(&self, deadline: Duration) -> Result<u64, Error> {
        let ready = timeout(deadline, self.ready()).await;
        ready.unwrap_or_else(|_| Err(Error::unresponsive_metadata(deadline)))
    }

    pub(super) fn begin_renewal(&self) {
        self.pending.lock().get_or_insert_with(|| PendingRenewal { since: Instant::now(), error: None });
    }

    pub(super) fn end_renewal(&self, stored: &Result<(), MetaError>) {
        let mut pending = self.pending.lock();
        *pending = stored
            .clone()
            .err()
            .zip(pending.take())
            .map(|(error, renewal)| PendingRenewal { error: Some(error), ..renewal });
    }

    /// Returns the cause if writes fail or hang because the metadata store does not store a new ceiling.
    pub fn renewal_failure(&self) -> Option<Error> {
        let PendingRenewal { since, error } = self.pending.lock().clone()?;
        if self.due(self.reading_millis(self.wall_millis())).is_none_or(|(_, has_room)| has_room) {
            return None;
        }
        error.map(unstored_ceiling).or_else(|| {
            let waited = Some(since.elapsed()).filter(|waited| *waited >= UNRESPONSIVE_AFTER)?;
            let message = format!(
                "the metadata store has not responded for {} s, so writes fail; \
                 check the disk that holds data_dir, or the store if [site] is set",
                waited.as_secs()
            );
            Some(Error::new(ErrorKind::Unavailable, message))
        })
    }

    /// Repeats a renewal that failed or whose caller went away, so that a site without writes also recovers.
    pub async fn retry_renewal(&self) {
        if self.pending.lock().is_some() {
            // `renewal_failure` reports the error.
            let _failed = self.ready().await;
        }
    }
}
