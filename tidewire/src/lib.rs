//! Tidewire is a replicated store with a change feed and sinks. Use this crate to embed it in your program. The
//! `tidewire` server is built on the same library.
//!
//! A [`Cluster`] is one site, with its own data directory. A [`Tree`] is a named set of keys and values with its own
//! write-ahead log. A write returns once it is durable and visible locally, and is then replicated to the site's
//! peers. By default, every site shows a write only after all writes that its origin had already seen.
//!
//! # Example
//!
//! ```
//! use tidewire::prelude::*;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), BoxError> {
//! # let dir = tempfile::tempdir()?;
//! let site = Cluster::builder(ClusterConfig::new("eu", dir.path())).listen("127.0.0.1:0".parse()?).open().await?;
//! let prices = site.tree("shop").await?.typed::<u32>("price/");
//! prices.put("book", &12).await?;
//! assert_eq!(prices.get("book").await?, Some(12));
//!
//! let mut feed = prices.follow("cache", None).await?;
//! let step = feed.try_next().await?.ok_or("the site has shut down")?;
//! assert!(matches!(step.updates[..], [Update::Put { value: 12, .. }]));
//!
//! site.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Where to start
//!
//! The guide "Embed Tidewire" (`docs/guides/embed.md`) builds a whole program with the names in the [`prelude`].
//!
//! | To | Use |
//! |---|---|
//! | open a site and connect it to others | [`ClusterBuilder`], and [`config`] for all settings |
//! | store values of your own types | [`Typed`] |
//! | write several keys and stream items atomically | [`Batch`] |
//! | read a write on another site | [`Tree::token`] and [`Tree::wait_for`] |
//! | keep a table or an index up to date, exactly once | [`Feed`] |
//! | deliver changes to another system, with retries | [`Destination`] |
//! | handle each item of a [`Stream`] once | [`Consumer::run`] |
//! | test with several sites and cut links | `TestSites`, with the feature `testing` |
//! | check the health of a site | [`Cluster::problems`] and [`status`] |
//! | write a transport, a source or a log provider | [`plugin`] |
//!
//! # Commands and their methods
//!
//! The manual and some messages advise a command of the server. A program calls the method instead.
//!
//! | Command | Method |
//! |---|---|
//! | `status`, `peers list`, `sinks list` | [`Cluster::status`] |
//! | `peers VERB`, `sinks VERB`, `sources VERB`, `trees VERB` | Most are named like [`Cluster::resume_peer`] and [`Cluster::accept_sink`] |
//! | `peers retire`, `peers reseed` | [`Cluster::retire_peers`], [`Cluster::reseed`] |
//! | `sinks takeover`, `sinks skip` | [`Cluster::take_over_sink`], [`Cluster::skip_sink_record`] |
//! | `problems`, `problems accept` | [`Cluster::problems`], [`Cluster::accept_problem`] |
//! | `trees accept-loss` | [`Cluster::accept_loss`] |
//! | `verify`, `verify --repair` | [`Tree::verify`], [`Cluster::repair`] |
//! | `dead-letters list` | [`Tree::dead_letters`], or [`Cluster::dead_letters`] for a sink |
//! | `streams failover`, `consumers failover` | [`Cluster::take_streams_over`], [`Cluster::take_consumer_over`] |
//! | `streams VERB`, `consumers VERB` | The methods of [`Stream`] and [`Consumer`] |
//! | `sagas list` | [`Cluster::open_sagas`] |
//! | `serve --rejoin`, `serve --accept-clock` | [`ClusterBuilder::rejoin`], [`ClusterBuilder::accept_clock`] |
//!
//! # Feature flags
//!
//! | Feature | Default | Enables |
//! |---|---|---|
//! | `grpc` | yes | Replication over gRPC |
//! | `server` | yes | The HTTP API, the Redis port, the command line and the binary |
//! | `jsonl`, `http`, `kafka` | yes | The JSON lines, HTTP and Kafka sinks |
//! | `avro` | yes | Avro and JSON Schema messages for Kafka |
//! | `lua` | yes | Lua scripts on the Redis port |
//! | `buckets` | yes | Stores on S3, Azure Blob Storage and Google Cloud Storage |
//! | `postgres` | yes | The store, the sink and the source for PostgreSQL |
//! | `bench-demo` | yes | The commands `bench` and `demo` |
//! | `kafka-full`, `full` | no | TLS and SASL for Kafka, which need pkg-config and OpenSSL |
//! | `testing` | no | `TestSites`, and the conformance suites and test doubles in [`plugin`] |

