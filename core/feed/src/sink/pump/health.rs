//! Maintains the parts of a pump's status that show whether its destination works.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::worker::PumpWorker;
use crate::logging::{WARN_AFTER, log_at, redacted};
use crate::sink::fault::RunFault;

impl PumpWorker {
    /// Ends a series of failures. Call it after every completed delivery, whether or not the position has moved.
    pub(super) fn clear_failures(&mut self) {
        let failures = self.backoff.failures();
        if failures > 0
            && !self.tenure().is_some_and(|tenure| tenure.is_retrying_events.load(Ordering::Relaxed))
        {
            tracing::info!(consumer = self.pump.name, failures, "delivering again");
            self.backoff.reset();
            self.retries.succeeded();
            self.halts.succeeded();
            self.status.send_modify(|status| (status.failures, status.error) = (0, None));
        }
    }

    /// An idle sink completes no delivery, so a long run also ends a series of failures. Time spent waiting for the
    /// destination does not count, or one that always times out would never cause a warning.
    pub(super) fn note_end_of_run(&self, started: Instant) {
        let worked_until = self.status.borrow().waiting_since.unwrap_or_else(Instant::now);
        if worked_until.saturating_duration_since(started) >= WARN_AFTER {
            self.retries.succeeded();
            self.halts.succeeded();
        }
    }

    /// Logs a failed run. A halt needs an operator, so it warns at once.
    pub(super) fn log_failure(&self, fault: &RunFault, error: &str, wait: Option<Duration>) {
        let (log, grace) =
            if fault.is_passing() { (&self.retries, WARN_AFTER) } else { (&self.halts, Duration::ZERO) };
        let level =
            log.failed_with_grace(if self.pump.settings.caller_warns { Duration::MAX } else { grace });
        // The field is left out if the sink does not retry by itself.
        let (failures, retry_in) = (self.backoff.failures(), wait.map(tracing::field::debug));
        let message = if self.identity.is_some() && !fault.is_passing() {
            "the sink has halted; `tidewire problems` shows the whole error"
        } else if failures == 1 && fault.is_transient() {
            "reconnecting"
        } else {
            "not delivering"
        };
        log_at!(level, consumer = self.pump.name, failures, error = redacted(error), retry_in, "{message}");
    }

    /// Awaits a call of the sink. The status shows the wait even if no records are pending, so that a hang is noticed.
    pub(super) async fn await_response<T>(&self, call: impl Future<Output = T>) -> T {
        let was_idle = self.status.borrow().waiting_since.is_none();
        if was_idle {
            self.set_waiting_since(Some(Instant::now()));
        }
        let response = call.await;
        if was_idle {
            self.set_waiting_since(None);
        }
        response
    }

    /// Does not wake the watchers of the status, because they only sample this field.
    fn set_waiting_since(&self, since: Option<Instant>) {
        self.status.send_if_modified(|status| {
            status.waiting_since = since;
            false
        });
    }
}
