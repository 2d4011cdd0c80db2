//! Keeps track of the trees that cannot be opened because their files are damaged.
//!
//! Such a tree stays closed until the next start, or until it is deleted. Nothing may take it for a tree that does not
//! exist: requests for it fail, peers keep their writes for it, and parts of batches wait for it.
//!
//! A node of a site in a store does not run without a tree, because its checkpoints would omit it.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;

use crate::cluster::handle::{Cluster, Inner};
use crate::status::{HealthProblem, ProblemSubject, TreeSource, problem_kinds};

impl Inner {
    /// Returns the damaged trees, each with the error for its requests.
    pub(in crate::cluster) fn damaged_trees(&self) -> BTreeMap<String, Error> {
        self.tree_roll.lock().damaged.clone()
    }

    pub(in crate::cluster) fn is_damaged(&self, tree: &str) -> bool {
        self.tree_roll.lock().damaged.contains_key(tree)
    }

    /// Fails with `Corrupt` if a tree is damaged.
    pub(in crate::cluster) fn check_intact(&self, tree: &str) -> Result<(), Error> {
        self.tree_roll.lock().damaged.get(tree).cloned().map_or(Ok(()), Err)
    }
}

impl Cluster {
    /// Passes on the result of reading a tree's files, and records the tree as damaged if they are.
    pub(super) async fn note_damage<T>(&self, tree: &TreeName, result: Result<T, Error>) -> Result<T, Error> {
        let cause = match result {
            Err(error) if error.kind() == ErrorKind::Corrupt && self.0.tenure.is_none() => error,
            result => return result,
        };
        self.0.coordinator.set_aside(tree).await?;
        tracing::error!(%tree, error = %cause, "a tree is damaged; it is not served, and its files are kept");
        let damage = cause.reworded(format!("tree {tree} is damaged on {}: {cause}", self.id()));
        self.0.tree_roll.lock().damaged.insert(tree.to_string(), damage.clone());
        self.0.tree_metrics.replay_monitor().forget(tree.as_str());
        self.announce_damage();
        Err(damage)
    }

    /// Tells the receiving side of replication which trees are damaged.
    pub(in crate::cluster) fn announce_damage(&self) {
        let damaged = self.0.damaged_trees();
        let names: BTreeSet<TreeName> = damaged.keys().filter_map(|name| TreeName::new(name).ok()).collect();
        self.0.partners.set_damaged_trees(&names);
        if let Some(server) = self.0.links.server() {
            server.set_damaged_trees(names);
        }
    }

    /// Refuses an `action` that has to cover all trees, if one of them is damaged.
    pub(in crate::cluster) fn check_all_intact(&self, action: &str) -> Result<(), Error> {
        let Some((tree, damage)) = self.0.damaged_trees().pop_first() else { return Ok(()) };
        Err(damage.reworded(format!(
            "cannot {action}, because tree {tree} is damaged; repair or delete it first, as `tidewire status` describes"
        )))
    }

    /// Returns a health problem for each damaged tree.
    pub(in crate::cluster) fn damage_problems(&self) -> Vec<HealthProblem> {
        let describe = |(tree, damage): (String, Error)| {
            let dir = self.0.directory.tree(&tree).display().to_string();
            let is_listed = self.0.source_of(&tree) == TreeSource::Listed;
            let unlist = if is_listed { "remove it from the configuration, send SIGHUP and " } else { "" };
            let advice = format!(
                "the tree is not served, its sinks and sources wait, and backups fail. To repair it, stop the node, and \
                 either restore {dir} or cut a damaged log with `tidewire wal repair --cut {dir}`; then start the node \
                 and, if a peer has the tree, run `tidewire peers reseed PEER --tree {tree}`. To give it up instead, \
                 {unlist}run `tidewire trees delete {tree} --force`"
            );
            HealthProblem::new(
                problem_kinds::TREE_DAMAGED,
                ProblemSubject::of_tree(&tree),
                damage.to_string(),
            )
            .with_advice(advice)
        };
        self.0.damaged_trees().into_iter().map(describe).collect()
    }

    /// Returns whether the subject of a problem belongs to a damaged tree.
    pub(in crate::cluster) fn is_about_damage(&self, problem: &HealthProblem) -> bool {
        problem.subject.tree.as_deref().is_some_and(|tree| self.0.is_damaged(tree))
    }
}
