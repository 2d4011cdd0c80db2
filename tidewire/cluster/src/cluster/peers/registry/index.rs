//! [`RegistryIndex`]: finds the sites that matter to a tree. On a hub, a walk through all peers for each tree would take a
//! million steps.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidewire_core::id::ClusterId;
use tidewire_core::small_map::SmallMap;

use super::PeerEntry;
use crate::config::{Dial, Peer};

/// Every list is sorted.
#[derive(Debug, Default)]
pub(in crate::cluster::peers) struct RegistryIndex {
    /// The edge sites that are limited to some trees.
    pub(in crate::cluster::peers) edge_sites: Arc<BTreeSet<ClusterId>>,
    /// All other sites.
    pub(super) general: Vec<ClusterId>,
    /// For each tree that edge sites are limited to, those and the general sites.
    by_tree: BTreeMap<String, Vec<ClusterId>>,
    pub(super) sealed: Vec<ClusterId>,
    /// One peer for each transport that is in use.
    pub(in crate::cluster::peers) by_transport: BTreeMap<Option<String>, ClusterId>,
}

impl RegistryIndex {
    pub(super) fn of(entries: &SmallMap<ClusterId, PeerEntry>) -> Self {
        let (mut index, mut edge_sites) = (Self::default(), BTreeSet::new());
        for (id, entry) in entries {
            index.sealed.extend(entry.note.sealed.then(|| id.clone()));
            index.by_transport.extend(entry.peer().map(|peer| (peer.transport.clone(), id.clone())));
            let Some(trees) = entry.peer().filter(|peer| peer.dial == Dial::In).and_then(Peer::limited_trees)
            else {
                index.general.push(id.clone());
                continue;
            };
            trees
                .into_iter()
                .for_each(|tree| index.by_tree.entry(tree.to_owned()).or_default().push(id.clone()));
            edge_sites.insert(id.clone());
        }
        for sites in index.by_tree.values_mut() {
            sites.extend_from_slice(&index.general);
            sites.sort();
            sites.dedup();
        }
        Self { edge_sites: Arc::new(edge_sites), ..index }
    }

    pub(super) fn sites_of(&self, tree: &str) -> &[ClusterId] {
        self.by_tree.get(tree).unwrap_or(&self.general)
    }
}
