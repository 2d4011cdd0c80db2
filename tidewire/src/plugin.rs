//! Traits and types for writing custom sinks, transports, log providers and other components.
//!
//! | To | Implement | Pass it to |
//! |---|---|---|
//! | deliver changes to another system | [`Destination`](crate::Destination) | [`Tree::deliver_to`](crate::Tree::deliver_to) |
//! | deliver them with pipelining, or exactly once | [`Sink`] | [`Cluster::add_sink`](crate::Cluster::add_sink) |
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
//! Implement the async methods of this module with `#[async_trait]`. The `testing` feature adds a `testing` module with in-memory and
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
//! use tidewire::prelude::*;
//! use tokio::sync::mpsc;
//!
//! /// Sends the key of each update to a channel.
//! struct Keys(mpsc::Sender<Bytes>);
//!
//! impl Destination for Keys {
//!     async fn apply(&mut self, updates: Vec<Update>) -> Result<(), BoxError> {
//!         for update in updates {
//!             self.0.send(update.key().clone()).await?;
//!         }
//!         Ok(())
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), BoxError> {
//! # let dir = tempfile::tempdir()?;
//! # let site = Cluster::builder(ClusterConfig::new("eu", dir.path())).listen("127.0.0.1:0".parse()?).open().await?;
//! let orders = site.tree("orders").await?;
//! let (keys, mut received) = mpsc::channel(16);
//! orders.deliver_to("keys", Keys(keys)).await?;
//!
//! orders.put("order-17", "paid").await?;
//! assert_eq!(received.recv().await, Some(Bytes::from("order-17")));
//! site.shutdown().await?;
//! # Ok(())
//! # }
//! ```

pub use tidewire_cluster::plugin::*;

#[cfg(feature = "server")]
pub use crate::server::{Make, Server};
