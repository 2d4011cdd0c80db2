//! [`Cluster`], a running site with its trees, peers and sinks. The `tidewire` server is built on it.
//!
//! Opening a site locks the data directory, opens the metadata and the clock, replays the trees, completes any batch
//! across trees that a crash interrupted, and then starts the receiving and the sending side of replication. Shutting
//! down stops new writes, drains and syncs the pending ones, stores positions, and closes the files.

#[cfg(feature = "server")]
mod api;
pub(crate) mod backup;
mod builder;
pub(crate) mod certificates;
mod components;
mod consumers;
mod cross_tree;
mod directory;
mod directory_watch;
mod handle;
mod health;
mod homes;
mod log_ends;
mod owned_work;
mod peers;
mod redis_port;
mod reload;
mod retirement;
mod sagas;
pub(crate) mod shutdowns;
mod sinks;
pub(crate) mod site;
mod sources;
mod stopping;
pub(crate) mod trees;

pub use builder::ClusterBuilder;
pub use handle::Cluster;
pub use reload::Reloaded;
pub use sinks::SinkOptions;
