//! The messages of `tidewire.replication.v1` as Rust types, generated from `core/feed/proto/replication.proto`.
//!
//! The generated code is committed beside the `.proto`, so that building needs neither a build script nor protoc. After a
//! change of the `.proto`, run `TIDEWIRE_REGENERATE=1 cargo test -p tidewire-tidy`. Bytes are
//! [`Bytes`](bytes::Bytes): a block that was read from the log is framed without being copied.

#![allow(
    clippy::doc_markdown,
    reason = "the comments are those of the .proto, which is written for every language"
)]

include!("../../proto/replication.rs");

/// Full name of the gRPC service.
pub const SERVICE: &str = "tidewire.replication.v1.Replication";
/// Path of its one method.
pub const REPLICATE: &str = "/tidewire.replication.v1.Replication/Replicate";

/// The capability of a shipper that forwards what it is asked for.
pub const RELAY: &str = "relay";

/// The capability of a shipper that gives no seed of all that it holds now: it waits for one itself.
pub const PARTIAL: &str = "partial";

/// The capability of a cluster that knows streams. Older ones carry them as keys that anybody may see and change.
pub const STREAMS: &str = "streams";

/// The capability of a cluster that says what its trees show, so that they can be compared.
pub const VERIFY: &str = "verify";

impl Frame {
    /// A frame of a session.
    pub fn new(session: u64, body: frame::Body) -> Self {
        Self { session, body: Some(body) }
    }
}
