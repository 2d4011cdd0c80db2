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
//! | `avro` | yes | Avro and JSON Schema messages for Kafka |
//! | `lua` | yes | Lua scripts on the Redis port |
//! | `buckets` | yes | Stores on S3, Azure Blob Storage and Google Cloud Storage |
//! | `postgres` | yes | The store, the sink and the source for PostgreSQL |
//! | `kafka-full`, `full` | no | TLS and SASL for Kafka, which need pkg-config and OpenSSL |
//! | `testing` | no | The conformance suites and test doubles in [`plugin`] |

#[cfg(feature = "server")]
pub mod cli;
#[cfg(feature = "server")]
pub mod http;
#[cfg(feature = "server")]
mod log_lines;
pub mod plugin;
#[cfg(feature = "server")]
pub mod redis;
#[cfg(feature = "server")]
mod serve;
#[cfg(feature = "server")]
mod server;

#[doc(inline)]
pub use tidewire_cluster::{
    Append, Appended, Batch, BatchPart, BoxError, Bytes, CancellationToken, Change, Changes, Claimed, Cluster,
    ClusterBuilder, ClusterConfig, ClusterId, Collection, Committed, CommittedBatch, Condition, Conflict,
    ConflictEvent, Conflicts, Consumer, ConsumerInfo, ConsumerOptions, ConsumerState, ConsumerStream,
    ContributionCounts, CrossTree, Cursor, Decided, DeletedKeys, Delivery, Difference, Digest, Dot,
    ELEMENT_SEPARATOR, Effects, Element, ElementRef, Error, ErrorDetail, ErrorKind, Event, Expiry,
    FailedPart, Finished, Fork, ForkPart, ForkedFrom, Handling, Hlc, Interest, InterestError, KeyDifference,
    KeyInfo, KeyRange, KeyRepair, KeySelection, KeySource, KeyWatch, Kind, Lane, Lease, LimitOverrides,
    Limits, ListEnd, LogSaturation, MemoryBound, MergeAnswer, MergeOperation, MergedChange, NamedChanges,
    NamedStart, Number, ObservedWrite, Observer, Observing, Operation, OperationError, Outcome, Page, Peer,
    Pipeline, Prefer, PutOptions, ReadPosition, ReaderInfo, ReaderName, Reloaded, RepairOptions,
    RepairOutcome, RepairReport, ReplayMonitor, Row, Saga, SagaInfo, SagaState, SinkOptions, SkippedItem,
    Source, Start, Stream, StreamEpoch, StreamInfo, StreamItem, StreamOptions, StreamPosition,
    StreamProducer, StreamReader, StreamRule, StreamStart, StuckStream, Submitted, Token, Transaction, Tree,
    TreeHome, TreeSize, TreeTag, TreeTags, Value, ValueFilter, ValueType, ValueUsage, Verified, Version,
    VersionVector,
};
#[doc(inline)]
pub use tidewire_cluster::{cluster, config, feed, retirement, site, status, trace};
pub use tidewire_connectors as connectors;
