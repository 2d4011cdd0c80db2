//! Opens a tree of a backup as a site.

use std::path::Path;
use std::sync::Arc;

use tidewire_core::disk::Disk;
use tidewire_core::error::Error;

use super::Cluster;
use crate::cluster::backup::{BackupSource, restore_tree};

/// Restores one tree into the empty directory `dir`, and opens it as an isolated site that accepts no writes.
///
/// # Errors
/// Returns `NotFound` if the backup lacks the tree. Otherwise fails like [`restore`](crate::cluster::backup::restore).
pub async fn open_backup(
    disk: Arc<dyn Disk>,
    backup: &dyn BackupSource,
    tree: &str,
    dir: &Path,
) -> Result<Cluster, Error> {
    let config = restore_tree(disk.clone(), backup, tree, dir).await?;
    Cluster::builder(config).disk(disk).isolated(true).accept_clock(true).open().await
}
