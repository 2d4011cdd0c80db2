//! [`MailboxReceiver`]: applies the bundles that a peer has written to its mailbox.
//!
//! The receiver looks for the next bundle that continues the tree's history (`scan`, `checks`), and replays its frames
//! in an ordinary session with the applier (`feeding`, `session`). Once they are durable, it writes a receipt and
//! removes the bundle (`chores`, `inbox`). Bundles from an earlier life of the peer or of the tree are handled in `late`,
//! `forks` and `deleted_logs`.

mod checks;
mod chores;
mod deleted_logs;
mod feeding;
mod forks;
mod inbox;
mod late;
mod progress;
mod scan;
mod session;
mod task;

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::random::Random;
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::TreeIdentity;
use tokio_util::sync::CancellationToken;

pub(crate) use self::chores::StoredReceiver;
use self::task::{ReceiverParts, ReceiverTask};
use crate::peer::MailboxPeer;
use crate::pipe::LinkInlet;
use crate::problem::Problem;

/// The status of a [`MailboxReceiver`]. The counters start at 0 in each run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReceiverStatus {
    /// The number of the last bundle that was applied, or 0.
    pub applied: u64,
    /// When a new authentic bundle was last read, in milliseconds since 1970.
    pub last_heard_ms: Option<u64>,
    /// When the receiver first started, in any run, in milliseconds since 1970.
    pub listening_since_ms: Option<u64>,
    /// Since when no bundle could be applied because of `problem`, which may have begun in an earlier run.
    pub stalled_since_ms: Option<u64>,
    /// The latest time that the peer's clock showed in a bundle, in milliseconds since 1970, or 0.
    pub peer_clock_ms: u64,
    /// Whether everything in the inbox has been read, and the last receipt says what became of it.
    pub is_complete: bool,
    /// Why the next bundle cannot be applied, or why the mailbox cannot be used. A gap is shown at once, although the
    /// missing bundle may still be on its way.
    pub problem: Option<Problem>,
    /// Describes the bundles that arrived too late to be applied, and have writes that the peer has lost. They hold
    /// nothing up, and stay in the mailbox. [`dismiss_kept_bundles`](crate::dismiss_kept_bundles) ends the report.
    pub kept: Option<Problem>,
    /// Why the writes of third sites in the bundles are left out, if the tree knows other logs of those sites.
    pub conflicting_origins: Vec<String>,
    /// The last message that was damaged or from another site, even if nothing depended on it.
    pub last_rejected: Option<Problem>,
    /// The number of bundles that were passed to the applier.
    pub bundles: u64,
    /// The total size of their bodies.
    pub bytes: u64,
    /// The number of bundles that were not needed, because they arrived twice or a later one had replaced them.
    pub repeated: u64,
    /// The number of the last such bundle.
    pub last_repeated: Option<u64>,
    /// The number of messages that were damaged or from another site.
    pub rejected: u64,
}

/// Receives one tree from one peer through its mailbox. Clones refer to the same receiver, and dropping them does not
/// stop it.
#[derive(Clone, Debug)]
pub struct MailboxReceiver {
    status: Arc<Mutex<ReceiverStatus>>,
    stop: CancellationToken,
    stopped: CancellationToken,
}

impl MailboxReceiver {
    /// Starts reading the peer's bundles for the tree `me`. The server behind `inlet` decides whether the peer may send
    /// that tree.
    ///
    /// # Errors
    /// Returns `Invalid` if the peer has no inbox, or its settings are out of bounds.
    pub fn spawn(
        tasks: &Tasks,
        peer: &MailboxPeer,
        me: TreeIdentity,
        inlet: LinkInlet,
        random: Random,
    ) -> Result<Self, Error> {
        peer.settings.validate()?;
        let no_inbox =
            || Error::new(ErrorKind::Invalid, format!("peer {} has no mailbox to receive from", peer.peer));
        let inbox = peer.inbox.clone().ok_or_else(no_inbox)?;
        let receiver = Self {
            status: Arc::default(),
            stop: CancellationToken::new(),
            stopped: CancellationToken::new(),
        };
        let name = format!("mailbox receiver {} from {}", me.tree, peer.peer);
        let (abort, stop, stopped) =
            (tasks.stop_token(), receiver.stop.clone(), receiver.stopped.clone().drop_guard());
        let (peer, status) = (peer.clone(), receiver.status.clone());
        let parts = ReceiverParts { peer, inbox, me, inlet, tasks: tasks.clone(), random, status };
        tasks.spawn(name, async move {
            let _stopped = stopped;
            tokio::select! { biased;
                () = abort.cancelled() => {}
                () = ReceiverTask::run(parts, stop) => {}
            }
        });
        Ok(receiver)
    }

    /// Returns the current status.
    pub fn status(&self) -> ReceiverStatus {
        self.status.lock().clone()
    }

    /// Writes a last receipt and stops. Call it before the applier's server stops.
    pub async fn stop(&self) {
        self.stop.cancel();
        self.stopped.cancelled().await;
    }
}
