//! [`Cluster`]: one running site, with its trees, links and sinks. The library offers it, and the binary serves it.
//!
//! Opening takes these steps: lock the directory, open metadata and clock, replay the trees, then start the receiving
//! side, then the sending side. Stopping goes the other way round: intake, drain, sync, cursors, close.

#[cfg(feature = "server")]
mod api;
mod backup;
mod builder;
mod directory;
mod handle;
mod health;
mod peers;
mod reload;
mod sinks;
mod trees;

#[cfg(feature = "server")]
pub(crate) use backup::{BackupList, check, restore};
pub use builder::ClusterBuilder;
pub use handle::Cluster;
pub use reload::Reloaded;
pub use sinks::SinkOptions;
