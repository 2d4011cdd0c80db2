//! Identifies the edge sites among the peers, and their rights in a tree.
//!
//! A hub keeps `records` of its edge sites, and shows their `status`. An edge site has an `inbox` for the `messages` of its hubs.

pub(in crate::cluster) mod inbox;
pub(in crate::cluster) mod messages;
pub(super) mod records;
pub(in crate::cluster) mod status;

use std::collections::BTreeSet;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::tree::{LogView, Tree};

use super::links::Links;
use crate::config::Dial;

impl Links {
    pub(in crate::cluster) fn is_edge_reader(&self, tree: &TreeName, peer: &ClusterId) -> bool {
        self.state.lock().roll.peer(peer).is_ok_and(|peer| peer.is_edge_reader(tree))
    }

    pub(in crate::cluster) fn is_edge_site(&self, peer: &ClusterId) -> bool {
        self.state.lock().roll.is_edge_site(peer)
    }

    /// Refuses a home that would stop the writes of an edge site, or wait for one that only reads the tree.
    pub(in crate::cluster) fn check_home_for_edge_sites(
        &self,
        tree: &TreeName,
        home: &str,
    ) -> Result<(), Error> {
        let roll = &self.state.lock().roll;
        let mut edges = roll.active_in(tree).filter(|(_, peer, _)| peer.takes_edge_settings());
        let Some((site, ..)) = edges.find(|(_, peer, _)| peer.may_read(tree) && peer.id != home) else {
            return Ok(());
        };
        let message = if site.as_str() == tree.as_str() {
            format!("the edge site {site} could no longer write its tree if {home} were the home")
        } else {
            format!("tree {tree} cannot have a home, because edge sites such as {site} read it")
        };
        Err(Error::new(ErrorKind::Conflict, message))
    }

    /// Returns whether the links of `peer` may not bring the writes that an operator asks it for.
    pub(in crate::cluster) fn needs_fetch(&self, tree: &Tree, peer: &ClusterId) -> bool {
        self.is_edge_reader(&tree.identity().tree, peer)
            || self.is_edge_site(peer) && LogView::is_catching_up(tree) && tree.check_complete().is_err()
    }

    /// Returns whether a tree is sent to edge sites, and no peer sends it here.
    pub(in crate::cluster) fn has_only_readers(&self, tree: &TreeName) -> bool {
        let roll = &self.state.lock().roll;
        roll.active_in(tree).all(|(_, peer, _)| !peer.brings(tree))
            && roll.active_in(tree).any(|(_, peer, _)| peer.gets(tree) && peer.is_edge_reader(tree))
    }

    /// Returns the peers that send a tree to this site, provided that it dials them all and may only read the tree.
    pub(in crate::cluster) fn hubs_of_read_only_tree(&self, tree: &TreeName) -> Vec<ClusterId> {
        let roll = &self.state.lock().roll;
        let senders: Vec<_> = roll.active_in(tree).filter(|(_, peer, _)| peer.brings(tree)).collect();
        let is_read_only = senders.iter().all(|(_, peer, _)| peer.dial == Dial::Out && !peer.may_read(tree));
        senders.into_iter().filter(|_| is_read_only).map(|(id, ..)| id.clone()).collect()
    }

    /// Returns this site, and the peers whose writes a tree may contain.
    pub(in crate::cluster) fn writers_of(&self, tree: &TreeName) -> BTreeSet<ClusterId> {
        let roll = &self.state.lock().roll;
        let others = roll.peers().filter(|(_, peer)| !peer.is_edge_reader(tree)).map(|(id, _)| id.clone());
        others.chain([self.context.id.clone()]).collect()
    }
}
