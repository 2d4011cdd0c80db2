//! [`AdminCommand`]: the commands that operators can run on a site, independent of the client protocol.

use std::collections::BTreeMap;

use serde_json::Value;
use tidewire_core::feed::KeyRange;
use tidewire_core::tree::Start;

use crate::config::Peer;

/// The actions on a sink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SinkAction {
    /// Stop it until it is resumed.
    Pause,
    /// End the pause.
    Resume,
    /// Try again at once.
    Restart,
    /// End it and free what it holds.
    Remove,
    /// Begin somewhere else, whatever its position was.
    Reset(Start),
    /// Go on with the destination as it is.
    Accept,
}

/// The actions on a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerAction {
    /// Stop its links until it is resumed.
    Pause,
    /// End a pause, or let it return if it was sealed out.
    Resume,
    /// Drop its links and dial again.
    Restart,
    /// Count it out of everything.
    Seal,
}

/// The actions on the dead letters of a tree or a sink; one of them is named by `ORIGIN/PARTITION/OFFSET`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LetterAction {
    /// List them.
    List,
    /// Show one, with its bytes.
    Show(String),
    /// Apply or deliver it after all.
    Replay(String),
    /// Give it up.
    Drop(String),
}

/// A command from an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminCommand {
    /// Something with a sink; without a tree, the only one of that name.
    Sink {
        /// Its name.
        name: String,
        /// Its tree.
        tree: Option<String>,
        /// What.
        action: SinkAction,
    },
    /// Feed a destination with these settings, also after a restart.
    AddSink(BTreeMap<String, Value>),
    /// Change these settings of a sink that was added so.
    ChangeSink {
        /// The sink's name.
        name: String,
        /// Its tree.
        tree: Option<String>,
        /// The settings that change.
        settings: BTreeMap<String, Value>,
    },
    /// Send a sink's destination some keys once more, as they are now.
    Resend {
        /// The sink's name.
        name: String,
        /// Its tree.
        tree: Option<String>,
        /// The keys.
        keys: KeyRange,
    },
    /// Set aside the record at which a sink is halted.
    Skip {
        /// The sink's name.
        name: String,
        /// Its tree.
        tree: Option<String>,
        /// The identity of the record.
        dot: String,
    },
    /// Something with what a sink's destination does not take.
    DeadLetters {
        /// The sink's name.
        name: String,
        /// Its tree.
        tree: Option<String>,
        /// What.
        action: LetterAction,
    },
    /// Name every reader of changes.
    ListReaders,
    /// Keep the log for a reader of changes no more.
    RemoveReader {
        /// Its name.
        name: String,
        /// Its tree; without one, that of the only reader of this name.
        tree: Option<String>,
    },
    /// Something with what a tree cannot apply.
    Letters {
        /// The tree.
        tree: String,
        /// What.
        action: LetterAction,
    },
    /// Write a backup.
    Backup {
        /// Its name.
        name: String,
    },
    /// Compare a tree with that of a peer.
    Verify {
        /// The tree.
        tree: String,
        /// The peer's id.
        peer: String,
    },
    /// Name every tree with its settings.
    ListTrees,
    /// Create a tree with these settings and a `name`, also for after a restart.
    CreateTree(BTreeMap<String, Value>),
    /// Change these settings of a tree.
    SetTree {
        /// Its name.
        tree: String,
        /// The settings that change.
        settings: BTreeMap<String, Value>,
        /// Also if keys go.
        force: bool,
    },
    /// Delete a tree with its files.
    DeleteTree {
        /// Its name.
        tree: String,
        /// Also while a sink or a peer needs it.
        force: bool,
    },
    /// Give streams another home.
    StreamHome {
        /// Their tree.
        tree: String,
        /// What their paths begin with.
        prefix: String,
        /// The new home of streams that move from here; None: this cluster takes over.
        to: Option<String>,
    },
    /// Show the items of a stream that do not count, or append them again.
    LeftOut {
        /// Its tree.
        tree: String,
        /// Its path.
        path: String,
        /// Whether they are appended.
        append: bool,
    },
    /// Exchange writes with another cluster, also after a restart.
    AddPeer(Peer),
    /// Something with a peer.
    Peer {
        /// Its id.
        id: String,
        /// What.
        action: PeerAction,
    },
    /// Take a snapshot from it.
    ReseedPeer {
        /// Its id.
        id: String,
        /// Of one tree; else of all.
        tree: Option<String>,
    },
    /// End the exchange.
    RemovePeer {
        /// Its id.
        id: String,
        /// Also one that the configuration lists: it comes back with the next start or reload.
        until_restart: bool,
    },
}
