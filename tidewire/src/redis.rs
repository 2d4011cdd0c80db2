//! The Redis port of a site, which speaks RESP2 and RESP3.
//!
//! `tidewire serve` starts a [`RedisServer`] if `listen.redis` is set. To start one yourself, begin with
//! [`RedisConfig`]. Each Redis database is a tree, and the password is an access token.
//!
//! The number of connections and the memory of their buffers are limited regardless of client behavior. Idle
//! connections stay open, but a client that stops reading its replies is disconnected.
//!
//! # Example
//!
//! ```
//! use std::sync::Arc;
//! use tidewire::redis::{RedisConfig, RedisServer};
//! use tidewire::{Cluster, ClusterConfig, Limits};
//! # use tidewire_core::tasks::{Tasks, Threads};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! # let mut site = ClusterConfig::new("eu-west", dir.path());
//! # site.listen.replication = "127.0.0.1:0".parse()?;
//! let cluster = Cluster::open(site).await?;
//! cluster.tree("sessions").await?;
//!
//! let tasks = Tasks::new(Threads::Spawn);
//! let mut config = RedisConfig::new("127.0.0.1:0".parse()?, &Limits::default());
//! config.databases.push("sessions".to_owned());
//! let server = RedisServer::start(config, Arc::new(cluster.clone()), &tasks).await?;
//! assert_ne!(server.address().port(), 0);
//!
//! cluster.shutdown().await?;
//! tasks.join().await;
//! # Ok(())
//! # }
//! ```

pub use tidewire_cluster::frontend::access::AccessToken;
pub use tidewire_redis::{RedisConfig, RedisServer};
