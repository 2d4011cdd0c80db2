//! Shuts down a tree that is deleted while its site keeps running.

use crate::error::{Error, ErrorKind};
use crate::tasks::Tasks;
use crate::tree::handle::Tree;

impl Tree {
    /// Returns the tree's tasks. They end with the tree if it was opened with a [part](Tasks::part) of its site's
    /// tasks.
    #[doc(hidden)]
    pub fn tasks(&self) -> &Tasks {
        &self.0.tasks
    }

    /// Shuts the tree down permanently. Writes fail, change readers end, and all of its tasks have stopped when this
    /// returns.
    ///
    /// Call this only on a tree that has its own set of tasks.
    #[doc(hidden)]
    pub async fn end_for_good(&self) {
        self.0.deleted.cancel();
        self.kill().await;
        self.0.tasks.abort_and_join().await;
        if self.has_values_on_disk() {
            self.0.values.stop().await;
        }
    }

    /// Waits until the tree is deleted, and returns the error that reports it. Cancel-safe.
    #[doc(hidden)]
    pub async fn gone(&self) -> Error {
        self.0.deleted.cancelled().await;
        Error::new(ErrorKind::NotFound, format!("tree {} was deleted", self.0.identity.tree))
    }
}
