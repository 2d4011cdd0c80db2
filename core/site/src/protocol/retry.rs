//! [`Retry`], which repeats idempotent requests to a store when they fail or are slow.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::logging::{RetryLog, log_at};
use tokio::time::{Instant, timeout_at};

use crate::store::{Latency, StoreError, StoreErrorKind};

/// The number of copies of one request that may run at once. Starting another drops the oldest.
const MAX_ATTEMPTS: usize = 3;
/// The limit up to which the pause after an error doubles.
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// The limit up to which the wait for a slow request doubles.
const MAX_PATIENCE: Duration = Duration::from_secs(10);

/// The failures of one kind of request, for status and logs.
#[derive(Debug, Default)]
pub(super) struct RequestHealth {
    retries: AtomicU64,
    /// The last error, until a request succeeds.
    error: Mutex<Option<StoreError>>,
    log: RetryLog,
}

impl RequestHealth {
    pub(super) fn retries(&self) -> u64 {
        self.retries.load(Ordering::Relaxed)
    }

    pub(super) fn error(&self) -> Option<StoreError> {
        self.error.lock().clone()
    }

    fn record_failure(&self, error: &StoreError) {
        self.retries.fetch_add(1, Ordering::Relaxed);
        *self.error.lock() = Some(error.clone());
        log_at!(self.log.failed(), %error, "a request to the site's store failed or is slow; retrying");
    }
}

/// The policy for repeating a request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Retry<'a> {
    /// The time after which a second copy of an unanswered request is sent. The first copy keeps running.
    pub(super) patience: Duration,
    /// The first pause after an error.
    pub(super) pause: Duration,
    /// If set, the request fails at this time, or as soon as an error is not temporary. Otherwise it never fails.
    pub(super) until: Option<Instant>,
    pub(super) health: Option<&'a RequestHealth>,
}

impl<'a> Retry<'a> {
    /// Returns the policy of an owner, which keeps trying until it resigns.
    pub(super) fn forever(latency: Latency, health: &'a RequestHealth) -> Self {
        Self { until: None, health: Some(health), ..Self::within(latency, Duration::ZERO) }
    }

    /// Returns a policy that gives up after `limit`.
    pub(super) fn within(latency: Latency, limit: Duration) -> Self {
        let (patience, pause) = match latency {
            Latency::Bucket => (Duration::from_secs(1), Duration::from_millis(50)),
            Latency::Database => (Duration::from_millis(500), Duration::from_millis(10)),
        };
        Self { patience, pause, until: Some(Instant::now() + limit), health: None }
    }

    /// Calls `send` until one of its requests succeeds.
    pub(super) async fn run<'r, T>(
        mut self,
        mut send: impl FnMut() -> BoxFuture<'r, Result<T, StoreError>>,
    ) -> Result<T, Error> {
        let mut running = VecDeque::from([send()]);
        let mut resend_at = Instant::now() + self.patience;
        let mut last_error = None;
        loop {
            let wake_at = self.until.map_or(resend_at, |until| until.min(resend_at));
            match timeout_at(wake_at, first_finished(&mut running)).await {
                Ok(Ok(value)) => {
                    if let Some(health) = self.health.filter(|health| health.error.lock().take().is_some()) {
                        health.log.succeeded();
                        tracing::info!("the site's store is responding again");
                    }
                    return Ok(value);
                }
                Ok(Err(error)) if self.until.is_some() && error.kind() != StoreErrorKind::Unavailable => {
                    return Err(error.into());
                }
                Ok(Err(error)) => {
                    self.report(&error);
                    last_error = Some(error);
                    resend_at = Instant::now() + self.pause;
                    self.pause = (self.pause * 2).min(MAX_PAUSE);
                }
                Err(_) if self.until == Some(wake_at) => {
                    return Err(last_error.unwrap_or_else(no_response).into());
                }
                Err(_) => {
                    if !running.is_empty() {
                        self.report(&no_response());
                        self.patience = (self.patience * 2).min(MAX_PATIENCE);
                    }
                    if running.len() == MAX_ATTEMPTS {
                        running.pop_front();
                    }
                    running.push_back(send());
                    resend_at = Instant::now() + self.patience;
                }
            }
        }
    }

    fn report(&self, error: &StoreError) {
        if let Some(health) = self.health {
            health.record_failure(error);
        }
    }
}

fn no_response() -> StoreError {
    StoreError::new(StoreErrorKind::Unavailable, "the store did not respond in time")
}

/// Waits for one of the futures and removes it. Never returns if there are none.
async fn first_finished<T>(running: &mut VecDeque<BoxFuture<'_, T>>) -> T {
    poll_fn(|context| {
        for index in 0..running.len() {
            if let Poll::Ready(output) = running[index].as_mut().poll(context) {
                running.remove(index);
                return Poll::Ready(output);
            }
        }
        Poll::Pending
    })
    .await
}
