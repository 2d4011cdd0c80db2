//! Stops links: all those of a site that is shutting down, or those of a tree that is deleted or changed.

use std::time::Duration;

use tidewire_core::error::Error;
use tidewire_core::id::TreeName;
use tidewire_core::logging::RetryLog;
use tidewire_shipper::ShipperState;

use super::links::Links;
use crate::cluster::log_maintenance::flush;

/// How long a stopping site waits for peers to acknowledge the remaining writes.
const FAREWELL: Duration = Duration::from_secs(5);

impl Links {
    /// Sends peers the writes that they have not acknowledged yet, within the budget, then says goodbye on every link.
    pub(in crate::cluster) async fn stop(&self, budget: Duration) {
        self.offers.end_all();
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

    /// Ends all links of a tree, both ways.
    pub(in crate::cluster) async fn close_tree(&self, tree: &TreeName) {
        let _one = self.changing.lock().await;
        self.end_shippers_of(tree).await;
        if let Some(server) = self.server() {
            server.close_tree(tree);
        }
        let enrolled = self.state.lock().trees.remove(tree);
        if let Some(enrolled) = enrolled {
            enrolled.applier.stop();
        }
        self.update_hub_messages(&self.state.lock());
    }

    /// Stops every shipper of a tree and forgets it.
    pub(in crate::cluster) async fn end_shippers_of(&self, tree: &TreeName) {
        let ended: Vec<_> = {
            let state = self.state.lock();
            let of_tree = state.shippers.iter().filter(|((_, name), _)| name == tree);
            of_tree.map(|((peer, _), shipper)| (peer.clone(), shipper.clone())).collect()
        };
        futures::future::join_all(ended.iter().map(|(_, shipper)| shipper.stop())).await;
        self.state.lock().shippers.retain(|(_, name), _| name != tree);
        self.mailboxes.end_links(|_, name| name == tree).await;
        for (peer, _) in ended {
            self.shipper_metrics.forget(tree, &peer);
        }
    }

    /// Restarts a tree's shippers, so that they use its current settings.
    pub(in crate::cluster) async fn restart_shippers(&self, tree: &TreeName) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        self.end_shippers_of(tree).await;
        self.start_missing().await
    }

    /// Makes every shipper of a tree repeat its handshake.
    pub(in crate::cluster) fn greet_again(&self, tree: &TreeName) {
        let state = self.state.lock();
        let of_tree = state.shippers.iter().filter(|((_, name), _)| name == tree);
        of_tree.for_each(|(_, shipper)| shipper.restart());
    }
}
