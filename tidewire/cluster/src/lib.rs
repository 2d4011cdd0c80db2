//! A running site of Tidewire, with its configuration and its status. This crate is a part of `tidewire`, which
//! re-exports the public interface. Depend on `tidewire` instead.
//!
//! The hidden modules serve the HTTP API, the Redis port and the commands. They can change in any release.
#![cfg_attr(
    not(feature = "server"),
    allow(unreachable_pub, reason = "only the server has the module `internal`")
)]

#[cfg(feature = "server")]
#[doc(hidden)]
pub mod admin;
pub mod cluster;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod collected;
pub mod config;
pub mod feed;
#[cfg(feature = "forwarding")]
#[doc(hidden)]
pub mod forwarding;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod frontend;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod internal;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod local;
#[doc(hidden)]
pub mod memory;
mod metrics;
pub mod plugin;
#[doc(hidden)]
pub mod record_text;
pub mod retirement;
pub mod site;
pub mod status;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod stream_content;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod terminal;
#[cfg(feature = "testing")]
mod test_sites;
pub mod trace;

pub use bytes::Bytes;
pub use cluster::{Cluster, ClusterBuilder, Reloaded, SinkOptions};
pub use config::{ClusterConfig, Peer};
#[cfg(feature = "testing")]
pub use test_sites::TestSites;
pub use tidewire_core::causal::VersionVector;
pub use tidewire_core::cross_tree::{CommittedBatch, FailedPart};
pub use tidewire_core::cursors::ReaderInfo;
pub use tidewire_core::error::{BoxError, Error, ErrorDetail, ErrorKind};
pub use tidewire_core::feed::{Cursor, KeyRange};
pub use tidewire_core::id::{ClusterId, Dot, Hlc, ReaderName, TreeTag, Version};
pub use tidewire_core::limits::{LimitOverrides, Limits, MemoryBound, StreamRule};
pub use tidewire_core::record::merged::Number;
pub use tidewire_core::record::{CrossTree, Interest, InterestError, Kind, TreeTags};
pub use tidewire_core::tree::{
    Append, Appended, Batch, BatchPart, Change, Changes, Claimed, Committed, Condition, Consumer,
    ConsumerInfo, ConsumerOptions, ConsumerState, ConsumerStream, Delivery, Difference, Digest, Effects,
    Event, Fork, ForkPart, ForkedFrom, Handling, ItemHandler, KeyDifference, KeySource, Lease, NamedChanges,
    NamedStart, ObservedWrite, Observer, Observing, Operation, Outcome, Page, PutOptions, ReadPosition, Row,
    SkippedItem, Source, Start, Stream, StreamEpoch, StreamInfo, StreamItem, StreamOptions, StreamPosition,
    StreamProducer, StreamReader, StreamStart, StuckStream, Token, Tree, TreeHome, TreeSize, Value,
    ValueUsage, Verified,
};
pub use tidewire_core::tree::{
    Collection, ContributionCounts, Decided, Element, ElementRef, Expiry, Finished, KeyInfo, KeyWatch, Lane,
    ListEnd, MergeAnswer, MergeOperation, OperationError, Pipeline, Submitted, Transaction, ValueType,
};
pub use tidewire_core::tree::{Conflict, ConflictEvent, Conflicts};
pub use tidewire_core::tree::{DeletedKeys, KeySelection, ValueFilter};
pub use tidewire_core::tree::{Destination, Feed, Step, Typed, Update};
pub use tidewire_core::tree::{ELEMENT_SEPARATOR, MergedChange};
pub use tidewire_core::tree::{KeyRepair, Prefer, RepairOptions, RepairOutcome, RepairReport};
pub use tidewire_core::tree::{ReplayMonitor, Saga, SagaInfo, SagaState};
pub use tidewire_core::wal::LogSaturation;
pub use tokio_util::sync::CancellationToken;
