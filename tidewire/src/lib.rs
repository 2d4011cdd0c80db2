//! Tidewire is an active-active replicated key-value store and change feed. Use this crate to embed it in your
//! program. The `tidewire` server is built on the same library.
//!
//! A [`Cluster`] is one site, with its own data directory. A [`Tree`] is a named set of keys and values with its own
//! write-ahead log. A write returns once it is durable and visible locally, and is then replicated to the site's
//! peers. By default, every site shows a write only after all writes that its origin had already seen.
//!
//! # Example
//!
//! ```
//! use tidewire::{Cluster, ClusterConfig, Event, Start};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! let mut config = ClusterConfig::new("eu-west", dir.path());
//! config.listen.replication = "127.0.0.1:0".parse()?; // a free port for links from peers
//! let cluster = Cluster::open(config).await?;
//!
//! let orders = cluster.tree("orders").await?;
//! let version = orders.put("order-17", "paid").await?;
//! assert_eq!(orders.get("order-17").map(|found| found.version), Some(version));
//!
//! let mut changes = orders.changes(Start::Beginning);
//! let Event::Change(change) = changes.next().await? else { panic!("a change comes first") };
//! assert_eq!((&change.key[..], &change.value[..]), (&b"order-17"[..], &b"paid"[..]));
//!
//! cluster.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Where to go next
//!
//! - [`Cluster`] shows how to replicate between two sites.
//! - [`config`] has the settings of a site, its trees and its peers.
//! - [`plugin`] has the traits for custom sinks, transports and other components.
//! - [`feed`] has the types for reading a log through a filter.
//! - [`retirement`] has the options and results of retiring a lost site.
//! - [`site`] shows how to run a site on several machines.
//! - [`status`] has the types that describe the state and health of a site.
//! - [`trace`] has the types that describe where a write is.
//!
//! # Feature flags
//!
//! | Feature | Default | Enables |
//! |---|---|---|
//! | `grpc` | yes | Replication over gRPC |
//! | `server` | yes | The HTTP API, the Redis port, the command line and the binary |
//! | `jsonl`, `http`, `kafka` | yes | The JSON lines, webhook and Kafka sinks |
//! | `postgres` | yes | The store, the sink and the source for PostgreSQL |
//! | `kafka-full`, `full` | no | TLS and SASL for Kafka, which need pkg-config and OpenSSL |
//! | `testing` | no | The conformance suites and test doubles in [`plugin`] |

#[cfg(feature = "server")]
mod bench;
#[cfg(feature = "server")]
pub mod cli;
pub mod cluster;
#[cfg(feature = "server")]
mod collected;
pub mod config;
#[cfg(feature = "server")]
mod demo;
pub mod feed;
#[cfg(feature = "server")]
mod forwarding;
#[cfg(feature = "server")]
mod frontend;
#[cfg(feature = "server")]
mod history;
#[cfg(feature = "server")]
pub mod http;
#[cfg(feature = "server")]
mod local;
#[cfg(feature = "server")]
mod log_lines;
mod memory;
pub mod plugin;
mod record_text;
#[cfg(feature = "server")]
pub mod redis;
pub mod retirement;
#[cfg(feature = "server")]
mod serve;
#[cfg(feature = "server")]
mod server;
pub mod site;
pub mod status;
pub mod trace;

pub use bytes::Bytes;
pub use cluster::{Cluster, ClusterBuilder, Reloaded, SinkOptions};
pub use config::{ClusterConfig, Peer};
pub use tidewire_connectors as connectors;
pub use tidewire_core::causal::VersionVector;
pub use tidewire_core::cross_tree::{CommittedBatch, FailedPart};
pub use tidewire_core::cursors::ReaderInfo;
pub use tidewire_core::error::{Error, ErrorDetail, ErrorKind};
pub use tidewire_core::feed::{Cursor, KeyRange};
pub use tidewire_core::id::{ClusterId, Dot, Hlc, ReaderName, TreeTag, Version};
pub use tidewire_core::limits::{LimitOverrides, Limits, MemoryBound, StreamRule};
pub use tidewire_core::record::merged::Number;
pub use tidewire_core::record::{CrossTree, Interest, InterestError, Kind, TreeTags};
pub use tidewire_core::tree::{
    Append, Appended, Batch, BatchPart, Change, Changes, Claimed, Committed, Condition, Consumer,
    ConsumerInfo, ConsumerOptions, ConsumerState, ConsumerStream, Delivery, Difference, Digest, Effects,
    Event, Fork, ForkPart, ForkedFrom, Handling, KeyDifference, KeySource, Lease, NamedChanges, NamedStart,
    ObservedWrite, Observer, Observing, Operation, Outcome, Page, PutOptions, ReadPosition, Row, SkippedItem,
    Source, Start, Stream, StreamEpoch, StreamInfo, StreamItem, StreamOptions, StreamPosition,
    StreamProducer, StreamReader, StreamStart, Token, Tree, TreeSize, Value, Verified,
};
pub use tidewire_core::tree::{
    Collection, ContributionCounts, Decided, Element, ElementRef, Expiry, Finished, KeyInfo, KeyWatch, Lane,
    ListEnd, MergeAnswer, MergeOperation, OperationError, Pipeline, Submitted, Transaction, ValueType,
};
pub use tidewire_core::tree::{Conflict, ConflictEvent, Conflicts};
pub use tidewire_core::tree::{DeletedKeys, KeySelection, ValueFilter};
pub use tidewire_core::tree::{ELEMENT_SEPARATOR, MergedChange};
pub use tidewire_core::tree::{KeyRepair, Prefer, RepairOptions, RepairOutcome, RepairReport};
pub use tidewire_core::tree::{ReplayMonitor, Saga, SagaInfo, SagaState};
pub use tidewire_core::wal::LogSaturation;
pub use tokio_util::sync::CancellationToken;
