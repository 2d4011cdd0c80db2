//! [`recover`], which creates a site again after its store has lost data, and what its two methods share.
//!
//! The result may lack writes that peers, sinks and readers have seen, so it counts as a restore.

use serde::{Deserialize, Serialize};
use tidewire_core::error::Error;
use tidewire_core::id::TreeName;
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::sink::restored_sinks;
use tidewire_core::tree::{discard_snapshots_past, settle_restored};
use tidewire_core::wal::TreeFile;
use tidewire_core::wal::file::LogFiles;

use super::copies::recover_from_copy;
use super::last_owner::recover_from_node;
use crate::checkpoint::{TREES, disk_error, metadata_file};
use crate::journaled::{CutFile, LocalDir, Metadata, list_files};
use crate::node::config::NodeConfig;
use crate::node::directory::remove_file;
use crate::node::view::TransferSummary;

/// The data from which a site is created again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RecoverySource {
    /// The objects in the configured store, which may be a copy. The data directory must be empty.
    Copy,
    /// The data directory of the node that owned the site last. The configured store must be empty.
    Node,
}

/// The options of a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveryOptions {
    /// The data to start from.
    pub source: RecoverySource,
    /// Accepts writes without waiting for peers. No other site may have newer writes than the source.
    pub alone: bool,
    /// Continues although acknowledged writes are known to be lost. The journal of a copy is cut at its first gap, and
    /// the directory of a node is used even if another node has owned the site since, or if its logs have to be cut.
    pub accept_loss: bool,
}

impl RecoveryOptions {
    /// Returns the options for a recovery that waits for peers, and refuses a source that is known to lack writes.
    pub fn new(source: RecoverySource) -> Self {
        Self { source, alone: false, accept_loss: false }
    }
}

/// The part of a journal that a recovery has given up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DiscardedSlots {
    /// The name of the first slot that was missing or damaged.
    pub first_object: String,
    /// The number of slots from that one on, whether they still exist or not.
    pub slots: u64,
}

/// The result of a recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Recovery {
    /// The files of the new site.
    pub transfer: TransferSummary,
    /// The slots that were discarded, if the journal had a gap.
    pub discarded: Option<DiscardedSlots>,
    /// Whether the files come from an owner that crashed, so that they may lack its last writes.
    pub is_after_crash: bool,
}

impl Recovery {
    pub(super) fn of(transfer: TransferSummary) -> Self {
        Self { transfer, discarded: None, is_after_crash: false }
    }
}

/// Creates a cluster again, as a restore. All of its nodes must be stopped.
///
/// The cluster gets a new boot id, so the directories of its former nodes are never overwritten with it. If the command
/// is interrupted, run it again.
///
/// # Errors
/// - `NotFound` if the store holds no copy, and `Conflict` if a node is serving the cluster or the store is not empty.
/// - `Refused` if the data directory does not suit the source.
/// - `Corrupt` if the source is incomplete or damaged. Also fails if the store or the disk does.
pub async fn recover(config: &NodeConfig, options: RecoveryOptions) -> Result<Recovery, Error> {
    match options.source {
        RecoverySource::Copy => Box::pin(recover_from_copy(config, options)).await,
        RecoverySource::Node => Box::pin(recover_from_node(config, options)).await,
    }
}

/// Adopts the copy of a cluster in the configured stores. This is [`recover`] with [`RecoverySource::Copy`].
///
/// # Errors
/// Fails like [`recover`].
pub async fn init_from_copy(config: &NodeConfig, alone: bool) -> Result<TransferSummary, Error> {
    let options = RecoveryOptions { alone, ..RecoveryOptions::new(RecoverySource::Copy) };
    Ok(recover(config, options).await?.transfer)
}

/// Changes the trees and the metadata as the restore of a backup does, and returns the files to upload. Blocks.
pub(super) fn settle(
    dir: &LocalDir,
    metadata: &mut Metadata,
    now_ms: u64,
    alone: bool,
) -> Result<Vec<CutFile>, Error> {
    let entries: Vec<_> = metadata.clone().into_iter().collect();
    for file in list_files(dir)? {
        let tree = file.path.strip_suffix("/wal/MANIFEST").and_then(|path| path.rsplit('/').next());
        let Some(tree) = tree.map(TreeName::new).transpose()? else { continue };
        let tree_dir = dir.root.join(TREES).join(tree.as_str());
        remove_file(dir, &format!("{TREES}/{tree}/{}", TreeFile::RunHistory.path()))
            .map_err(|error| disk_error("remove the run history in", &tree_dir, error))?;
        let log = LogFiles::open(dir.disk.clone(), &tree_dir.join("wal"))?;
        let (incarnation, end) = (log.manifest().incarnation, log.end()?);
        discard_snapshots_past(&dir.disk, &tree_dir, incarnation, end)?;
        let restored = settle_restored(&dir.disk, &tree_dir, incarnation, end, now_ms)?;
        for change in restored_sinks(&entries, &tree, &restored)? {
            if let MetaChange::Put { key, value } = change {
                metadata.insert(key, value);
            }
        }
    }
    if alone {
        metadata.remove(keys::RESTORED.key());
    } else {
        metadata.insert(keys::RESTORED.key().to_owned(), "1".into());
    }
    let mut files = list_files(dir)?;
    files.push(metadata_file(metadata));
    Ok(files)
}
