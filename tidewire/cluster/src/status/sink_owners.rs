//! The results of commands about sinks that have an owner.

use serde::{Deserialize, Serialize};

/// The result of [`Cluster::take_over_sink`](crate::Cluster::take_over_sink).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct SinkTakeover {
    /// The sink's tree.
    pub tree: String,
    /// The sink's name.
    pub sink: String,
    /// The new owner, which is this site.
    pub owner: String,
    /// The owner's epoch, which rises with each takeover.
    pub epoch: u64,
    /// The previous owner, or `None` if this site already was the owner.
    pub former_owner: Option<String>,
    /// Why the sink does not deliver yet, with advice, or `None` if the takeover is complete.
    pub waiting: Option<String>,
}

/// A sink in the list of [`Cluster::sinks_owned_by`](crate::Cluster::sinks_owned_by).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct OwnedSink {
    /// The sink's tree.
    pub tree: String,
    /// The sink's name.
    pub name: String,
    /// The site that owns the sink.
    pub owner: String,
    /// The owner's epoch.
    pub epoch: u64,
    /// The sites that can take the sink over, in order.
    pub standbys: Vec<String>,
}
