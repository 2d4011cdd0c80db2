//! [`WaitingStatus`]: writes from other sites that wait for their dependencies.

use serde::{Deserialize, Serialize};

use super::PeerState;

/// The writes from one origin that have arrived but are waiting for their dependencies.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct WaitingStatus {
    /// The origin of the waiting writes.
    pub origin: String,
    /// The size of the waiting writes, in bytes. They are held in memory and are not acknowledged.
    pub bytes: u64,
    /// The time at which the oldest write started waiting, in milliseconds since 1970.
    pub since_ms: u64,
    /// The missing dependencies.
    pub waits_for: WaitsFor,
    /// The data that is retained while the writes wait.
    pub pins: WaitingPins,
}

/// The missing writes that other writes depend on.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct WaitsFor {
    /// The origin of the missing writes.
    pub origin: String,
    /// The HLC timestamp up to which writes are needed.
    pub hlc: String,
    /// The peers that could deliver them: the origin itself, and the relays that currently forward its writes.
    pub from: Vec<ComesFrom>,
    /// Whether the writes have been requested from relays that forward on demand.
    pub asked: bool,
}

/// An incoming link that could deliver missing writes.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct ComesFrom {
    /// The peer's id.
    pub peer: String,
    /// The state of the link.
    pub state: PeerState,
}

/// The data that is retained while writes wait for their dependencies.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct WaitingPins {
    /// The peers that sent the waiting writes. Their logs retain them until they are applied here.
    pub logs_of: Vec<String>,
    /// The HLC timestamp above which this site cannot remove tombstones.
    pub reaping_above: String,
}
