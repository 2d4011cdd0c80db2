//! [`Topics`]: decides which retirements the bulletin of each tree mentions.
//!
//! An edge site gets the reports of its own tree, and needs only the notices about itself and the hubs. Those about other
//! edge sites travel in their own trees, and in the trees that no edge site writes.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::tree::{LogView, Tree};

use super::survey::Inbox;

pub(super) struct Topics {
    /// The sites that every bulletin mentions.
    general: BTreeSet<ClusterId>,
    /// The other sites, which are edge sites.
    edges: BTreeSet<ClusterId>,
    /// For each tree that edge sites may write, those sites.
    writers: BTreeMap<TreeName, Vec<ClusterId>>,
}

impl Topics {
    /// Sorts the `sites` that there is anything to say about.
    pub(super) fn new<'a>(inbox: &Inbox, sites: impl Iterator<Item = &'a ClusterId>) -> Self {
        let mut writers = BTreeMap::<TreeName, Vec<ClusterId>>::new();
        for site in inbox.members.iter().filter_map(|member| ClusterId::new(&member.id).ok()) {
            for tree in inbox.trees_of_edge(&site).into_iter().flatten() {
                writers.entry(tree).or_default().push(site.clone());
            }
        }
        let open: BTreeSet<&TreeName> =
            inbox.trees.iter().map(|tree| &tree.enrolled.tree.identity().tree).collect();
        let has_other_trees = open.iter().any(|tree| !writers.contains_key(*tree));
        // The other hubs must hear of a notice even if the trees of other edge sites are the only ones left.
        let has_carrier =
            |trees: BTreeSet<TreeName>| has_other_trees || trees.iter().any(|it| open.contains(it));
        // A hub that was invited later does not know the edge sites that were retired before.
        let is_edge = |site: &ClusterId| match inbox.member(site).and_then(|member| member.peer.as_ref()) {
            Some(_) => inbox.trees_of_edge(site).is_some_and(has_carrier),
            None => has_other_trees,
        };
        let (edges, general) = sites.cloned().partition(is_edge);
        Self { general, edges, writers }
    }

    pub(super) fn is_edge(&self, site: &ClusterId) -> bool {
        !self.writers.is_empty() && self.edges.contains(site)
    }

    /// Returns the sites that the bulletin of a tree may mention.
    pub(super) fn of(&self, tree: &Tree) -> BTreeSet<&ClusterId> {
        let Some(writers) = self.writers.get(&tree.identity().tree) else {
            return self.general.union(&self.edges).collect();
        };
        let origins = tree.origins();
        let involved = writers.iter().chain(origins.iter().map(|(origin, _)| origin));
        self.general.iter().chain(involved.filter_map(|site| self.edges.get(site))).collect()
    }
}
