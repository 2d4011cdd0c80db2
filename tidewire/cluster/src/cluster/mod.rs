//! [`Cluster`], a running site with its trees, peers and sinks. The `tidewire` server is built on it.
//!
//! Opening a site locks the data directory, opens the metadata and the clock, replays the trees, completes any batch
//! across trees that a crash interrupted, and then starts the receiving and the sending side of replication. Shutting
//! down stops new writes, drains and syncs the pending ones, stores positions, and closes the files.
//!
//! # Floors
//!
//! The modules are ordered, and each imports only from those before it:
//!
//! 1. The basics: `findings`, `meta_store`, `reloaded`, `owned_work`, `log_maintenance`.
//! 2. The process and its files: `directory`, `directory_watch`, `reserve_file`, `certificates`, `redis_port`, `shutdowns`.
//! 3. Work inside trees: `consumers`, `sagas`, `cross_tree`, `log_ends`.
//! 4. Replication and delivery: `peers`, `homes`, `trees`, `sinks`, `sources`.
//! 5. The site as a whole: `backup`, `retirement`, `isolation`, `reload`, `stopping`, `site`, `health`, `api`.
//!
//! `handle` holds the state of them all, and each may name [`Cluster`] and that state. `tests/tidy` checks the order.
//!
//! # Parts
//!
//! Like a tree, a cluster hands its work to parts that borrow from it, such as `cluster.catalog()` and `cluster.repairs()`.

// Rustdoc lists methods in the order of their modules, so the everyday ones come first. Blank lines keep rustfmt from sorting.
mod handle;

mod health;

pub(crate) mod peers;

mod sinks;

pub(crate) mod trees;

#[cfg(feature = "server")]
mod api;
#[cfg(feature = "server")]
pub(crate) mod backup;
pub(crate) mod certificates;
mod consumers;
mod context;
mod cross_tree;
mod directory;
mod directory_watch;
mod findings;
mod homes;
mod isolation;
mod lifecycle;
mod log_ends;
mod log_maintenance;
mod meta_store;
mod node_ownership;
mod owned_work;
pub(crate) mod recovery;
mod recovery_status;
mod redis_port;
mod reload;
mod reloaded;
mod reserve_file;
mod retirement;
mod sagas;
pub(crate) mod shutdowns;
pub(crate) mod site;
mod site_tree;
mod sources;
mod stopping;

pub use handle::Cluster;
pub use reloaded::Reloaded;
pub use sinks::SinkOptions;
pub use site::ClusterBuilder;
