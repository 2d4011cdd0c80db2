//! Maintains the parts of a pump's status that show whether its destination works.

use tokio::time::Instant;

use super::worker::PumpWorker;

impl PumpWorker {
    /// Ends a series of failures. Call it after every completed delivery, whether or not the position has moved.
    pub(super) fn clear_failures(&mut self) {
        let failures = self.backoff.failures();
        if failures > 0 {
            tracing::info!(consumer = self.pump.name, failures, "delivering again");
            self.backoff.reset();
            self.status.send_modify(|status| (status.failures, status.error) = (0, None));
        }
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
