//! [`Drain`]: the timing of a graceful shutdown, shared by a listener and its connections.
//!
//! After the stop signal the server keeps serving for a short grace period, because clients may already have
//! sent requests. Then the listener closes, and requests in flight get a limited time to finish.

use std::time::Duration;

use tokio_util::sync::CancellationToken;

/// How long the server keeps accepting connections and requests after the stop signal.
const GRACE_PERIOD: Duration = Duration::from_millis(200);
/// How long requests in flight may take after the grace period.
const FINISH_TIMEOUT: Duration = Duration::from_secs(5);

/// The shutdown phases that follow a stop signal.
#[derive(Clone)]
pub struct Drain {
    stop: CancellationToken,
}

impl Drain {
    /// The drain starts when `stop` is cancelled.
    pub fn new(stop: CancellationToken) -> Self {
        Self { stop }
    }

    /// Whether the stop signal has fired. From then on, responses should ask the client to disconnect.
    pub fn has_started(&self) -> bool {
        self.stop.is_cancelled()
    }

    /// Waits for the stop signal and then for the grace period. Keep polling the same future, because a new
    /// one starts the grace period again.
    pub async fn grace_period_over(&self) {
        self.stop.cancelled().await;
        tokio::time::sleep(GRACE_PERIOD).await;
    }

    /// Lets the requests in flight on a connection finish. Returns `None` if they take too long.
    pub async fn finish<T>(&self, in_flight: impl Future<Output = T>) -> Option<T> {
        tokio::time::timeout(FINISH_TIMEOUT, in_flight).await.ok()
    }
}
