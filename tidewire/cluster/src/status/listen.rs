//! [`ListenStatus`]: the addresses of a site, and the callers that it has refused.

use serde::{Deserialize, Serialize};

/// The addresses that a site listens on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct ListenStatus {
    /// The address of the HTTP API, if there is one.
    pub http: Option<String>,
    /// The address for links from peers, if there is one.
    pub replication: Option<String>,
    /// The address of the Redis port, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redis: Option<String>,
    /// The number of open connections to the Redis port, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redis_connections: Option<u64>,
    /// The most recent replication callers whose certificate did not match the id that they claimed, newest last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<RefusedStatus>,
}

/// A caller that was refused because its certificate did not match the id that it claimed.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct RefusedStatus {
    /// The caller's address.
    pub address: String,
    /// The site id that the caller claimed.
    pub claimed: String,
    /// The names in the caller's certificate, formatted for display.
    pub proven: String,
    /// The number of refused attempts.
    pub count: u64,
}
