//! Passes each peer's replication rights to the receiving side.

use std::collections::BTreeSet;

use tidewire_applier::PeerRights;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};

use super::links::Links;
use super::registry::PeerRegistry;
use crate::config::{Dial, Peer};

impl Links {
    /// Tells the receiving side which writes each peer may send. Must run before any of them is admitted, because one
    /// peer may forward the writes of the others.
    pub(in crate::cluster) async fn grant(&self, peers: &[Peer]) -> Result<(), Error> {
        let Some(server) = self.server() else { return Ok(()) };
        let granted = peers.iter().map(|peer| Ok((ClusterId::new(&peer.id)?, peer.grants())));
        server.grant_all(granted.collect::<Result<_, Error>>()?).await;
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
            let rights = PeerRights {
                accept_forwarded: false,
                is_edge_site: false,
                writes: Some(BTreeSet::new()),
                reads_all: false,
            };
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

/// Returns the error for writes to an edge site's copy of a tree that it may only read. They would never leave the site.
pub(super) fn read_only_refusal(roll: &PeerRegistry, tree: &TreeName) -> Option<Error> {
    let is_hub = |peer: &Peer| peer.dial == Dial::Out && peer.brings(tree) && !peer.may_read(tree);
    // A sealed hub counts too, because the tills may write every tree that this refusal does not protect.
    let (hub, _) = roll.peers().find(|(_, peer)| is_hub(peer))?;
    roll.active().all(|(_, peer, _)| !peer.gets(tree)).then(|| {
        let message =
            format!("this site may only read tree {tree}, which it gets from {hub}; write to it there");
        Error::new(ErrorKind::Refused, message)
    })
}
