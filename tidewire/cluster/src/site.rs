//! Runs a site on several nodes that share a store, so that losing a machine loses no acknowledged write.
//! A site on one machine needs only [`Cluster`](crate::Cluster).
//!
//! One node owns the site and runs its [`Cluster`](crate::Cluster). The others stand by, and one of them takes over when
//! the owner stops. A configuration with [`site`](crate::ClusterConfig::site) settings turns this on, and
//! [`ClusterBuilder::open`](crate::ClusterBuilder::open) then returns once this process owns the site. A program that
//! wants to stand by again after it has [resigned](crate::Cluster::resigned) keeps a [`SiteNode`].
//!
//! # Example
//!
//! Two nodes share a store in memory, which needs the `testing` feature. In production, describe a bucket or a database
//! in [`stores`](crate::ClusterConfig::stores) instead.
//!
//! ```
//! # extern crate tidewire_cluster as tidewire;
//! use std::sync::Arc;
//!
//! use tidewire::config::SiteSettings;
//! use tidewire::site::InitOptions;
//! use tidewire::{Cluster, ClusterConfig};
//! # use tidewire_site::store::MemStore;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! let store = Arc::new(MemStore::new());
//! let builder = |node: &str| {
//!     let mut config = ClusterConfig::new("eu-west", dir.path().join(node));
//!     config.listen.replication = ([127, 0, 0, 1], 0).into();
//!     config.site = Some(SiteSettings::new("bucket", node));
//!     Cluster::builder(config).store(store.clone())
//! };
//! builder("a").init_site(InitOptions::default()).await?; // once, for a new site
//!
//! let a = builder("a").open().await?;
//! a.tree("orders").await?.put("order-17", "paid").await?;
//!
//! // Node b has an empty disk. It stands by until a hands the site over.
//! let node = builder("b").node().await?;
//! let (b, stopped) = tokio::join!(node.acquire(), a.shutdown());
//! stopped?;
//! assert!(b?.tree("orders").await?.fetch("order-17").await?.is_some());
//! node.close().await;
//! # Ok(())
//! # }
//! ```

pub use tidewire_site::node::{DiscardedSlots, RecoveryOptions, RecoverySource};
pub use tidewire_site::store::{Latency, Store, StoreError, StoreErrorKind, Swapped, Tag};

pub use crate::cluster::site::{InitOptions, SiteNode, SiteRecovery, SiteTransfer};
