//! [`KeyTrace`] and its parts: where the last write of a key is, as returned by
//! [`Cluster::trace`](crate::Cluster::trace).
//!
//! Times are in milliseconds since 1970. Versions and dots have the same text form as in the HTTP API.

use serde::{Deserialize, Serialize};

use crate::status::SiteLink;

/// The last write of a key, and which sites, sinks and readers have it.
///
/// If the key has no known write, `sites`, `sinks` and `readers` are empty.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct KeyTrace {
    /// The site that made the trace.
    pub site: String,
    /// The tree's name.
    pub tree: String,
    /// The state of the key on this site.
    pub state: KeyState,
    /// The last write or delete of the key on this site.
    pub write: Option<TracedWrite>,
    /// The sites that hold the tree, starting with this one.
    pub sites: Vec<SiteTrace>,
    /// The tree's sinks on this site.
    pub sinks: Vec<DeliveryTrace>,
    /// The tree's named readers on this site.
    pub readers: Vec<DeliveryTrace>,
    /// Up to 100 consumers, if the key belongs to a key stream or names a stream item as `PATH/POSITION`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consumers: Vec<DeliveryTrace>,
    /// Newer writes of the key that have arrived here but are not applied, oldest first. For a merged value, older
    /// writes are included, because they count too.
    pub waiting: Vec<WaitingWrite>,
    /// Whether `waiting` is complete. It has at most the newest 100 writes, and only dead letters if the site is too
    /// busy to search its queues.
    pub waiting_complete: bool,
}

/// The state of a key on one site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum KeyState {
    /// The key has a value.
    Live,
    /// The key's value has expired.
    Expired,
    /// The key was deleted.
    Deleted,
    /// A range that contains the key was deleted. The key may never have had a value.
    RangeDeleted,
    /// No write of the key has been applied here, or its tombstone has been removed.
    Unknown,
    /// The key is outside this site's `interest`.
    NotHeld,
}

impl KeyState {
    /// Returns the words that `tidewire trace` prints for this state.
    #[doc(hidden)]
    pub fn describe(self) -> &'static str {
        match self {
            Self::Live => "has a value",
            Self::Expired => "has expired",
            Self::Deleted => "was deleted",
            Self::RangeDeleted => "is in a deleted range",
            Self::Unknown => "is unknown: no write of it has been applied, or its tombstone has been removed",
            Self::NotHeld => "is outside this site's interest; trace it on a site that holds it",
        }
    }
}

/// The write or delete that determines the state of a key.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct TracedWrite {
    /// The operation: `set`, `delete` or `delete_range`.
    pub op: String,
    /// The version of the write.
    pub version: String,
    /// The site where the write was made.
    pub origin: String,
    /// The time of the write.
    pub hlc_ms: u64,
    /// The unique ID of the write, while this site's log contains its record.
    pub dot: Option<String>,
    /// Whether the write came with a seed or a replayed dead letter, and so has no record in this site's log.
    pub seeded: bool,
    /// The type of a merged value, such as `counter` or `set`. The write is then the newest one to any part of it.
    #[serde(rename = "type", default, skip_serializing_if = "Option::is_none")]
    pub value_type: Option<String>,
    /// The size of the value in bytes, for a `set` of anything but a collection.
    pub value_bytes: Option<u64>,
    /// When the value expires. Like everywhere in the API, this time is a string.
    pub deadline_ms: Option<String>,
}

/// Whether one site has a write.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct SiteTrace {
    /// The site's id.
    pub site: String,
    /// What is known about the site.
    pub state: SiteTraceState,
    /// If the site is not known to have the write, the links that lead to it from this site and from the origin.
    pub links: Vec<SiteLink>,
}

/// What a site's last report says about a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum SiteTraceState {
    /// The site has the write on disk. It may also have a newer one.
    Has,
    /// The site has not confirmed the write.
    Lacks,
    /// The key is outside the site's `interest`.
    NotHeld,
    /// The site has not reported since this node started.
    Unknown,
    /// The write's origin is sealed or retired, and no longer counts as a copy.
    Sealed,
}

impl SiteTraceState {
    /// Returns the words that `tidewire trace` prints for this state.
    #[doc(hidden)]
    pub fn describe(self) -> &'static str {
        match self {
            Self::Has => "has it",
            Self::Lacks => "lacks it",
            Self::NotHeld => "does not hold the key",
            Self::Unknown => "has not reported",
            Self::Sealed => "sealed",
        }
    }
}

/// Whether a sink or a named reader has passed a write.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct DeliveryTrace {
    /// The name of the sink or reader.
    pub name: String,
    /// How far the write has come.
    pub state: DeliveryState,
    /// Why the write is pending or was set aside, if that is known.
    pub reason: Option<String>,
    /// If the sink is a standby here, the site that delivers. `state` then describes that site's progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
}

/// The state of a write in a sink or a named reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum DeliveryState {
    /// The position is past the write. It was delivered, unless the sink or reader started after it or an operator
    /// skipped it.
    Passed,
    /// The write has not been delivered or acknowledged yet.
    Pending,
    /// The sink's `key_prefixes` exclude the key.
    LeftOut,
    /// The destination rejected the write, and it is a dead letter of the sink.
    SetAside,
    /// Another site delivers, and this site cannot tell whether it has passed the write.
    Unknown,
}

impl DeliveryState {
    /// Returns the words that `tidewire trace` prints for this state.
    #[doc(hidden)]
    pub fn describe(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Pending => "pending",
            Self::LeftOut => "left out by key_prefixes or streams",
            Self::SetAside => "set aside as a dead letter",
            Self::Unknown => "unknown",
        }
    }
}

/// A write of the key that has arrived but is not applied.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct WaitingWrite {
    /// The operation: `set`, `delete` or `delete_range`.
    pub op: String,
    /// The version of the write.
    pub version: String,
    /// When the write arrived.
    pub since_ms: u64,
    /// The site whose writes must arrive first, if the write is waiting for its dependencies.
    pub waits_for: Option<String>,
    /// The ID of the dead letter that holds the write, if it waits for an operator.
    pub dead_letter: Option<String>,
    /// Why the write is not applied.
    pub reason: String,
}
