//! [`ReceiveStatus`]: the state of the link from one peer to one tree, seen from the receiving side.

use serde::Serialize;

/// The state of an incoming link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ReceiveState {
    /// The peer has not connected, or its link is silent.
    Connecting,
    /// Records are in flight.
    Streaming,
    /// All records that the peer is known to have are applied.
    CaughtUp,
    /// Received records are waiting for writes from another site or for the local log, or a seed is being received.
    Waiting,
    /// An operator has paused the peer.
    Paused,
    /// The peer's last connection attempt or frame was refused.
    Refused,
}

/// How far this site is behind a peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct ReceiveLag {
    /// The number of records that the peer is known to have but that are not applied yet.
    pub entries: u64,
    /// The number of bytes that the peer is known to have but that are not applied yet.
    pub bytes: u64,
    /// The age in seconds of the oldest missing record, as the peer announced it. Without an announcement, the time
    /// since this site was last caught up. It is 0 if the site is caught up.
    pub seconds: f64,
}

/// The missing writes that received records are waiting for.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct WaitsFor {
    /// The name of the site whose writes are missing.
    pub origin: String,
    /// The HLC up to which its writes are needed, as a decimal number.
    pub hlc: String,
    /// How long the records have been waiting, in seconds.
    pub seconds: f64,
    /// The size of the waiting records in bytes.
    pub bytes: u64,
}

/// The status of replication from one peer into one tree.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ReceiveStatus {
    /// The ID of the peer.
    pub id: String,
    /// The name of the tree.
    pub tree: String,
    /// Always `receive`.
    pub direction: &'static str,
    /// The state of the link.
    pub state: ReceiveState,
    /// An explanation of the state, if it needs one.
    pub reason: Option<String>,
    /// How far this site is behind the peer.
    pub lag: ReceiveLag,
    /// The missing writes that received records are waiting for, if any.
    pub waits_for: Option<WaitsFor>,
    /// Whether this site has asked the peer to pause. `reason` gives the cause.
    pub paused: bool,
    /// The number of the peer's records that were applied without all their dependencies since this node started.
    pub applied_without_dependencies: u64,
    /// The number of the peer's records that are stored as dead letters.
    pub dead_letters: u64,
    /// The seconds since the last page arrived, or `None` if none has arrived since this node started.
    pub last_page_seconds: Option<f64>,
}
