//! The public interface of nodes.

use std::path::Path;
use std::sync::Arc;

use tidewire_core::error::Error;
use tidewire_core::metrics::Metrics;
use tidewire_site::store::Store;

use crate::cluster::{Cluster, ClusterBuilder};
use crate::config::ClusterConfig;
use crate::status::{Health, NodeList, NodeOwner, NodeRole, NodeStatus};

/// One node of a site that is kept in a store. It outlives each [`Cluster`] that it opens. Cloning is cheap.
#[derive(Clone)]
pub struct SiteNode;

impl SiteNode {
    /// Stands by until this node owns the site, and then opens it. Dropping the future cancels it.
    pub async fn acquire(&self) -> Result<Cluster, Error> {
        todo!()
    }
    /// Returns what this node is doing.
    pub fn role(&self) -> NodeRole {
        todo!()
    }
    /// Returns the node that owns the site, which may be this one.
    pub fn owner(&self) -> Option<NodeOwner> {
        todo!()
    }
    /// Returns a future that completes when the role or the owner may have changed after this call.
    pub fn changed(&self) -> impl Future<Output = ()> + Send + 'static {
        async { todo!() }
    }
    /// Returns the state of this node.
    pub fn status(&self) -> NodeStatus {
        todo!()
    }
    /// Returns the health of this node while it stands by.
    pub fn health(&self) -> Health {
        todo!()
    }
    /// Updates and returns the node's metrics.
    pub fn metrics(&self) -> &Metrics {
        todo!()
    }
    /// Returns the store that holds the site's descriptor now.
    pub fn store(&self) -> Arc<dyn Store> {
        todo!()
    }
    /// Replaces the configuration with which the next cluster opens, and returns the keys that need a restart.
    pub fn reload(&self, _config: ClusterConfig) -> Result<Vec<String>, Error> {
        todo!()
    }
}

/// The options of [`ClusterBuilder::init_site`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InitOptions {
    /// Adopts a site that was copied into the store from another place. This counts as a restore.
    pub from_copy: bool,
}

/// The data that a command has copied or deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct SiteTransfer {
    /// The location of the store.
    pub location: String,
}

impl ClusterBuilder {
    /// Sets the store that `site.store` names.
    pub fn store(self, _store: Arc<dyn Store>) -> Self {
        todo!()
    }
    /// Sets the store called `name`, in place of `[stores.NAME]`.
    pub fn named_store(self, _name: impl Into<String>, _store: Arc<dyn Store>) -> Self {
        todo!()
    }
    /// Locks the data directory, checks the store, and returns a node that does not stand by yet.
    pub async fn node(self) -> Result<SiteNode, Error> {
        todo!()
    }
    /// Creates the site in its store, from an empty or stopped data directory.
    pub async fn init_site(self, _options: InitOptions) -> Result<SiteTransfer, Error> {
        todo!()
    }
    /// Takes the site out of its store, and writes an ordinary data directory.
    pub async fn export_site(self, _data_dir: &Path) -> Result<SiteTransfer, Error> {
        todo!()
    }
    /// Reads the site's nodes from the store.
    pub async fn list_nodes(self) -> Result<NodeList, Error> {
        todo!()
    }
}

impl Cluster {
    /// Returns the node on which this cluster runs, or `None` without `[site]`.
    pub fn node(&self) -> Option<SiteNode> {
        todo!()
    }
    /// Waits until this node has lost or given up the site and the cluster has stopped, and returns the reason.
    pub async fn resigned(&self) -> Error {
        todo!()
    }
    /// Checks that this node still holds the lease. Call it after reading.
    pub async fn check_lease(&self) -> Result<(), Error> {
        todo!()
    }
    /// Stops cleanly, and leaves the site to the node `to`, or to any standby.
    pub async fn hand_over(&self, _to: Option<&str>) -> Result<(), Error> {
        todo!()
    }
    /// Uploads a checkpoint now.
    pub async fn checkpoint(&self) -> Result<(), Error> {
        todo!()
    }
    /// Reads the site's nodes from the store.
    pub async fn nodes(&self) -> Result<NodeList, Error> {
        todo!()
    }
    /// Moves the site to the store called `to`.
    pub async fn move_store(&self, _to: &str) -> Result<SiteTransfer, Error> {
        todo!()
    }
    /// Deletes the site's objects from the store `name`, from which it has moved.
    pub async fn reclaim_store(&self, _name: &str) -> Result<SiteTransfer, Error> {
        todo!()
    }
}
