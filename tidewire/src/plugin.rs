//! Traits and types for writing custom sinks, transports, log providers and other components.
//!
//! | To | Implement | Pass it to |
//! |---|---|---|
//! | deliver changes to another system | [`Sink`] | [`Cluster::add_sink`](crate::Cluster::add_sink) |
//! | bring in the changes of another system | [`Source`] | [`Cluster::add_source`](crate::Cluster::add_source) |
//! | connect sites over a byte stream | [`Transport`], with [`StreamLinks`] | [`ClusterBuilder::transport`] |
//! | connect sites in another way | [`Transport`], [`Listener`], [`LinkSender`], [`LinkReceiver`] | [`ClusterBuilder::transport`] |
//! | connect sites through files, queues or other storage | [`Mailbox`] | [`ClusterBuilder::named_mailbox`] |
//! | store the logs of trees | [`LogSource`], [`WalStorage`] | [`ClusterBuilder::log_provider`] |
//! | keep backups, or the data of several nodes | [`Store`] | [`ClusterBuilder::named_store`] |
//! | store files | [`Disk`], [`DiskFile`] | [`ClusterBuilder::disk`] |
//! | store positions and leases | [`MetaStore`] | [`ClusterBuilder::meta`] |
//! | provide the wall clock | [`WallClock`] | [`ClusterBuilder::wall`] |
//!
//! You can also build a custom server with `Server`, and select your sinks, transports, log providers and stores by name
//! in its configuration file. There, a custom transport runs in addition to the built-in one and serves the peers that
//! name it. `docs/plugins.md` leads from a template to a running server.
//!
//! Each trait documents when its methods are called, which calls may repeat, and what happens after an error.
//! Implement async methods with `#[async_trait]`. The `testing` feature adds a `testing` module with in-memory and
//! fault-injecting implementations, and with conformance suites that your component should pass.
//!
//! [`ClusterBuilder::transport`]: crate::ClusterBuilder::transport
//! [`ClusterBuilder::log_provider`]: crate::ClusterBuilder::log_provider
//! [`ClusterBuilder::named_store`]: crate::ClusterBuilder::named_store
//! [`ClusterBuilder::named_mailbox`]: crate::ClusterBuilder::named_mailbox
//! [`ClusterBuilder::disk`]: crate::ClusterBuilder::disk
//! [`ClusterBuilder::meta`]: crate::ClusterBuilder::meta
//! [`ClusterBuilder::wall`]: crate::ClusterBuilder::wall
//!
//! # Example
//!
//! ```
//! use tidewire::plugin::{Batch, Cursor, Sink, SinkContext, SinkError, async_trait};
//! use tidewire::{Bytes, Cluster, ClusterConfig};
//! use tokio::sync::mpsc;
//!
//! /// Sends the key of each change to a channel. A change counts as durable once it is sent.
//! struct KeySink {
//!     keys: mpsc::Sender<Bytes>,
//!     context: Option<SinkContext>,
//!     sent: Option<Cursor>,
//!     reported: Option<Cursor>,
//! }
//!
//! #[async_trait]
//! impl Sink for KeySink {
//!     async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
//!         (self.sent, self.reported) = (Some(ctx.checkpoint), Some(ctx.checkpoint));
//!         self.context = Some(ctx.clone());
//!         Ok(None) // resume from the stored checkpoint
//!     }
//!
//!     async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
//!         let ctx = self.context.as_ref().expect("resume is called first");
//!         for change in ctx.changes.decode(&batch, batch.start().lsn) {
//!             self.keys.send(change.key).await.expect("the receiver outlives the sink");
//!         }
//!         self.sent = Some(batch.end());
//!         Ok(())
//!     }
//!
//!     async fn durable(&mut self) -> Result<Cursor, SinkError> {
//!         if self.sent == self.reported {
//!             std::future::pending::<()>().await; // nothing new to report
//!         }
//!         self.sync().await
//!     }
//!
//!     async fn sync(&mut self) -> Result<Cursor, SinkError> {
//!         self.reported = self.sent;
//!         Ok(self.reported.expect("resume is called first"))
//!     }
//!
//!     async fn close(&mut self) -> Result<(), SinkError> {
//!         Ok(())
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! # let mut config = ClusterConfig::new("eu-west", dir.path());
//! # config.listen.replication = "127.0.0.1:0".parse()?;
//! let cluster = Cluster::open(config).await?;
//! let (keys, mut received) = mpsc::channel(16);
//! cluster.add_sink("orders", "keys", KeySink { keys, context: None, sent: None, reported: None }).await?;
//!
//! cluster.tree("orders").await?.put("order-17", "paid").await?;
//! assert_eq!(received.recv().await, Some(Bytes::from("order-17")));
//! cluster.shutdown().await?;
//! # Ok(())
//! # }
//! ```

