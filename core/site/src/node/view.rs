//! [`NodeView`], the state of a node and its cluster.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::checkpoint::CheckpointList;
use crate::protocol::{Descriptor, NodeInfo, Place};

/// The role of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// The node follows the owner's checkpoints.
    #[default]
    Standby,
    /// The node has claimed the cluster and is rebuilding its data directory.
    TakingOver,
    /// The node owns the cluster.
    Owner,
}

impl Role {
    /// Returns the name used in status and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Standby => "standby",
            Self::TakingOver => "taking_over",
            Self::Owner => "owner",
        }
    }
}

/// The node that a descriptor names as the owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnerAddress {
    /// The node's name.
    pub name: String,
    /// The address at which other nodes reach it.
    pub url: String,
}

impl From<&NodeInfo> for OwnerAddress {
    fn from(node: &NodeInfo) -> Self {
        Self { name: node.node.clone(), url: node.url.clone() }
    }
}

/// The note that a standby writes to the store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StandbyNote {
    /// The node's name.
    pub name: String,
    /// The address at which other nodes reach it.
    pub url: String,
    /// A random id of its process.
    pub process: u64,
    /// Whether it has noticed another running node with the same name.
    pub has_namesake: bool,
    /// The locations of the stores that it has settings for.
    pub stores: Vec<String>,
    /// The version of Tidewire that it runs.
    pub version: String,
    /// The checksum of its shared settings.
    pub settings_checksum: u64,
    /// The bytes of the latest checkpoint that it has not downloaded yet.
    pub missing_bytes: u64,
    /// Why it cannot take over, if it cannot.
    pub problem: Option<String>,
    /// When the note was written, in milliseconds since 1970 by the site's time.
    pub written_ms: u64,
}

/// The durations of the phases of a takeover.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TakeoverPhases {
    /// From the last sign of life of the previous owner until the claim succeeded.
    pub claim: Duration,
    /// Making the directory equal to the checkpoint.
    pub download: Duration,
    /// Reading and applying the journal.
    pub replay: Duration,
    /// Sealing the journal.
    pub seal: Duration,
    /// Opening the cluster, or `None` until it is open.
    pub open: Option<Duration>,
    /// Whether the previous owner ran with other shared settings.
    pub settings_differed: bool,
}

/// The state of the owner's checkpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckpointStatus {
    /// The number of checkpoints that this node has completed.
    pub completed: u64,
    /// The number of attempts that have failed.
    pub failed: u64,
    /// The total size of the files in the latest checkpoint.
    pub stored_bytes: u64,
    /// When the current series of failures began, and the latest error.
    pub failing: Option<(Instant, String)>,
}

/// The state of a node and its cluster, as far as the node knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeView {
    /// The node's role.
    pub role: Role,
    /// The owner, which may be this node. `None` if there is none, or if the store has not been read yet.
    pub owner: Option<OwnerAddress>,
    /// The number of the current ownership.
    pub epoch: u64,
    /// When this node last saw the owner renew its lease.
    pub renewed: Option<Instant>,
    /// The name of the store that holds the descriptor. It changes when the cluster moves.
    pub store: String,
    /// The name of the store that holds the pieces.
    pub files_store: String,
    /// The names of the cluster's trees, according to the descriptor.
    pub trees: Vec<String>,
    /// Whether the owner's shared settings differ from this node's.
    pub settings_differ: bool,
    /// On a standby, the bytes of the latest checkpoint that it has not downloaded yet.
    pub missing_bytes: u64,
    /// On a standby, why it cannot take over at the moment.
    pub problem: Option<String>,
    /// On a standby, whether another running node has the same name.
    pub has_namesake: bool,
    /// On the owner, the standbys that have written a note recently.
    pub standbys: Vec<StandbyNote>,
    /// On the owner, the state of its checkpoints.
    pub checkpoints: CheckpointStatus,
    /// The number of times that this node has taken over.
    pub takeovers: u64,
    /// The phases of this node's latest takeover.
    pub last_takeover: Option<TakeoverPhases>,
}

impl NodeView {
    /// Returns the time since this node last saw the owner renew its lease.
    pub fn lease_age(&self) -> Option<Duration> {
        self.renewed.map(|renewed| renewed.elapsed())
    }

    /// Copies the cluster's state from its descriptor. `settings_checksum` is that of this node.
    pub(super) fn describe(&mut self, place: &Place, descriptor: &Descriptor, settings_checksum: u64) {
        self.owner = descriptor.owner.as_ref().map(OwnerAddress::from);
        self.epoch = descriptor.epoch;
        self.store = place.name().to_owned();
        let files_store = descriptor.checkpoint.as_ref().map(|checkpoint| checkpoint.store.name.clone());
        self.files_store = files_store.unwrap_or_else(|| self.store.clone());
        self.trees.clone_from(&descriptor.trees);
        self.settings_differ = ![0, settings_checksum].contains(&descriptor.settings);
    }
}

/// A cluster as its descriptor describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterSummary {
    /// The owner. It may have stopped without releasing the cluster.
    pub owner: Option<OwnerAddress>,
    /// The number of the current ownership.
    pub epoch: u64,
    /// The names of the cluster's trees.
    pub trees: Vec<String>,
    /// The name of the store that holds the descriptor.
    pub store: String,
    /// The checksum of the owner's shared settings.
    pub settings_checksum: u64,
}

/// A summary of the files that a command has copied between a data directory and a store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransferSummary {
    /// The names of the trees.
    pub trees: Vec<String>,
    /// The total size of the files.
    pub total_bytes: u64,
    /// The bytes that had to be transferred. The rest was already there.
    pub transferred_bytes: u64,
}

impl TransferSummary {
    pub(super) fn new(list: &CheckpointList, transferred_bytes: u64) -> Self {
        Self { trees: list.trees(), total_bytes: list.total_bytes(), transferred_bytes }
    }
}
