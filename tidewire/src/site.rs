//! Runs a site on several nodes that share a store.

pub use tidewire_site::store::{Latency, Store, StoreError, Swapped, Tag};

pub use crate::cluster::site::{InitOptions, SiteNode, SiteTransfer};
