//! [`NodeStatus`]: the role of a node, and the other nodes of its site.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The state of one node of a site that is kept in a store.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(default)]
pub struct NodeStatus {
    /// The node's name (`site.node`).
    pub name: String,
    /// What the node is doing.
    pub role: NodeRole,
    /// The node that owns the site, as far as this node knows.
    pub owner: Option<NodeOwner>,
    /// The number of times that the site has changed its owner or its store.
    pub epoch: u64,
    /// The name of the store that holds the descriptor and the journal.
    pub store: String,
    /// Where that store keeps its objects, such as `s3://bucket/prefix`.
    pub location: String,
    /// The time since the owner last renewed its lease, in seconds.
    pub lease_age_seconds: Option<f64>,
    /// The number of journal slots that a takeover would have to replay.
    pub journal_slots: u64,
    /// The size of those slots, in bytes.
    pub journal_bytes: u64,
    /// The nodes that have recently announced that they stand by, sorted by name.
    pub standbys: Vec<StandbyStatus>,
    /// The phases of this node's most recent takeover, in order.
    pub last_takeover: Vec<TakeoverPhase>,
    /// One message for each problem of the node, which says what is wrong and what to do.
    pub problems: Vec<String>,
}

/// What a node is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeRole {
    /// The node downloads checkpoints, and waits for the owner to stop.
    #[default]
    Standby,
    /// The node has claimed the site, and is opening it.
    TakingOver,
    /// The node runs the site.
    Owner,
}

impl NodeRole {
    /// Returns the name that JSON and metrics use for the role.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Standby => "standby",
            Self::TakingOver => "taking_over",
            Self::Owner => "owner",
        }
    }
}

/// The node that runs a site.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct NodeOwner {
    /// The node's name.
    pub name: String,
    /// The URL of the node's HTTP API (`site.url`), if it has one.
    pub url: Option<String>,
}

/// A node that stands by.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct StandbyStatus {
    /// The node's name.
    pub name: String,
    /// The URL of the node's HTTP API (`site.url`), if it has one.
    pub url: Option<String>,
    /// The version of its program.
    pub version: String,
    /// The number of bytes that it must download before it can take over.
    pub missing_bytes: u64,
    /// Whether its shared settings differ from those of the owner.
    pub settings_differ: bool,
    /// The time since it last announced itself, in seconds.
    pub age_seconds: u64,
    /// Why it cannot take over, if it cannot.
    pub problem: Option<String>,
    /// The setting that it wrongly shares with another node: `site.node` or `site.url`.
    pub duplicate_setting: Option<String>,
}

/// One phase of a takeover.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct TakeoverPhase {
    /// The phase's name, such as `download` or `open`.
    pub name: String,
    /// How long it took, in seconds.
    pub seconds: f64,
}

/// The nodes of a site, as shown by `tidewire nodes list`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
#[non_exhaustive]
pub struct NodeList {
    /// The node that the descriptor names as the owner.
    pub owner: Option<NodeOwner>,
    /// The version of the owner's program. It is known only if the list comes from the owner.
    pub owner_version: Option<String>,
    /// The number of times that the site has changed its owner or its store.
    pub epoch: u64,
    /// The nodes that have recently announced that they stand by, sorted by name.
    pub standbys: Vec<StandbyStatus>,
    /// The reason for each unfit node, by name. It covers the owner only if the list comes from the owner.
    pub unfit: BTreeMap<String, String>,
}
