//! [`AdminCommand`]: the commands that operators can run on a site, independent of the client protocol.

use std::collections::BTreeMap;

use serde_json::Value;
use tidewire_core::feed::KeyRange;
use tidewire_core::tree::{RepairOptions, Start};

use crate::config::Peer;
use crate::retirement::RetireOptions;

/// An action on a sink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SinkAction {
    /// Stops the sink until it is resumed.
    Pause,
    /// Resumes a paused sink.
    Resume,
    /// Makes the sink retry immediately.
    Restart,
    /// Removes the sink and releases the part of the log that it retains.
    Remove,
    /// Discards the sink's position and starts from the given one.
    Reset(Start),
    /// Accepts the current state of the destination and continues delivering.
    Accept,
    /// Makes this site the owner of the sink.
    Takeover,
}

/// An action on a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SourceAction {
    /// Stops the source until it is resumed.
    Pause,
    /// Resumes a paused or halted source.
    Resume,
    /// Discards the source's position, so that it starts over.
    Reset,
    /// Makes this site the owner of the source.
    Takeover,
    /// Stops the source, and deletes its position.
    Remove {
        /// Whether its replication slot stays, instead of being dropped.
        keep_slot: bool,
    },
}

/// An action on a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerAction {
    /// Stops the links to the peer until it is resumed.
    Pause,
    /// Resumes a paused peer, or allows a sealed peer to return.
    Resume,
    /// Closes the links to the peer and reconnects.
    Restart,
    /// Seals the peer, so that this site stops waiting for it and refuses its writes.
    Seal,
}

/// An action on the dead letters of a tree or a sink. A dead letter is identified as `ORIGIN/PARTITION/OFFSET`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LetterAction {
    /// Lists the dead letters.
    List,
    /// Shows one dead letter, including its bytes.
    Show(String),
    /// Tries again to apply or deliver one dead letter.
    Replay(String),
    /// Discards one dead letter.
    Drop(String),
}

/// An action on the nodes or the stores of a site that is kept in a store.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NodeAction {
    /// Lists the owner and the standbys.
    List,
    /// Starts handing the site over to a standby.
    HandOver {
        /// The standby, or `None` for the one that is best prepared.
        to: Option<String>,
    },
    /// Moves the site to another store.
    MoveStore {
        /// The name of the new store.
        to: String,
        /// The name of another store for the checkpoints, if they are kept separately.
        files: Option<String>,
    },
    /// Deletes the site's objects from a store that it has moved away from.
    ReclaimStore {
        /// The name of the store.
        name: String,
    },
}

