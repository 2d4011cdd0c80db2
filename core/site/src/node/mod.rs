//! [`Node`], one process of a site, and the commands that move a cluster into and out of a store.
//!
//! A node stands by and downloads the owner's checkpoints until it can claim the cluster. It then rebuilds the data
//! directory from the checkpoint and the journal, and returns an [`Ownership`], on which the cluster is opened. When the
//! ownership ends, the same node can stand by again.

mod audit;
mod checkpointer;
mod commands;
mod config;
mod context;
mod directory;
mod distance;
mod fitness;
mod handle;
mod last_copy;
mod moving;
mod notes;
mod ownership;
mod rebuild;
mod revocable_disk;
mod scrub;
mod standby;
mod sweeper;
mod takeover;
mod tenure;
#[cfg(test)]
mod tests;
mod view;

pub use audit::AuditStatus;
pub use commands::{
    DiscardedSlots, MetaOpener, Recovery, RecoveryOptions, RecoverySource, export, init, init_from_copy,
    prepare, read_cluster, recover,
};
pub use config::{NodeConfig, SiteStores};
pub use directory::NODE_LAYOUT;
pub use handle::Node;
pub use ownership::Ownership;
pub use revocable_disk::RevocableDisk;
pub use view::{
    CheckpointStatus, ClusterSummary, NodeView, OwnerAddress, Role, StandbyNote, TakeoverPhases,
    TransferSummary,
};

pub use crate::checkpoint::Tuning;
