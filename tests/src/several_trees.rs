//! Gives the sites of a [`World`] more than one tree, and cuts the links of single trees.

use std::collections::BTreeMap;

use tidewire_cluster::{Cluster, Tree};

use crate::site::Site;
use crate::world::World;

impl World {
    /// Gives every site these trees in addition to `t`, from the next start.
    pub fn add_trees(&mut self, names: &[&str]) {
        for site in &mut self.sites {
            names.iter().for_each(|name| site.add_tree(name));
        }
    }

    /// Returns the cluster of a running site.
    pub fn cluster(&self, at: usize) -> Cluster {
        self.sites[at].cluster().expect("it runs").clone()
    }

    /// Returns a tree of a running site.
    pub fn tree_named(&self, at: usize, name: &str) -> Tree {
        self.cluster(at).find_tree(name).expect("the site has this tree")
    }

    /// Cuts the link on which one site sends a tree to another. The links of other trees keep working.
    pub fn cut_tree(&self, from: usize, to: usize, tree: &str) {
        self.sites[to].cut_trees.lock().insert((self.sites[from].id().to_string(), tree.to_owned()));
    }

    /// Ends a cut that [`cut_tree`](Self::cut_tree) made.
    pub fn heal_tree(&self, from: usize, to: usize, tree: &str) {
        self.sites[to].cut_trees.lock().remove(&(self.sites[from].id().to_string(), tree.to_owned()));
    }

    /// Ends all cuts that [`cut_tree`](Self::cut_tree) made.
    pub fn heal_trees(&self) {
        self.sites.iter().for_each(|site| site.cut_trees.lock().clear());
    }

    /// Returns whether each added tree has the same contents on all running sites that have it.
    pub(crate) fn added_trees_agree(&self) -> bool {
        let mut first = BTreeMap::new();
        self.sites.iter().flat_map(Site::added_trees).all(|tree| {
            let digest = tree.digest();
            let contents = (digest.digest, digest.entries);
            *first.entry(tree.identity().tree.clone()).or_insert(contents) == contents
        })
    }
}
