//! [`Node`], one process of a site, which stands by until it can take over, and the commands that work on a store.

mod config;
mod outline;
mod view;

pub use config::{NodeConfig, SiteStores};
pub use outline::*;
pub use view::{CheckpointStatus, ClusterSummary, NodeView, OwnerAddress, Role, StandbyNote, TakeoverPhases};
