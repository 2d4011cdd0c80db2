//! Opens a cluster, either on its own (`builder`, `components`) or on a node of a site that is kept in a store.
//!
//! A [`SiteNode`] lives as long as the process. Each time that it takes the site over, it opens a new
//! [`Cluster`](super::Cluster) on the rebuilt data directory, as after a crash. The cluster's `Tenure` ties it to that
//! ownership, and stops it when the ownership ends. The protocol itself is in the crate `tidewire-site`.

mod builder;
mod commands;
mod components;
mod directory_watch;
mod gauges;
mod jobs;
mod node;
mod offline;
pub(super) mod parts;
mod report;
mod settings;
mod start;
mod tenure;
#[cfg(test)]
mod tests;

pub use builder::ClusterBuilder;
pub use node::SiteNode;
pub use offline::{InitOptions, SiteRecovery, SiteTransfer};
pub(super) use report::panicked_tasks;
pub(super) use tenure::Tenure;
