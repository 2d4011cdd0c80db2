//! Completes interrupted batches at the start, and pauses batches for backups and deletions.
//!
//! After a crash, the file `INTENTS` holds the last batches, and some logs may lack their parts. Each tree gets its part
//! while it opens, so every tree that the file names must be opened before the site serves anything.

use tidewire_core::cross_tree::{INTENTS_FILE, Paused};
use tidewire_core::error::{Error, ErrorKind};

use crate::cluster::handle::Cluster;

impl Cluster {
    /// Checks that the trees of the last batches still exist. Opening a missing one would create an empty tree.
    pub(in crate::cluster) fn check_trees_of_last_batches(&self) -> Result<(), Error> {
        let needed = self.0.context.coordinator.trees_to_recover();
        if needed.is_empty() {
            return Ok(());
        }
        let stored = self.0.trees.stored_trees();
        let Some(missing) = needed.iter().find(|tree| !stored.iter().any(|name| name == tree.as_str()))
        else {
            return Ok(());
        };
        let advice = format!(
            "move its directory back to {}",
            self.0.context.directory.tree(missing.as_str()).display()
        );
        Err(Error::new(ErrorKind::Refused, self.start_refusal(missing.as_str(), "has no files", &advice)))
    }

    /// Completes the last batches in the trees that are not open yet. Call it once the configured trees are open.
    ///
    /// Such trees are closed again. An embedding program opens them later, possibly with other settings, and a server
    /// does not serve a tree that was removed from its configuration.
    pub(in crate::cluster) async fn complete_last_batches(&self) -> Result<(), Error> {
        let mut opened = Vec::new();
        for name in self.0.context.coordinator.trees_to_recover() {
            let tree = self.catalog().open_unconfigured_tree(name.as_str()).await;
            if self.0.trees.is_damaged(name.as_str()) {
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
            opened.push(tree);
        }
        self.0.context.coordinator.finish_recovery().await?;
        for tree in opened {
            tree.drain(self.0.context.limits.drain_budget()).await;
self.catalog().close_unconnected(&tree).await?;
        }
        Ok(())
    }

    fn start_refusal(&self, tree: &str, problem: &str, advice: &str) -> String {
        format!(
            "the last run may have left a batch across trees incomplete, and its tree {tree} {problem}; {advice}, or \
             delete {} to start without completing the batch",
            self.0.context.directory.root.join(INTENTS_FILE).display()
        )
    }

    /// Waits until no batch across trees is in progress, and starts none until the result is dropped. `failure` says
    /// what cannot be done otherwise.
    pub(in crate::cluster) async fn pause_batches(&self, failure: &str) -> Result<Paused, Error> {
        // The coordinator reports a stuck batch by itself. This limit covers another pause that hangs on the disk.
        let limit = self.0.context.limits.commit_deadline() * 2;
        let cause = match tokio::time::timeout(limit, self.0.context.coordinator.pause()).await {
            Ok(Ok(paused)) => return Ok(paused),
            Ok(Err(error)) if error.is_shutting_down() => return Err(error),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("the disk has not responded for {} s", limit.as_secs()),
        };
        let message =
            format!("{failure}: {cause}; fix the problems that `tidewire status` reports, and try again");
        Err(Error::new(ErrorKind::Unavailable, message))
    }

    /// Ensures that the next start does not need a tree that is about to be deleted. Keep the result until the tree's
    /// writer has stopped.
    pub(in crate::cluster) async fn pause_batches_to_delete(
        &self,
        name: &str,
    ) -> Result<Option<Paused>, Error> {
        let cleared = async {
            let mut paused = self.pause_batches(&format!("cannot delete tree {name}")).await?;
            paused.clear_intents().await.map(|()| paused)
        };
        match cleared.await {
            Ok(paused) => Ok(Some(paused)),
            Err(error) if self.find_tree(name).is_some_and(|tree| tree.has_cross_tree_feature()) => {
                Err(error)
            }
            // The tree is in no batch, and deleting it may be what frees a full disk.
            Err(_) => Ok(None),
        }
    }
}