/// A command from an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "released programs build `AddPeer` from a plain `Peer`")]
pub enum AdminCommand {
    /// Performs an action on a sink.
    Sink {
        /// The name of the sink.
        name: String,
        /// The sink's tree. May be omitted if only one sink has this name.
        tree: Option<String>,
        /// The action to perform.
        action: SinkAction,
    },
    /// Adds a sink with these settings. The sink persists across restarts.
    AddSink(BTreeMap<String, Value>),
    /// Changes the settings of a sink that was added with [`AddSink`](Self::AddSink).
    ChangeSink {
        /// The name of the sink.
        name: String,
        /// The sink's tree. May be omitted if only one sink has this name.
        tree: Option<String>,
        /// The settings to change.
        settings: BTreeMap<String, Value>,
    },
    /// Sends the current values of some keys to a sink's destination again.
    Resend {
        /// The name of the sink.
        name: String,
        /// The sink's tree. May be omitted if only one sink has this name.
        tree: Option<String>,
        /// The keys to send.
        keys: KeyRange,
    },
    /// Sets aside the record at which a sink has stopped, so that the sink can continue.
    Skip {
        /// The name of the sink.
        name: String,
        /// The sink's tree. May be omitted if only one sink has this name.
        tree: Option<String>,
        /// The ID of the record, as `ORIGIN/PARTITION/OFFSET`.
        dot: String,
    },
    /// Performs an action on the dead letters of a sink, which are records that its destination rejected.
    DeadLetters {
        /// The name of the sink.
        name: String,
        /// The sink's tree. May be omitted if only one sink has this name.
        tree: Option<String>,
        /// The action to perform.
        action: LetterAction,
    },
    /// Performs an action on a source.
    Source {
        /// The name of the source.
        name: String,
        /// The source's tree. May be omitted if only one source has this name.
        tree: Option<String>,
        /// The action to perform.
        action: SourceAction,
    },
    /// Lists the named readers.
    ListReaders,
    /// Removes a named reader, so that the log is not retained for it anymore.
    RemoveReader {
        /// The name of the reader.
        name: String,
        /// The reader's tree. May be omitted if only one reader has this name.
        tree: Option<String>,
    },
    /// Performs an action on the dead letters of a tree, which are records that it cannot apply.
    Letters {
        /// The name of the tree.
        tree: String,
        /// The action to perform.
        action: LetterAction,
    },
    /// Performs an action on the nodes or the stores of the site.
    Nodes(NodeAction),
    /// Writes a backup.
    Backup {
        /// The name of the backup, or `None` for one with the date and time.
        name: Option<String>,
    },
    /// Compares a tree with a peer's copy.
    Verify {
        /// The name of the tree.
        tree: String,
        /// The ID of the peer.
        peer: String,
    },
    /// Repairs the keys of a tree that are wrong on this site, using a peer's copy.
    Repair {
        /// The name of the tree.
        tree: String,
        /// The ID of the peer.
        peer: String,
        /// How to proceed.
        options: RepairOptions,
    },
    /// Lists the trees and their settings.
    ListTrees,
    /// Creates a tree with these settings, which must include `name`. The tree persists across restarts.
    CreateTree(BTreeMap<String, Value>),
    /// Changes the settings of a tree.
    SetTree {
        /// The name of the tree.
        tree: String,
        /// The settings to change.
        settings: BTreeMap<String, Value>,
        /// Whether to apply the change even if it removes keys from this site.
        force: bool,
    },
    /// Deletes a tree and its files.
    DeleteTree {
        /// The name of the tree.
        tree: String,
        /// Whether to delete the tree even if a sink or a peer needs it.
        force: bool,
    },
    /// Changes the home of one consumer.
    ConsumerHome {
        /// The tree that contains the consumer.
        tree: String,
        /// The name of the consumer.
        name: String,
        /// The site to move the consumer to, or `None` to make this site take it over.
        to: Option<String>,
    },
    /// Changes the home of some streams and of their consumers.
    StreamHome {
        /// The tree that contains the streams.
        tree: String,
        /// The path prefix that selects the streams.
        prefix: String,
        /// The site to move the streams to, or `None` to make this site take them over.
        to: Option<String>,
    },
    /// Shows the items that were left out of a stream, or appends them again.
    LeftOut {
        /// The tree that contains the stream.
        tree: String,
        /// The path of the stream.
        path: String,
        /// Whether to append the items instead of only showing them.
        append: bool,
    },
    /// Starts replicating with another site. The peer persists across restarts.
    AddPeer(Peer),
    /// Changes the settings of a peer that was added with [`AddPeer`](Self::AddPeer).
    SetPeer {
        /// The ID of the peer.
        id: String,
        /// The settings to change.
        settings: BTreeMap<String, Value>,
    },
    /// Writes bundles to a mailbox peer again.
    ResendBundles {
        /// The ID of the peer.
        id: String,
        /// The tree that the bundles belong to. May be omitted if the peer receives only one tree.
        tree: Option<String>,
        /// The number of the first bundle that the peer lacks.
        from: u64,
    },
    /// Performs an action on a peer.
    Peer {
        /// The ID of the peer.
        id: String,
        /// The action to perform.
        action: PeerAction,
    },
    /// Retires lost sites on all remaining sites.
    RetirePeers {
        /// The IDs of the lost sites.
        ids: Vec<String>,
        /// The heir, and how to proceed.
        options: RetireOptions,
    },
    /// Requests a seed from a peer.
    ReseedPeer {
        /// The ID of the peer.
        id: String,
        /// The tree to reseed, or `None` for all trees.
        tree: Option<String>,
    },
    /// Stops replicating with a peer.
    RemovePeer {
        /// The ID of the peer.
        id: String,
        /// Whether to remove the peer even if the configuration lists it. Such a peer returns at the next start or
        /// reload.
        until_restart: bool,
    },
}
