//! [`ExclusiveTask`]: work that must run while no batch is in flight, such as merging a seed or changing which keys the
//! tree holds. Afterwards, waiting groups are dropped and every session restarts.

use std::sync::Arc;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::record::Interest;
use tidewire_core::tree::{ApplyTarget, Imported, Staging};
use tokio::sync::oneshot;

use crate::links::port::Port;

/// The kinds of exclusive work.
pub(crate) enum Work {
    /// Merges a complete seed, which was received over the given session or fetched.
    Import(Box<dyn Staging>, Option<Arc<Port>>),
    /// Changes which keys the tree holds.
    Hold(Interest),
    /// Sends a guard, and waits until it is dropped.
    Pause(oneshot::Sender<oneshot::Sender<()>>),
}

/// The result: the imported seed, if that was the work.
pub(crate) type Done = Result<Option<Imported>, Error>;

/// The work to run, and the channel for its result.
pub(crate) struct ExclusiveTask {
    pub(crate) work: Work,
    pub(crate) answer: oneshot::Sender<Done>,
}

impl std::fmt::Debug for ExclusiveTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Turn")
    }
}

impl Work {
    /// Runs the work in the given epoch of the tree.
    pub(crate) async fn run(self, target: &dyn ApplyTarget, epoch: u64) -> Done {
        match self {
            // A seed from an earlier epoch may lack keys that the tree holds in this one.
            Self::Import(_, Some(port)) if !port.is_of(epoch) => {
                let message =
                    "the tree has changed since this snapshot was requested, so it will be requested again";
                Err(Error::new(ErrorKind::Unavailable, message))
            }
            Self::Import(staging, _) => staging.import().await.map(Some),
            Self::Hold(interest) => target.hold(interest).await.map(|()| None),
            Self::Pause(paused) => {
                let (guard, dropped) = oneshot::channel();
                drop(paused.send(guard));
                let _dropped = dropped.await;
                Ok(None)
            }
        }
    }
}
