//! Completes interrupted batches across trees at the start.
//!
//! After a crash, the file `INTENTS` holds the last batches, and some logs may lack their parts. Each tree gets its part
//! while it opens, so every tree that the file names must be opened before the site serves anything.

use tidewire_core::cross_tree::INTENTS_FILE;
use tidewire_core::error::{Error, ErrorKind};

use super::lifecycle::TreeLifecycle;

impl TreeLifecycle {
    /// Checks that the trees of the last batches still exist. Opening a missing one would create an empty tree.
    pub(in crate::cluster) fn check_trees_of_last_batches(&self) -> Result<(), Error> {
        let needed = self.context.coordinator.trees_to_recover();
        if needed.is_empty() {
            return Ok(());
        }
        let stored = self.trees.stored_trees();
        let Some(missing) = needed.iter().find(|tree| !stored.iter().any(|name| name == tree.as_str()))
        else {
            return Ok(());
        };
        let advice =
            format!("move its directory back to {}", self.context.directory.tree(missing.as_str()).display());
        Err(Error::new(ErrorKind::Refused, self.start_refusal(missing.as_str(), "has no files", &advice)))
    }

    /// Completes the last batches in the trees that are not open yet. Call it once the configured trees are open.
    ///
    /// Such trees are closed again. An embedding program opens them later, possibly with other settings, and a server
    /// does not serve a tree that was removed from its configuration.
    pub(in crate::cluster) async fn complete_last_batches(&self) -> Result<(), Error> {
        let mut opened = Vec::new();
        for name in self.context.coordinator.trees_to_recover() {
            let tree = self.open_unconfigured_tree(name.as_str()).await;
            if self.trees.is_damaged(name.as_str()) {
                continue;
            }
            let tree = tree.map_err(|error| {
                // Other settings would not help with a full or failing disk.
                if error.kind() == ErrorKind::Unavailable {
                    return error;
                }
                let problem =
                    format!("is not configured and cannot be opened with default settings ({error})");
                let advice = "list the tree in the configuration with its settings for one start";
                Error::new(error.kind(), self.start_refusal(name.as_str(), &problem, advice))
            })?;
            opened.push(tree.tree.clone());
        }
        self.context.coordinator.finish_recovery().await?;
        for tree in opened {
            tree.drain(self.context.limits.drain_budget()).await;
            self.close_unconnected(&tree).await?;
        }
        Ok(())
    }

    fn start_refusal(&self, tree: &str, problem: &str, advice: &str) -> String {
        format!(
            "the last run may have left a batch across trees incomplete, and its tree {tree} {problem}; {advice}, or \
             delete {} to start without completing the batch",
            self.context.directory.root.join(INTENTS_FILE).display()
        )
    }
}
