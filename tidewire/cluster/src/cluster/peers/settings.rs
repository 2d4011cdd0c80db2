//! Changes the settings of a peer that was added at run time.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;

use super::links::{Links, consumer};
use super::registry::StoredPeer;
use crate::cluster::handle::Cluster;
use crate::cluster::log_maintenance::release;
use crate::config::Peer;

impl Cluster {
    /// Replaces the settings of a peer that was added with [`keep_peer`](Self::keep_peer), and restarts its links.
    ///
    /// The peer keeps its position in the logs. The logs of trees that it no longer receives are released.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such peer, `Conflict` if it is listed in the configuration, `Invalid` if the
    /// settings are invalid, and `Unavailable` if they cannot be stored.
    pub async fn set_peer(&self, peer: Peer) -> Result<(), Error> {
        let (id, links) = (ClusterId::new(&peer.id)?, &self.0.links);
        let replaced = links.replace_kept(&id, peer).await;
        // Reconnect even after a failure, which may have come after the links were closed.
        links.connect().await?;
        replaced
    }
}

impl Links {
    /// Returns the stored settings of a peer that was added at run time.
    pub(super) fn kept(&self, id: &ClusterId) -> Result<Peer, Error> {
        if let Some(peer) = self.note(id).kept.filter(|_| self.listed(id).is_none()) {
            return Ok(peer);
        }
        self.demand_peer(id)?;
        let message =
            format!("peer {id} is listed in the configuration; change it in the file and send SIGHUP");
        Err(Error::new(ErrorKind::Conflict, message))
    }

    async fn replace_kept(&self, id: &ClusterId, peer: Peer) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        self.kept(id)?;
        self.check_peer(&peer)?;
        self.check_names(&peer)?;
        self.check_restricted_trees(&peer)?;
        self.check_mailboxes_are_own(&peer)?;
        self.transports.listen_for(&peer).await?;
        let switches = self.switches_medium(id, &peer);
        self.remember(id, StoredPeer { kept: Some(peer), ..self.note(id) }).await?;
        self.end_shippers(id).await;
        if let Some(server) = self.server().filter(|_| switches) {
            server.restart(id);
        }
        self.let_in(id).await?;
        for enrolled in self.enrolled() {
            let is_sent = self.state.lock().roll.sends(id, &enrolled.tree.identity().tree);
            if !is_sent {
                let _turn = enrolled.collecting.lock().await;
                release(&enrolled.tree, &enrolled.cursors, &consumer(id)).await?;
            }
        }
        self.withdraw_seeds().await
    }
}
