//! [`Cluster`], a running site with its trees, peers and sinks. The `tidewire` server is built on it.
//!
//! Opening a site locks the data directory, opens the metadata and the clock, replays the trees, completes any batch
//! across trees that a crash interrupted, and then starts the receiving and the sending side of replication. Shutting
//! down stops new writes, drains and syncs the pending ones, stores positions, and closes the files.
//!
//! # Floors
//!
//! A site consists of parts, and **a part never sees the whole.** Its fields are the parts that it uses, and those are all
//! on earlier floors:
//!
//! 1. The basics: `findings`, `meta_store`, `reloaded`, `owned_work`, `log_maintenance` and `consumers`.
//! 2. The process and its files: `directory`, `site_files`, `reserve_file`, `certificates`, `redis_port` and `node_ownership`.
//! 3. What all parts share: `context`, `recovery_status` and `site_tree`, which has the table of trees.
//! 4. Upkeep: `shutdowns`, `clock_upkeep`, `cross_tree` and `log_ends`.
//! 5. Replication and delivery: `peers`, `first_catch_up`, `sinks`, `sources` and `homes`.
//! 6. The life of a tree: `trees`.
//! 7. Protocols of the site: `retirement`, `recovery` and `backup`.
//!
//! Only `api`, `site`, `health`, `reload`, `isolation` and `stopping` may name [`Cluster`]. `tests/tidy` checks all of this.

// Rustdoc lists methods in the order of their modules, so the everyday ones come first.
pub(crate) mod api;

mod health;

#[cfg(feature = "server")]
pub(crate) mod backup;
pub(crate) mod certificates;
mod clock_upkeep;
mod consumers;
mod context;
mod cross_tree;
mod directory;
mod findings;
mod first_catch_up;
mod homes;
mod isolation;
mod log_ends;
mod log_maintenance;
mod meta_store;
mod node_ownership;
mod owned_work;
pub(crate) mod peers;
pub(crate) mod recovery;
mod recovery_status;
mod redis_port;
mod reload;
mod reloaded;
mod reserve_file;
mod retirement;
pub(crate) mod shutdowns;
mod sinks;
pub(crate) mod site;
mod site_files;
mod site_tree;
mod sources;
mod stopping;
pub(crate) mod trees;

pub use api::Cluster;
pub use reloaded::Reloaded;
pub use sinks::SinkOptions;
pub use site::ClusterBuilder;