pub use async_trait::async_trait;
pub use tidewire_connectors::InvalidSettings;
pub use tidewire_core::causal::{OriginMarks, Watermark, Watermarks};
pub use tidewire_core::clock::WallClock;
pub use tidewire_core::disk::{DirLock, Disk, DiskFile, OpenMode};
pub use tidewire_core::error::{
    LinkError, LinkErrorKind, MetaError, MetaErrorKind, SinkError, SinkErrorKind, StorageError,
    StorageErrorKind,
};
pub use tidewire_core::feed::{Batch, Cursor, Resolved, SnapshotPosition, StateRow, StateRows};
pub use tidewire_core::id::{
    BootId, Epoch, GroupSequence, OriginTag, SeedNumber, SinkInstance, SinkName, TreeName,
};
pub use tidewire_core::meta::{MetaChange, MetaStore};
pub use tidewire_core::random::Random;
/// The binary format of the records in a [`Batch`].
pub use tidewire_core::record;
pub use tidewire_core::sink::{
    BackoffSettings, DeadLetter, DeadLetters, KeptPosition, OnPoison, OnPositionLost, PositionCheck,
    PumpSettings, Sink, SinkContext, SinkSettings, StatefulSink, StoredPosition,
};
pub use tidewire_core::sink::{OwnerRecord, Ownership, SinkOwner, SinkProgress, SinkTenure};
pub use tidewire_core::tasks::{Begun, Tasks, Threads};
/// The messages that sites exchange over a link.
pub use tidewire_core::transport::wire;
pub use tidewire_core::transport::{
    DialTarget, Link, LinkReceiver, LinkSender, Listener, PeerIdentity, StreamLinks, Transport,
    extend_timeout,
};
pub use tidewire_core::tree::{
    ChangeView, Consistency, Located, LogView, Progress, ResumePoint, SeedPartners, SeedPin, SeedReader,
    Standing, TreeFeature, TreeIdentity,
};

pub use tidewire_core::wal::{
    Bounds, Completion, CopiedFile, Filter, FoundLog, GroupReader, LogIdentity, LogSource, LogStart, Mirror,
    PartitionExtent, PartitionKey, Selected, Selection, StorageOutcome, TreeFile, Visitor, WalStorage,
};
pub use tidewire_mailbox::{Channel, Mailbox, MessageId};
pub use tidewire_site::store::{Latency, Store, StoreError, StoreErrorKind, Swapped, Tag};
pub use tidewire_source::{
    BatchLimits, Confirmed, Source, SourceBatch, SourceContext, SourceError, SourceErrorKind, SourceLag,
    SourcePhase, SourceReporter, SourceSettings, StoredValue,
};

#[cfg(feature = "server")]
pub use crate::server::{Make, Server};

/// Conformance suites, and in-memory and fault-injecting implementations, for testing custom components.
#[cfg(feature = "testing")]
pub mod testing {
    pub use tidewire_core::disk::{
        CrashImages, DiskFaults, DiskOperation, FaultyDisk, MemDisk, conformance as disk_conformance,
    };
    pub use tidewire_core::meta::{FaultyMeta, MemMeta, conformance as meta_conformance};
    pub use tidewire_core::sink::{
        DeliveredChange, DestinationCopy, ExactlyOnceRig, FaultySink, MemDestination, MemFeed, MemSink,
        SinkCall, SinkFault, SinkFaults, SinkRig, TransactionalDestination, TransactionalSink,
        conformance as sink_conformance, exactly_once as sink_exactly_once,
    };
    pub use tidewire_core::transport::conformance::{Sides, run as transport_conformance};
    pub use tidewire_core::transport::{CuttableTransport, MemNetwork, MemTransport, TransportSuite};
    pub use tidewire_core::wal::{
        FaultySource, FaultyStorage, LogSourceSubject, MemSource, MemStorage, WalCall, WalFault, WalFaults,
        WalSubject, conformance as wal_conformance, log_source_conformance,
    };
    pub use tidewire_mailbox::{MailboxFaults, MemMailbox, mailbox_conformance};
    pub use tidewire_site::store::{
        Fault, FaultRates, FaultyStore, Listing, MemStore, RequestCounts, RequestKind, StoreFaults,
        store_conformance,
    };
    pub use tidewire_source::testing::conformance::{SourceFixture, check_source as source_conformance};
    pub use tidewire_source::testing::{MemoryUpstream, SourceRig};
    pub use tidewire_source::{SourceHandle, SourceOwner, SourceReport, SourceState};
}