#[cfg(feature = "server")]
pub mod cli;
pub mod connectors;
#[cfg(feature = "server")]
pub mod http;
#[cfg(feature = "server")]
mod log_lines;
pub mod plugin;
pub mod prelude;
#[cfg(feature = "server")]
pub mod redis;
#[cfg(feature = "server")]
mod serve;
#[cfg(feature = "server")]
mod server;

#[doc(no_inline)]
pub use self::{
    changes::{Change, Event, Kind, Start},
    cluster::SinkOptions,
    replication::{ClusterId, RepairOptions, RepairOutcome},
    resources::Limits,
    streams::StreamStart,
};
#[cfg(feature = "testing")]
#[doc(inline)]
pub use tidewire_cluster::TestSites;
#[doc(inline)]
pub use tidewire_cluster::{
    Batch, BoxError, Bytes, Cluster, ClusterBuilder, ClusterConfig, Condition, Consumer, Destination,
    Effects, Error, ErrorDetail, ErrorKind, Feed, Peer, ReadPosition, Source, Step, Stream, Token, Tree,
    Typed, Update, Version,
};
#[doc(inline)]
pub use tidewire_cluster::{cluster, config, feed, retirement, site, status, trace};

/// The results of a [`Batch`], batches across trees, and sagas.
pub mod batches {
    #[doc(inline)]
    pub use tidewire_cluster::{
        Committed, CommittedBatch, CrossTree, FailedPart, Operation, Saga, SagaInfo, SagaState, TreeTag,
        TreeTags,
    };
}

/// Readers of single changes and conflicts, and observers. To keep a copy of a tree, use a [`Feed`] instead.
pub mod changes {
    #[doc(inline)]
    pub use tidewire_cluster::{
        BatchPart, Change, Changes, Conflict, ConflictEvent, Conflicts, Cursor, Event, Kind, NamedChanges,
        NamedStart, ObservedWrite, Observer, Observing, ReaderInfo, ReaderName, Start,
    };
}

/// The handlers, leases, options and state of a [`Consumer`].
pub mod consumers {
    #[doc(inline)]
    pub use tidewire_cluster::{
        Claimed, ConsumerInfo, ConsumerOptions, ConsumerState, ConsumerStream, Delivery, Handling,
        ItemHandler, Lease, Outcome, SkippedItem, StuckStream,
    };
}

/// The options and results of reading, writing and deleting the keys of a [`Tree`].
pub mod keys {
    #[doc(inline)]
    pub use tidewire_cluster::{
        DeletedKeys, KeyInfo, KeyRange, KeySelection, Page, PutOptions, Row, Value, ValueFilter, ValueType,
    };
}

/// Counters and collections, which merge the writes of all sites, and the transactions that change them.
pub mod merged {
    #[doc(inline)]
    pub use tidewire_cluster::{
        Collection, Decided, ELEMENT_SEPARATOR, Element, ElementRef, Expiry, Finished, ListEnd, MergeAnswer,
        MergeOperation, MergedChange, Number, OperationError, Pipeline, Transaction,
    };
}

/// The identities of sites and writes, partial replicas, and comparing and repairing sites.
pub mod replication {
    #[doc(inline)]
    pub use tidewire_cluster::{
        ClusterId, Difference, Digest, Dot, Hlc, Interest, InterestError, KeyDifference, KeyRepair, Prefer,
        RepairOptions, RepairOutcome, RepairReport, TreeHome, Verified, VersionVector,
    };
}

/// The limits of a site, how much of them a tree uses, and the control of long operations.
pub mod resources {
    #[doc(inline)]
    pub use tidewire_cluster::{CancellationToken, LimitOverrides, Limits, MemoryBound, TreeSize};
}

/// The items, readers, producers and forks of a [`Stream`].
pub mod streams {
    #[doc(inline)]
    pub use tidewire_cluster::{
        Append, Appended, Fork, ForkPart, ForkedFrom, KeySource, StreamEpoch, StreamInfo, StreamItem,
        StreamOptions, StreamPosition, StreamProducer, StreamReader, StreamRule, StreamStart,
    };
}
