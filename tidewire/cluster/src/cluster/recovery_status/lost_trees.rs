//! [`LostTrees`]: the trees that are rejoining, and how far each restored tree has caught up.

use std::collections::BTreeSet;

use tidewire_core::id::{Incarnation, TreeName};
use tidewire_core::small_map::SmallMap;

use crate::config::TreeConfig;

/// The trees that are rejoining.
#[derive(Clone, Debug, Default)]
pub(in crate::cluster) struct LostTrees {
    pub(in crate::cluster) incarnations: SmallMap<String, Incarnation>,
    /// The settings of those that have failed to open.
    pub(in crate::cluster) failed: SmallMap<String, TreeConfig>,
    /// Whether the other trees are known to have all of this site's writes, so that they wait for no peer.
    pub(in crate::cluster) are_others_intact: bool,
    /// The trees that have caught up while others still wait.
    pub(in crate::cluster) recovered: BTreeSet<TreeName>,
    /// The trees that lack writes which a peer has.
    pub(in crate::cluster) behind: BTreeSet<TreeName>,
    /// The trees of edge sites that still wait, once all others have caught up.
    pub(in crate::cluster) edge_trees: BTreeSet<String>,
    /// The trees that the site cannot create before their edge sites have said which log it had.
    pub(in crate::cluster) unanswered: Vec<TreeConfig>,
    /// The number of trees that have been added.
    pub(in crate::cluster) additions: u64,
}

impl LostTrees {
    /// Returns the value of the metadata key `RESTORED`, such as `started carts=00c0ffee00c0ffee shop-17?`.
    pub(in crate::cluster) fn mark(&self, stage: &str) -> String {
        let trees = self.incarnations.iter();
        let logs = trees.map(|(tree, log)| format!(" {tree}={:016x}", log.get()));
        logs.chain(self.edge_trees.iter().map(|tree| format!(" {tree}?")))
            .fold(stage.to_owned(), |mark, word| mark + &word)
    }

    /// Limits the restore to some trees of edge sites. Returns false, and changes nothing, if another tree is rejoining.
    pub(in crate::cluster) fn narrow_to(&mut self, waiting: &BTreeSet<String>) -> bool {
        let is_recovered = |tree: &str| self.recovered.iter().any(|it| it.as_str() == tree);
        if !self.incarnations.keys().all(|tree| waiting.contains(tree) || is_recovered(tree)) {
            return false;
        }
        self.incarnations.retain(|tree, _| waiting.contains(tree));
        (self.edge_trees, self.are_others_intact) = (waiting.clone(), true);
        true
    }

    pub(in crate::cluster) fn awaits_only_edge_trees(&self) -> bool {
        !self.edge_trees.is_empty() && self.incarnations.keys().all(|tree| self.edge_trees.contains(tree))
    }

    /// Reads the trees in a mark, except those that are no longer `configured`.
    pub(in crate::cluster) fn recall(&mut self, mark: &str, configured: &[TreeConfig]) {
        self.edge_trees =
            mark.split(' ').filter_map(|word| Some(word.strip_suffix('?')?.to_owned())).collect();
        self.are_others_intact |= !self.edge_trees.is_empty();
        for (tree, log) in mark.split(' ').filter_map(|word| word.split_once('=')) {
            if let Ok(log) = u64::from_str_radix(log, 16)
                && configured.iter().any(|settings| settings.name == tree)
            {
                self.incarnations.insert(tree.to_owned(), Incarnation::new(log));
            }
        }
    }

    /// Returns whether a tree of a site that is catching up may lack some of that site's writes.
    pub(in crate::cluster) fn may_lack_writes(&self, tree: &TreeName) -> bool {
        (!self.are_others_intact
            || self.incarnations.contains_key(tree.as_str())
            || self.edge_trees.contains(tree.as_str()))
            && !self.recovered.contains(tree)
    }
}
