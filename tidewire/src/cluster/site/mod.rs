//! Runs a cluster on a node of a site that is kept in a store.

mod outline;

pub use outline::{InitOptions, SiteNode, SiteTransfer};
