//! Changes the settings of a peer that was added at run time.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;

use super::links::{Links, consumer};
use super::registry::StoredPeer;
use crate::cluster::log_maintenance::release;
use crate::config::Peer;

impl Links {
    /// Returns the stored settings of a peer that was added at run time.
    pub(in crate::cluster) fn kept(&self, id: &ClusterId) -> Result<Peer, Error> {
        if let Some(peer) = self.note(id).kept.filter(|_| self.listed(id).is_none()) {
            return Ok(peer);
        }
        self.demand_peer(id)?;
        let message =
            format!("peer {id} is listed in the configuration; change it in the file and send SIGHUP");
        Err(Error::new(ErrorKind::Conflict, message))
    }

    pub(in crate::cluster) async fn replace_kept(&self, id: &ClusterId, peer: Peer) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        self.replace_kept_locked(id, peer).await
    }

    /// Like [`replace_kept`](Self::replace_kept), for a caller that holds the lock `changing`.
    pub(super) async fn replace_kept_locked(&self, id: &ClusterId, peer: Peer) -> Result<(), Error> {
        let before = self.kept(id)?;
        self.check_peer(&peer)?;
        self.check_room(&peer)?;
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
            if !is_sent && before.gets(&enrolled.tree.identity().tree) {
                let _turn = enrolled.collecting.lock().await;
                release(&enrolled.tree, &enrolled.cursors, &consumer(id)).await?;
            }
        }
        self.withdraw_seeds().await
    }
}
