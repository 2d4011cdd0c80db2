//! The end of a tree's life. Handles can outlive their tree, so writes and waits check whether it is closed, and why.

use std::sync::{Arc, OnceLock};

use tokio_util::sync::CancellationToken;

use crate::error::{Error, ErrorKind};
use crate::tasks::Tasks;
use crate::tree::handle::Tree;

/// The reason why a tree or a site is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CloseCause {
    /// The site has shut down cleanly.
    ShutDown,
    /// The site was aborted, or its node has lost it.
    Aborted,
    /// The last handle of the site was dropped.
    Dropped,
    /// The runtime that ran the background tasks was dropped.
    RuntimeGone,
    /// The tree was deleted.
    Deleted,
}

impl CloseCause {
    /// Returns the error for a request to `tree`.
    pub fn error(self, tree: &str) -> Error {
        let reason = match self {
            Self::ShutDown => return Error::shutting_down(),
            Self::Deleted => return Error::new(ErrorKind::NotFound, format!("tree {tree} was deleted")),
            Self::Aborted => {
                "its site was aborted or has moved to another node; retry after the restart or takeover"
            }
            Self::Dropped => "its `Cluster` was dropped; keep the `Cluster` for as long as you use its trees",
            Self::RuntimeGone => {
                "the Tokio runtime that opened it or its site is gone; shut the site down, and open it on a \
                 runtime that outlives it"
            }
        };
        Error::new(ErrorKind::Unavailable, format!("tree {tree} is closed, because {reason}"))
    }
}

/// Whether a tree is closed. The first cause stays.
#[derive(Default)]
pub(in crate::tree) struct CloseState {
    cause: OnceLock<CloseCause>,
    /// Cancelled once the cause is set.
    pub(in crate::tree) signal: CancellationToken,
}

/// Calls `on_loss` if the current runtime is dropped before `tasks` are stopped.
pub fn watch_runtime(tasks: &Tasks, on_loss: impl Fn() + Send + 'static) {
    struct Guard(CancellationToken, Box<dyn Fn() + Send>);

    impl Drop for Guard {
        fn drop(&mut self) {
            if !self.0.is_cancelled() {
                self.1();
            }
        }
    }

    // A runtime drops its tasks when it ends, and this one ends in no other way before the stop signal.
    let guard = Guard(tasks.stop_token(), Box::new(on_loss));
    tasks.spawn("runtime watch", async move {
        guard.0.cancelled().await;
        drop(guard);
    });
}

impl Tree {
    /// Returns the tree's tasks. They end with the tree if it was opened with a [part](Tasks::part) of its site's
    /// tasks.
    #[doc(hidden)]
    pub fn tasks(&self) -> &Tasks {
        &self.0.tasks
    }

    /// Fails pending and later writes, and ends all readers and waits.
    #[doc(hidden)]
    pub fn close(&self, cause: CloseCause) {
        if self.0.closed.cause.set(cause).is_err() {
            return;
        }
        if cause == CloseCause::RuntimeGone {
            // Nobody asked for this, so it appears among the site's problems.
            self.0.writer.halt(cause.error(self.0.identity.tree.as_str()));
        }
        self.abandon();
        self.0.closed.signal.cancel();
        // Readers of the log check the cause whenever they wake, which saves them a second wait.
        self.0.applied.moved.modify(|_| ());
    }

    /// Closes the tree when the current runtime ends, because nothing would replicate its writes.
    pub(super) fn close_with_runtime(&self) {
        let tree = Arc::downgrade(&self.0);
        watch_runtime(&self.0.tasks, move || {
            if let Some(tree) = tree.upgrade() {
                Self(tree).close(CloseCause::RuntimeGone);
            }
        });
    }

    /// Closes the tree as deleted. All of its tasks have stopped when this returns.
    ///
    /// Call this only on a tree that has its own set of tasks.
    #[doc(hidden)]
    pub async fn end_for_good(&self) {
        self.close(CloseCause::Deleted);
        self.kill().await;
        self.0.tasks.abort_and_join().await;
        if self.has_values_on_disk() {
            self.0.values.stop().await;
        }
    }

    /// Waits until the tree is closed, and returns the error that reports the cause. Cancel-safe.
    ///
    /// A shutdown closes its trees after it has joined their [tasks](Self::tasks), so those must watch the stop signal.
    #[doc(hidden)]
    pub async fn gone(&self) -> Error {
        self.0.closed.signal.cancelled().await;
        self.check_open().expect_err("the cause is set before the signal")
    }

    /// Fails with the error of [`gone`](Self::gone) if the tree is closed.
    #[doc(hidden)]
    pub fn check_open(&self) -> Result<(), Error> {
        self.0.closed.cause.get().map_or(Ok(()), |cause| Err(cause.error(self.0.identity.tree.as_str())))
    }

    /// The check for writes. They report every stop of their site as a shutdown, as the writes in flight do.
    pub(in crate::tree) fn check_open_for_writes(&self) -> Result<(), Error> {
        self.check_open().map_err(|error| match self.0.closed.cause.get() {
            Some(CloseCause::Aborted | CloseCause::Dropped) => {
                Error::shutting_down().reworded(error.to_string())
            }
            _ => error,
        })
    }

    /// The check for reads, which keep working after the site has stopped.
    pub(in crate::tree) fn check_not_deleted(&self) -> Result<(), Error> {
        if self.0.closed.cause.get() == Some(&CloseCause::Deleted) { self.check_open() } else { Ok(()) }
    }

    /// Adds the cause to a refusal by the stopped log, which does not know it.
    pub(in crate::tree) fn explain_refusal(&self, error: Error) -> Error {
        let is_refusal = error.is_shutting_down() && error.detail().is_none();
        self.check_open_for_writes().err().filter(|_| is_refusal).unwrap_or(error)
    }
}
