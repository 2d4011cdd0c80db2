//! Compares a tree with a peer's copy, and allows peers with read access to do the same.

#[cfg(feature = "server")]
mod json;
mod repair;
mod schedule;

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use tidewire_applier::KnownLog;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, OriginTag, TreeName};
use tidewire_core::record::Interest;
use tidewire_core::tree::{ApplyTarget, Replica, Tree, Verified};

use crate::cluster::context::SiteContext;
use crate::cluster::peers::links::Links;
use crate::cluster::recovery_status::RecoveryStatus;
use crate::cluster::site_tree::TreeTable;

pub(in crate::cluster) use self::schedule::ScheduledComparisons;

/// The part of a site that compares its trees with other sites, and repairs or reseeds them.
pub(crate) struct Repairs {
    pub(super) context: Arc<SiteContext>,
    pub(super) recovery_status: Arc<RecoveryStatus>,
    pub(super) trees: Arc<TreeTable>,
    pub(super) links: Arc<Links>,
    pub(in crate::cluster) comparisons: Arc<ScheduledComparisons>,
}

impl Repairs {
    pub(in crate::cluster) fn new(
        context: &Arc<SiteContext>,
        recovery_status: &Arc<RecoveryStatus>,
        trees: &Arc<TreeTable>,
        links: &Arc<Links>,
    ) -> Self {
        Self {
            context: context.clone(),
            recovery_status: recovery_status.clone(),
            trees: trees.clone(),
            links: links.clone(),
            comparisons: Arc::default(),
        }
    }

    /// Lets a tree be compared with its peers' copies, in both directions.
    pub(in crate::cluster) fn let_compare(self: &Arc<Self>, tree: &Tree) {
        let (repairs, name) = (Arc::downgrade(self), tree.identity().tree.clone());
        tree.comparisons().declare_replicas(move |peer| running(&repairs)?.links.replica(peer, &name));
        let (repairs, name) = (Arc::downgrade(self), tree.identity().tree.clone());
        tree.comparisons().declare_barred_origins(move || {
            running(&repairs).map(|repairs| repairs.links.barred_origins(&name)).unwrap_or_default()
        });
        let Some(server) = self.links.server() else { return };
        let repairs = Arc::downgrade(self);
        server.let_compare(Arc::new(move |peer, name, keys| {
            let repairs = running(&repairs)?;
            // A read-only copy has nothing but the writes of its hubs, which may need them back.
            let is_copy = repairs.trees.find(name.as_str()).is_some_and(|tree| tree.is_read_only_copy());
            if !is_copy || !repairs.links.brings(peer, name).unwrap_or(false) {
                repairs.links.check_reader(peer, name)?;
            }
            repairs.links.check_read_prefixes(peer, name, keys)?;
            repairs.trees.check_intact(name.as_str())?;
            let missing =
                || KnownLog::no_tree(&repairs.context.id, name, repairs.trees.deleted_at(name.as_str()));
            repairs.trees.find(name.as_str()).ok_or_else(missing)
        }));
    }
}

/// Returns the approximate number of keys for which a comparison has no result.
fn uncompared(found: &Verified) -> u64 {
    found.left_out + found.on_their_way.len() as u64
}

fn running(repairs: &Weak<Repairs>) -> Result<Arc<Repairs>, Error> {
    repairs.upgrade().ok_or_else(Error::shutting_down)
}

impl Links {
    /// Returns a handle to a peer's copy of a tree, reached over the link to that peer.
    fn replica(&self, peer: &str, tree: &TreeName) -> Result<Arc<dyn Replica>, Error> {
        let id = ClusterId::new(peer)?;
        let state = self.state.lock();
        if state.roll.sealed().any(|sealed| *sealed == id) {
            let message = format!(
                "{peer} is sealed or retired, so it cannot be compared; to readmit it, run `tidewire peers resume {peer}`"
            );
            return Err(Error::new(ErrorKind::NotFound, message));
        }
        state.roll.peer(&id)?;
        let shipper = state.shippers.get(&(id, tree.clone()));
        let said = || {
            format!(
                "tree {tree} is not sent to {peer}; if that site sends it here, run the comparison on {peer}"
            )
        };
        Ok(shipper.ok_or_else(|| Error::new(ErrorKind::NotFound, said()))?.replica())
    }

    /// Returns the peers whose writes to a tree this site accepts neither from them nor from a relay.
    fn barred_origins(&self, tree: &TreeName) -> BTreeSet<OriginTag> {
        let state = self.state.lock();
        let has_relay = state.roll.peers().any(|(_, peer)| peer.brings(tree) && peer.accept_forwarded);
        let barred = state.roll.peers().filter(|(_, peer)| {
            peer.grants().writes.is_some_and(|trees| !trees.contains(tree))
                || !has_relay && !peer.brings(tree)
        });
        barred.map(|(id, _)| id.tag()).collect()
    }

    /// Checks that a peer may read all of `keys`.
    fn check_read_prefixes(&self, peer: &ClusterId, tree: &TreeName, keys: &Interest) -> Result<(), Error> {
        let readable = self.state.lock().roll.peer(peer)?.readable_keys(tree);
        if readable.includes(keys) {
            return Ok(());
        }
        let site = &self.context.id;
        let message = format!(
            "this request needs the right to read {keys} of tree {tree}, but {peer} may read only {readable} on \
             {site}; see read_prefixes for {peer} on {site}"
        );
        Err(Error::new(ErrorKind::Refused, message))
    }

    /// Checks that a peer may read a tree.
    fn check_reader(&self, peer: &ClusterId, tree: &TreeName) -> Result<(), Error> {
        if self.state.lock().roll.sends(peer, tree) {
            return Ok(());
        }
        let said = format!(
            "{peer} may not read tree {tree} on {}: change its rights there, or resume it if it is sealed",
            self.context.id
        );
        Err(Error::new(ErrorKind::Refused, said))
    }
}
