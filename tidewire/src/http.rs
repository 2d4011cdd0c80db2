//! The HTTP API of a site.
//!
//! [`HttpServer`] owns the socket and validates the size, encoding and credentials of each request before the site sees
//! it. `tidewire serve` starts the server; to start one yourself, begin with [`HttpConfig`].
//!
//! The numbers of connections, open streams and buffered body bytes are limited regardless of client behavior. At the
//! connection limit, a new connection replaces an idle one. Requests over the other limits get status 429. A client
//! that stops sending its request or reading its response is disconnected.
//!
//! # Examples
//!
//! Serve the API of an embedded site:
//!
//! ```
//! use std::sync::Arc;
//! use tidewire::http::{HttpConfig, HttpServer};
//! use tidewire::{Cluster, ClusterConfig, Limits};
//! # use tidewire_core::tasks::{Tasks, Threads};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! # let mut site = ClusterConfig::new("eu-west", dir.path());
//! # site.listen.replication = "127.0.0.1:0".parse()?;
//! let cluster = Cluster::open(site).await?;
//! let tasks = Tasks::new(Threads::Spawn);
//! let config = HttpConfig::new("127.0.0.1:0".parse()?, &Limits::default());
//! let server = HttpServer::start(config, Arc::new(cluster.clone()), &tasks).await?;
//! assert_ne!(server.address().port(), 0);
//!
//! cluster.shutdown().await?;
//! tasks.join().await;
//! # Ok(())
//! # }
//! ```
//!
//! Require a token, and let a web application use the API:
//!
//! ```
//! use tidewire::Limits;
//! use tidewire::http::HttpConfig;
//!
//! let limits = Limits::default();
//! let mut config = HttpConfig::new("127.0.0.1:0".parse()?, &limits);
//! config.token = Some("a long random secret".to_owned());
//! config.cors_origins.push("https://app.example.com".to_owned());
//! assert_eq!(config.max_record_bytes, limits.max_record_bytes);
//! # Ok::<(), std::net::AddrParseError>(())
//! ```

pub use tidewire_cluster::frontend::access::AccessToken;
pub use tidewire_http::{HttpConfig, HttpServer, WebhookConfig};
