//! Identifies the edge sites among the peers, and their rights in a tree.

use std::collections::BTreeSet;

use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::tree::{LogView, Tree};

use super::links::Links;
use crate::config::Dial;

impl Links {
    pub(in crate::cluster) fn is_edge_reader(&self, tree: &TreeName, peer: &ClusterId) -> bool {
        self.state.lock().roll.peer(peer).is_ok_and(|peer| peer.is_edge_reader(tree))
    }

    pub(in crate::cluster) fn is_edge_site(&self, peer: &ClusterId) -> bool {
        self.state.lock().roll.peer(peer).is_ok_and(|peer| peer.dial == Dial::In)
    }

    /// Returns whether the links of `peer` may not bring the writes that an operator asks it for.
    pub(in crate::cluster) fn needs_fetch(&self, tree: &Tree, peer: &ClusterId) -> bool {
        self.is_edge_reader(&tree.identity().tree, peer)
            || self.is_edge_site(peer) && LogView::is_catching_up(tree) && tree.check_complete().is_err()
    }

    /// Returns whether a tree is sent to edge sites, and no peer sends it here.
    pub(in crate::cluster) fn has_only_readers(&self, tree: &TreeName) -> bool {
        let roll = &self.state.lock().roll;
        roll.active().all(|(_, peer, _)| !peer.brings(tree))
            && roll.active().any(|(_, peer, _)| peer.gets(tree) && peer.is_edge_reader(tree))
    }

    /// Returns this site, and the peers whose writes a tree may contain.
    pub(in crate::cluster) fn writers_of(&self, tree: &TreeName) -> BTreeSet<ClusterId> {
        let roll = &self.state.lock().roll;
        let others = roll.peers().filter(|(_, peer)| !peer.is_edge_reader(tree)).map(|(id, _)| id.clone());
        others.chain([self.context.id.clone()]).collect()
    }
}
