//! Pauses batches across trees for backups and deletions.

use tidewire_core::cross_tree::Paused;
use tidewire_core::error::{Error, ErrorKind};

use super::Batches;

impl Batches {
    /// Waits until no batch across trees is in progress, and starts none until the result is dropped. `failure` says
    /// what cannot be done otherwise.
    pub(in crate::cluster) async fn pause_batches(&self, failure: &str) -> Result<Paused, Error> {
        // The coordinator reports a stuck batch by itself. This limit covers another pause that hangs on the disk.
        let limit = self.context.limits.commit_deadline() * 2;
        let cause = match tokio::time::timeout(limit, self.context.coordinator.pause()).await {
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
            Err(error) if self.trees.find(name).is_some_and(|tree| tree.has_cross_tree_feature()) => {
                Err(error)
            }
            // The tree is in no batch, and deleting it may be what frees a full disk.
            Err(_) => Ok(None),
        }
    }
}
