//! Traits and types for writing custom sinks, transports, log providers and other components.
//!
//! | To | Implement | Pass it to |
//! |---|---|---|
//! | deliver changes to another system | [`Sink`] | [`Cluster::add_sink`](crate::Cluster::add_sink) |
//! | bring in the changes of another system | [`Source`] | [`Cluster::add_source`](crate::Cluster::add_source) |
//! | connect sites over a byte stream | [`Transport`], with [`StreamLinks`] | [`ClusterBuilder::transport`] |
//! | connect sites through small messages | [`MessageSocket`], with [`MessageLinks`] | [`ClusterBuilder::transport`] |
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
//! name it. `docs/connect/plugins.md` leads from a template to a running server.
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
//!         for change in ctx.changes.try_decode(&batch, batch.start().lsn).map_err(SinkError::unreadable_value)? {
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

pub use tidewire_cluster::plugin::*;

#[cfg(feature = "server")]
pub use crate::server::{Make, Server};
