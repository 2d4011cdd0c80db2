//! The status of a source, and the result of a takeover.

use serde::{Deserialize, Serialize};

/// The status of a source on one site.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(default)]
#[non_exhaustive]
pub struct SourceStatus {
    /// The source's name.
    pub name: String,
    /// The tree to which the source writes.
    pub tree: String,
    /// The source's type, such as `kafka`.
    #[serde(rename = "type")]
    pub kind: String,
    /// What the source reads, such as a host or a topic. Absent if the source does not say.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upstream: Option<String>,
    /// The source's state: `starting`, `snapshot`, `running`, `waiting`, `backing_off`, `halted`, `paused` or `stopped`.
    /// A source with an owner can also be `standby` or `taking_over`. It is `removed` if it no longer runs, but may
    /// still have a replication slot.
    pub state: String,
    /// An explanation of the state, if it needs one.
    pub reason: Option<String>,
    /// Why the source needs attention: it has halted, is paused on its owner, has been unable to work for 15 s, or has
    /// a `divergence`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// How the tree differs from the other system, if the source has found that it does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub divergence: Option<String>,
    /// The tables of a PostgreSQL source, sorted by name.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<SourceTableStatus>,
    /// The site that runs the source, if it has an `owner`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The owner's epoch, which rises with each takeover.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner_epoch: Option<u64>,
    /// The other sites that have the source, and can take it over.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub standbys: Vec<String>,
    /// The number of sites that must have stored a position before it is confirmed to the other system.
    pub min_replicas: usize,
    /// The position in the other system.
    pub position: Option<String>,
    /// Whether the tree contains only a part of the last transaction, because it is being applied in several batches.
    pub partial_transaction: bool,
    /// The number of changes that the source has not read yet, if it can tell.
    pub lag_entries: Option<u64>,
    /// The size of those changes in bytes, if the source can tell.
    pub lag_bytes: Option<u64>,
    /// The age of the last change that was read, or 0 if there are no more, if the source can tell.
    pub lag_seconds: Option<f64>,
    /// How long the oldest stored position has waited for `min_replicas`.
    pub unconfirmed_seconds: f64,
    /// The number of changes that this site has stored since the source was started.
    pub applied: u64,
    /// The number of batches that held those changes.
    pub batches: u64,
    /// The number of changes that the source has left out on purpose since it was started.
    pub skipped: u64,
    /// The number of consecutive failed attempts.
    pub failures: u32,
    /// The time of the next automatic retry, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_try_ms: Option<u64>,
}

/// The status of one table of a source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
#[non_exhaustive]
pub struct SourceTableStatus {
    /// The table's name, with its schema unless that is `public`.
    pub name: String,
    /// `waiting`, `copying`, `comparing`, `current`, `stale`, `left_out` or `removed`. A collected tree can also be `behind`
    /// or `halted`.
    pub state: String,
    /// The number of rows that the current or last copy has read.
    pub rows: u64,
    /// The number of rows that the database expected before that copy, or 0 if it had no statistics.
    pub estimated_rows: u64,
    /// Why the table needs attention.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The table's change events, if the source has `mode = "changes"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub events: Option<SourceEventCounts>,
}

/// The change events that this node has read from one table since the source was started, by operation. An event that
/// is read again, for example after its sink has restarted, counts again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
#[non_exhaustive]
pub struct SourceEventCounts {
    /// The number of rows that copies have read.
    pub copied: u64,
    /// The number of inserted rows.
    pub inserts: u64,
    /// The number of updated rows, including those whose key has changed.
    pub updates: u64,
    /// The number of deleted rows.
    pub deletes: u64,
    /// The number of times that the table was truncated.
    pub truncates: u64,
}

/// The result of [`Cluster::take_over_source`](crate::Cluster::take_over_source).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct SourceTakeover {
    /// The previous owner, or `None` if this site already was the owner.
    pub from: Option<String>,
    /// The new owner, which is this site.
    pub owner: String,
    /// The owner's epoch, which rises with each takeover.
    pub epoch: u64,
    /// Why the source does not run here yet, or `None` if the takeover is complete.
    pub waiting: Option<String>,
}
