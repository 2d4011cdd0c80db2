//! The end of a tree that is deleted while its cluster goes on.

use crate::error::{Error, ErrorKind};
use crate::tasks::Tasks;
use crate::tree::handle::Tree;

impl Tree {
    /// The tasks that end with this tree, if it was opened with a [part](Tasks::part) of its cluster's.
    #[doc(hidden)]
    pub fn tasks(&self) -> &Tasks {
        &self.0.tasks
    }

    /// Ends the tree for good: writes fail, readings of changes end, and all its tasks are gone when this returns. For a
    /// tree with tasks of its own.
    #[doc(hidden)]
    pub async fn end_for_good(&self) {
        self.0.deleted.cancel();
        self.kill().await;
        self.0.tasks.abort_and_join().await;
    }

    /// Waits until the tree is deleted, and says so. Cancel-safe.
    pub(crate) async fn gone(&self) -> Error {
        self.0.deleted.cancelled().await;
        Error::new(ErrorKind::NotFound, format!("tree {} was deleted", self.0.identity.tree))
    }
}
