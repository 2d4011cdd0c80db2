//! `site export`, which turns a cluster in a store back into an ordinary data directory.
//!
//! The directory stays a node's directory until the descriptor says that the cluster has left. At no time can the site
//! therefore run both with and without the store.

use std::path::Path;

use tidewire_core::clock::CeilingStore;
use tidewire_core::disk::OpenMode;
use tidewire_core::error::Error;
use tidewire_core::id::Hlc;
use tidewire_core::meta::{MetaChange, StoredCeiling, keys};

use super::{MetaOpener, find_exported, still_running};
use crate::checkpoint::{META, disk_error, forget_stored};
use crate::journaled::{Contents, LocalDir, list_files};
use crate::node::config::NodeConfig;
use crate::node::directory::{
    DirectoryKind, NODE, NodeDirectory, NodeRecord, UnfinishedCommand, refused, remove_file, write_layout,
};
use crate::node::last_copy::check_store_has_copy;
use crate::node::rebuild::Checkpoint;
use crate::node::view::TransferSummary;
use crate::protocol::Claim;

/// Writes the cluster to `target` as an ordinary data directory, and marks it as exported, so that no node can take it
/// over anymore. Its other objects stay in the store until they are reclaimed.
///
/// All nodes must be stopped. `target` must be empty, or the directory of one of them. If the command is interrupted,
/// run it again.
///
/// # Errors
/// Returns `Conflict` if a node is serving the cluster, `Refused` if `target` holds other data or the cluster was
/// exported before, and `Corrupt` if an object is missing or damaged. Also fails if the store or the disk does.
pub async fn export(
    config: &NodeConfig,
    target: &Path,
    open_meta: MetaOpener<'_>,
) -> Result<TransferSummary, Error> {
    // A mistyped location must fail before the directory is created.
    let place = config.journal_place();
    place.read().await?.ok_or_else(|| place.no_site())?;
    let directory = NodeDirectory::lock(config, target).await?;
    match directory.kind() {
        DirectoryKind::Ordinary(_) => {
            return Err(refused(target, "already holds data; use an empty directory"));
        }
        DirectoryKind::Node(NodeRecord {
            memory,
            unfinished: Some(UnfinishedCommand::Export { epoch, layout }),
            ..
        }) => {
            let found = find_exported(&place, &config.stores.all()).await?;
            if let Some(exported) = found.filter(|found| (found.boot, found.epoch) == (memory.boot, epoch)) {
                finish(&directory, layout).await?;
                return Ok(TransferSummary { trees: exported.trees, ..TransferSummary::default() });
            }
        }
        _ => {}
    }
    let mut claim = claim_stopped(config, &directory).await?;
    let (summary, layout) = match write_directory(config, &directory, &mut claim, open_meta).await {
        Ok(written) => written,
        Err(error) => {
            // If this fails too, the claim expires after one lease.
            let _released = claim.release().await;
            return Err(error);
        }
    };
    let unfinished = |error: Error| error.reworded(format!("{error}; run the same command again to finish"));
    claim.mark_exported().await.map_err(unfinished)?;
    finish(&directory, layout).await.map_err(unfinished)?;
    Ok(summary)
}

/// Claims the cluster, unless a node shows a sign of life.
async fn claim_stopped(config: &NodeConfig, directory: &NodeDirectory) -> Result<Claim, Error> {
    let (mut standby, mut first_revision) =
        (directory.standby(config.journal_place(), config.protocol()), None);
    loop {
        let seen = standby.poll().await?;
        directory.check(&seen.place, &seen.descriptor)?;
        let has_changed = *first_revision.get_or_insert(seen.descriptor.revision) != seen.descriptor.revision;
        if let Some(owner) = seen.descriptor.owner.as_ref().filter(|_| has_changed) {
            return Err(still_running(&seen.place, &owner.node));
        }
        if let Some(claim) = standby.claim().await? {
            return Ok(claim);
        }
    }
}

/// Writes everything but `VERSION`, and returns the layout that the directory needs.
async fn write_directory(
    config: &NodeConfig,
    directory: &NodeDirectory,
    claim: &mut Claim,
    open_meta: MetaOpener<'_>,
) -> Result<(TransferSummary, String), Error> {
    let (place, descriptor) = (claim.place(), claim.previous().clone());
    let checkpoint = Checkpoint::find(&place, &descriptor, &config.stores.all(), &config.random).await?;
    check_store_has_copy(directory, (&place, &descriptor), &checkpoint, claim.mark(), &config.limits.memory)
        .await?;
    directory.adopt(&place, &descriptor).await?;
    // Afterwards there is no store to fetch a damaged file from, so verify all of them.
    directory.change(forget_stored).await?;
    let dir = directory.access().await?;
    let transferred_bytes = checkpoint.download(&dir).await?;
    let metadata = checkpoint.replay(&dir, claim.journals()).await?;
    let summary = config.tasks.blocking(move || sync_all(&dir)).await??;

    let has_features = metadata.keys().any(|key| keys::FEATURES.contains(key));
    let layout = if has_features { "2" } else { "1" }.to_owned();
    let meta = open_meta(directory.root())?;
    let mut changes: Vec<_> =
        meta.list("").await?.into_iter().map(|(key, _)| MetaChange::delete(key)).collect();
    changes.extend(metadata.into_iter().map(|(key, value)| MetaChange::put(key, value)));
    meta.commit(changes).await?;
    let clock = StoredCeiling::new(meta);
    clock.store(Hlc::new(descriptor.ceiling)).await?;
    clock.store_accepted(Hlc::new(descriptor.accepted)).await?;

    let unfinished = UnfinishedCommand::Export { epoch: claim.epoch(), layout: layout.clone() };
    directory.mark(descriptor.boot, descriptor.revision, Some(unfinished)).await?;
    Ok((TransferSummary { transferred_bytes, ..summary }, layout))
}

/// Makes all files durable, and counts them. Blocks.
fn sync_all(dir: &LocalDir) -> Result<TransferSummary, Error> {
    let mut summary = TransferSummary::default();
    for file in list_files(dir)? {
        let path = dir.root.join(&file.path);
        let synced = dir.disk.open(&path, OpenMode::Write).and_then(|file| file.sync_data());
        let synced = synced.and_then(|()| dir.disk.sync_dir(path.parent().unwrap_or(&dir.root)));
        synced.map_err(|error| disk_error("sync", &path, error))?;
        summary.trees.extend(file.path.split('/').nth(1).map(str::to_owned));
        summary.total_bytes += match file.contents {
            Contents::Small(bytes) => bytes.len() as u64,
            Contents::AppendOnly { length, .. } => length,
        };
    }
    summary.trees.dedup();
    Ok(summary)
}

/// Turns the node's directory into an ordinary one.
async fn finish(directory: &NodeDirectory, layout: String) -> Result<(), Error> {
    let finished = directory.change(move |dir| {
        forget_stored(dir)?;
        remove_file(dir, META)?;
        write_layout(dir, &layout)?;
        remove_file(dir, NODE)
    });
    finished.await
}
