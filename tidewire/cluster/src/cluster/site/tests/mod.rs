//! Tests of clusters on nodes, with stores, disks and links in memory.

mod features;
mod lifecycle;
mod limits;
mod notices;
mod operations;
mod parts;
mod rig;
#[cfg(feature = "server")]
mod sources;
