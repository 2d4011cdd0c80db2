//! Passes each peer's replication rights to the receiving side.

use std::collections::BTreeSet;

use tidewire_applier::PeerRights;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};

use super::links::Links;
use crate::config::Peer;

impl Links {
    /// Tells the receiving side which writes each peer may send. Must run before any of them is admitted, because one
    /// peer may forward the writes of the others.
    pub(in crate::cluster) async fn grant(&self, peers: &[Peer]) -> Result<(), Error> {
        let Some(server) = self.server() else { return Ok(()) };
        for peer in peers {
            server.grant(&ClusterId::new(&peer.id)?, peer.grants()).await;
        }
        Ok(())
    }

    /// Checks the tree names in `read_prefixes`, because a misspelled one would leave the intended tree unrestricted.
    pub(super) fn check_restricted_trees(&self, peer: &Peer) -> Result<(), Error> {
        let state = self.state.lock();
        let is_known = |name: &String| {
            state.trees.keys().any(|tree| tree.as_str() == name)
                || peer.trees.contains(name)
                || peer.rights.iter().any(|right| right.tree == *name)
        };
        let Some(unknown) = peer.read_prefixes.keys().find(|name| !is_known(name)) else { return Ok(()) };
        let message = format!(
            "peer {}: read_prefixes: there is no tree {unknown:?}; correct the name, or if the tree is created later, \
             also list it in the peer's trees or rights",
            peer.id
        );
        Err(Error::new(ErrorKind::Invalid, message))
    }

    /// Refuses all writes from these sites, because their rights are unknown.
    pub(super) async fn bar(&self, ids: &[ClusterId]) {
        let Some(server) = self.server() else { return };
        for id in ids {
            let rights = PeerRights { accept_forwarded: false, writes: Some(BTreeSet::new()) };
            server.grant(id, rights).await;
        }
    }

    /// Whether a peer sends its own writes of a tree here, so that it may seed it.
    ///
    /// # Errors
    /// `NotFound` for a peer that is not there.
    pub(in crate::cluster) fn brings(&self, id: &ClusterId, tree: &TreeName) -> Result<bool, Error> {
        Ok(self.state.lock().roll.peer(id)?.brings(tree))
    }
}
