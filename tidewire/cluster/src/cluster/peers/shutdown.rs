//! Stops all links of a site that is shutting down.

use std::time::Duration;

use tidewire_core::logging::RetryLog;
use tidewire_shipper::ShipperState;

use super::links::Links;
use crate::cluster::log_maintenance::flush;

/// How long a stopping site waits for peers to acknowledge the remaining writes.
const FAREWELL: Duration = Duration::from_secs(5);

impl Links {
    /// Sends peers the writes that they have not acknowledged yet, within the budget, then says goodbye on every link.
    pub(in crate::cluster) async fn stop(&self, budget: Duration) {
        let shippers = self.state.lock().shippers.clone();
        let reachable = shippers.iter().map(|(link, shipper)| async move {
            let (state, has_mailbox) = (shipper.status().state, self.mailboxes.can_write(link));
            let is_connected = matches!(state, ShipperState::Streaming | ShipperState::CaughtUp);
            let is_drained = if is_connected && has_mailbox {
                // The site may be off for long, and a mailbox peer cannot ask for the rest.
                shipper.drain(budget).await
            } else if is_connected || has_mailbox && state == ShipperState::Connecting {
                shipper.drain(FAREWELL.min(budget)).await
            } else {
                shipper.stop().await;
                false
            };
            if is_drained && has_mailbox {
                self.mailboxes.mark_drained(link);
            }
        });
        futures::future::join_all(reachable).await;
        self.mailboxes.stop_receivers(|_, _| true).await;
        if let Some(server) = self.server() {
            server.stop().await;
        }
        for enrolled in self.enrolled() {
            enrolled.applier.stop();
            flush(&enrolled.tree.identity().tree, &enrolled.cursors, &RetryLog::default()).await;
        }
    }
}
