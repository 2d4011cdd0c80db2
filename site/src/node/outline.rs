//! The public interface of a node.

use std::path::Path;
use std::sync::Arc;

use tidewire_core::clock::CeilingStore;
use tidewire_core::disk::Disk;
use tidewire_core::error::Error;
use tidewire_core::id::{BootId, ClusterId};
use tidewire_core::latest::Follower;
use tidewire_core::meta::MetaStore;

use super::{ClusterSummary, NodeConfig, NodeView, SiteStores, StandbyNote};

/// The content of `VERSION` in a node's data directory.
pub const NODE_LAYOUT: &str = "3";

/// One process of a site. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Node;

impl Node {
    /// Creates a node. It does nothing until [`acquire`](Self::acquire) is called.
    pub fn new(config: NodeConfig) -> Self {
        todo!()
    }
    /// Stands by until this node has taken the cluster over. Dropping the future cancels it.
    pub async fn acquire(&self) -> Result<Ownership, Error> {
        todo!()
    }
    /// Returns the current view.
    pub fn view(&self) -> NodeView {
        todo!()
    }
    /// Follows the view.
    pub fn follow(&self) -> Follower<NodeView> {
        todo!()
    }
    /// Replaces the checksum of the shared settings, after a reload.
    pub fn set_settings_checksum(&self, checksum: u64) {
        todo!()
    }
    /// Makes more stores known, after a reload.
    pub fn set_other_stores(&self, stores: Vec<crate::store::NamedStore>) {
        todo!()
    }
    /// Reads the standbys' notes from the store.
    pub async fn standbys(&self) -> Result<Vec<StandbyNote>, Error> {
        todo!()
    }
    /// Reads the descriptor of another cluster in the same stores.
    pub async fn read_cluster(&self, cluster: &ClusterId) -> Result<ClusterSummary, Error> {
        todo!()
    }
    /// Deletes the cluster's objects from a store that it has moved away from.
    pub async fn reclaim(&self, store: &str) -> Result<u64, Error> {
        todo!()
    }
    /// Removes the node's note, ends its tasks and unlocks its directory.
    pub async fn close(&self) {
        todo!()
    }
}

/// One period in which a node owns the cluster. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Ownership;

impl Ownership {
    /// Returns the disk that the cluster must use.
    pub fn disk(&self) -> Arc<dyn Disk> {
        todo!()
    }
    /// Returns the cluster's metadata.
    pub fn meta(&self) -> Arc<dyn MetaStore> {
        todo!()
    }
    /// Returns the store of the clock's ceiling.
    pub fn ceiling(&self) -> Arc<dyn CeilingStore> {
        todo!()
    }
    /// Returns the boot id that all nodes use for links.
    pub fn boot_id(&self) -> BootId {
        todo!()
    }
    /// Records that the cluster is open.
    pub fn opened(&self) {
        todo!()
    }
    /// Releases the cluster after it failed to open, and delays the next claim.
    pub async fn open_failed(&self, error: &Error) {
        todo!()
    }
    /// Stores a checkpoint.
    pub async fn checkpoint(&self) -> Result<(), Error> {
        todo!()
    }
    /// Ends the ownership as a crash would.
    pub fn resign(&self, reason: Error) {
        todo!()
    }
    /// Waits until the ownership has ended, and returns the reason.
    pub async fn resigned(&self) -> Error {
        todo!()
    }
    /// Hands the stopped cluster over, to the node `to` or to any node.
    pub async fn release(&self, to: Option<&str>) -> Result<(), Error> {
        todo!()
    }
    /// Moves the cluster to the store named `store`, with its pieces in `files` or in the same store.
    pub async fn move_to(&self, store: &str, files: Option<&str>) -> Result<(), Error> {
        todo!()
    }
}

/// What a command has copied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransferSummary {
    /// The names of the trees.
    pub trees: Vec<String>,
    /// The total size of the files.
    pub total_bytes: u64,
    /// The bytes that had to be transferred.
    pub transferred_bytes: u64,
}

/// Opens the metadata of an ordinary data directory, whose root it is given. The directory is locked at that time.
pub type MetaOpener<'a> = &'a (dyn Fn(&Path) -> Result<Arc<dyn MetaStore>, Error> + Send + Sync);

/// Creates the cluster in its store from an empty or stopped data directory, and converts that directory.
pub async fn init(config: &NodeConfig, open_meta: MetaOpener<'_>) -> Result<TransferSummary, Error> {
    todo!()
}
/// Uploads the immutable files of a running server.
pub async fn prepare(config: &NodeConfig) -> Result<TransferSummary, Error> {
    todo!()
}
/// Adopts a copy of the cluster's objects. This counts as a restore.
pub async fn init_from_copy(config: &NodeConfig, alone: bool) -> Result<TransferSummary, Error> {
    todo!()
}
/// Ends the cluster's life in the store, and writes an ordinary data directory at `target`.
pub async fn export(
    config: &NodeConfig,
    target: &Path,
    open_meta: MetaOpener<'_>,
) -> Result<TransferSummary, Error> {
    todo!()
}
/// Reads a cluster's descriptor, following moves.
pub async fn read_cluster(stores: &SiteStores, cluster: &ClusterId) -> Result<ClusterSummary, Error> {
    todo!()
}
