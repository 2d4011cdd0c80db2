//! The messages of `tidewire.replication.v1` as Rust types, generated from `core/feed/proto/replication.proto`.
//!
//! The generated code is committed next to the `.proto`, so that building needs neither a build script nor protoc.
//! After changing the `.proto`, run `TIDEWIRE_REGENERATE=1 cargo test -p tidewire-tidy`. Byte fields use
//! [`Bytes`](bytes::Bytes), so a block from the log is put into a frame without being copied.

#![allow(
    clippy::doc_markdown,
    reason = "the comments are those of the .proto, which is written for every language"
)]

use crate::id::{ClusterId, Incarnation};

include!("../../proto/replication.rs");

impl SnapshotBegin {
    /// Describes a new snapshot of a tree without partners.
    pub fn of(origins: Vec<(ClusterId, Incarnation)>, dropped: bytes::Bytes, cross_tree: bool) -> Self {
        let origins = origins
            .into_iter()
            .map(|(name, log)| ForwardedOrigin { name: name.to_string(), incarnation: log.get() });
        Self { origins: origins.collect(), dropped, cross_tree, ..Self::default() }
    }
}

/// The capability of an applier whose copy is read-only, so that a snapshot can replace it.
pub const REPLACE: &str = "replace";

/// The path of the service's only method.
pub const REPLICATE: &str = "/tidewire.replication.v1.Replication/Replicate";

/// The capability of a shipper that forwards the writes of other sites on request.
pub const RELAY: &str = "relay";

/// The capability of a shipper that forwards only the writes of sites that the peer is sealing or retiring.
pub const LEVELLING: &str = "levelling";

/// The capability of a shipper that cannot provide a seed for all of its keys, because it is waiting for one itself.
pub const PARTIAL: &str = "partial";

/// The capability of a site that supports streams.
pub const STREAMS: &str = "streams";

/// The capability of a site that answers digest requests, so that trees can be compared.
pub const VERIFY: &str = "verify";

/// The capability of a site whose sums include values with an extended deadline, and whose listings say whose writes it
/// refuses.
pub const VERIFY_2: &str = "verify_2";

/// The capability of a site that answers requests for individual keys with their values, so that a peer can be repaired.
pub const REPAIR: &str = "repair";

/// The capability of a shipper that announces how many records it has of each origin.
pub const HOLDINGS: &str = "holdings";

/// The capability of a site that accepts a forwarded append in several parts.
pub const APPEND_PARTS: &str = "append_parts";

/// The capability of a site that serves forwarded consumer requests, and accepts consumers that move to it.
pub const CONSUMERS: &str = "consumers";

/// The capability of a site that can be the home of webhooks, and of consumers that retry forever.
pub const CONSUMERS_2: &str = "consumers_2";

/// The capability of a site that sends and accepts reports about the copies of a tree.
pub const REPORTS: &str = "reports";

/// The capability of a site that can resume an interrupted seed.
pub const RESUME: &str = "resume";

/// The capability of a site that confirms the bytes of pages and seeds as they arrive, and accepts parts in fragments.
/// It marks release 0.6 and later, so a live link is refused without it.
pub const RECEIPTS: &str = "receipts";

/// The capability of a site whose progress waits for a pulse unless it is requested. It requires [`REPORTS`].
pub const PULSE: &str = "pulse";

/// Tells a shipper or an applier that its link ends at a mailbox on the same site. It never reaches a peer.
pub const MAILBOX: &str = "mailbox";

/// Says in a Welcome that another site is seeding the tree, and is the kind of the pause that shows how far it is. It
/// requires [`RECEIPTS`].
pub const SEEDING: &str = "seeding";

/// The capability of a site that supports merged values, and the name of the feature of a tree that uses them. Older
/// versions would keep only the last write of a counter or an element.
pub const MERGE: &str = "merge";

/// The capability of a site that supports batches across trees and sagas, and the name of the feature of a tree that
/// uses them. Older versions would show one part of a batch without the others.
pub const CROSS_TREE: &str = "cross-tree";
/// The site can store a tree that has the feature `deadlines`.
pub const DEADLINES: &str = "deadlines";

/// The capability to receive trees with members and fields that do not fit into a key.
pub const LONG_MEMBERS: &str = "long-members";

/// The capability to receive trees with Redis streams.
pub const REDIS_STREAMS: &str = "redis-streams";

impl Frame {
    /// Creates a frame for the given session.
    #[doc(hidden)]
    pub fn new(session: u64, body: frame::Body) -> Self {
        Self { session, body: Some(body) }
    }
}
