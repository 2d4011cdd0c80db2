//! Describes what batches across trees are waiting for, for the status and for health.

use tidewire_core::id::TreeName;
use tidewire_core::tree::Tree;

use crate::cluster::handle::Cluster;

impl Cluster {
    /// Returns the health reason for a batch that cannot be finished, and keeps its trees from accepting writes.
    pub(in crate::cluster) fn stuck_batch(&self) -> Option<String> {
        let status = self.0.coordinator.status();
        let (waited, cause) = status.stuck?;
        let trees: Vec<&str> = status.closed_trees.iter().map(TreeName::as_str).collect();
        Some(format!(
            "a batch across the trees {} has been stuck for {} s, so they accept no writes and other batches wait: \
             {cause}; check the disk that holds data_dir, and the node retries automatically",
            trees.join(", "),
            waited.as_secs()
        ))
    }

    /// Returns the cause if `tree` is one of the trees of such a batch.
    pub(in crate::cluster) fn stuck_batch_of(&self, tree: &Tree) -> Option<String> {
        let status = tree.has_cross_tree_feature().then(|| self.0.coordinator.status())?;
        let (_, cause) = status.stuck?;
        status.closed_trees.contains(&tree.identity().tree).then(|| cause.to_string())
    }
}
