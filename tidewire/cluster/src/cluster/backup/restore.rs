//! Restores a backup into a new data directory.

use std::collections::BTreeSet;
use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::cursors::{PEER, SINK};
use tidewire_core::disk::{Disk, OpenMode, RealDisk};
use tidewire_core::error::{Error, ErrorKind, StorageError, StorageErrorKind};
use tidewire_core::id::{Lsn, SeedNumber, TreeName};
use tidewire_core::meta::{MetaChange, MetaStore, RedbMeta, keys};
use tidewire_core::sink::restored_sinks;
use tidewire_core::tree::{RestoredTree, VALUES_DIR, settle_restored};
use tidewire_core::wal::file::LogFiles;

use super::coverage::TreeCoverage;
use super::list::BackupList;
use super::reader::{read_file, read_meta, unless_replaced};
use super::storage::BackupSource;
use super::target::{RestoreTarget, unwritable};

use crate::config::{ClusterConfig, TreeConfig, ValueStorage};

/// Creates a data directory from a backup. No node starts on the directory until it is complete.
///
/// Unless `alone` is set, a site that starts on it accepts no writes until it has caught up with its peers.
///
/// # Errors
/// Returns `Conflict` if the directory is not empty or is in use, `Corrupt` if the backup is damaged, and `Unavailable` if a file
/// cannot be written.
pub async fn restore(
    disk: &dyn Disk,
    backup: &dyn BackupSource,
    data_dir: &Path,
    alone: bool,
) -> Result<BackupList, Error> {
    let list = BackupList::read(backup).await?;
    let target = RestoreTarget::prepare(disk, data_dir)?;
    let copied = copy_files(disk, backup, &list, &target.dir, alone).await;
    if let Err(error) = copied.and_then(|()| target.commit().map_err(|error| unwritable(data_dir, error))) {
        target.abandon();
        return Err(unless_replaced(backup, Some(&list), error).await);
    }
    Ok(list)
}

/// Copies one tree of a backup into `dir`, and returns a configuration with which a site can open it.
pub(in crate::cluster) async fn restore_tree(
    disk: Arc<dyn Disk>,
    backup: &dyn BackupSource,
    tree: &str,
    dir: &Path,
) -> Result<ClusterConfig, Error> {
    let whole = BackupList::read(backup).await?;
    if !whole.trees().contains(tree) {
        let message = format!(
            "{} has no tree {tree:?}; its trees are {:?}",
            backup.location(),
            Vec::from_iter(whole.trees())
        );
        return Err(Error::new(ErrorKind::NotFound, message));
    }
    let mut list = whole.clone();
    list.files.retain(|file| file.tree().is_none_or(|name| name == tree));
    if let Err(error) = copy_files(disk.as_ref(), backup, &list, dir, false).await {
        return Err(unless_replaced(backup, Some(&whole), error).await);
    }
    // A backup has no configuration file, so the files supply the settings that matter for reading.
    let (mut config, files) = (ClusterConfig::new(list.cluster, dir), dir.join("trees").join(tree));
    config.trees = vec![TreeConfig {
        partitions: LogFiles::open(disk.clone(), &files.join("wal"))?.manifest().partitions,
        values: files.join(VALUES_DIR).exists().then_some(ValueStorage::Disk),
        ..TreeConfig::new(tree)
    }];
    Ok(config)
}

/// Names the peers, sinks and sources that the metadata of a backup knows, as in `peer us-east`.
///
/// # Errors
/// Fails if the metadata cannot be read.
pub async fn stored_contacts(
    backup: &dyn BackupSource,
    list: &BackupList,
) -> Result<BTreeSet<String>, Error> {
    let families = [(&keys::PEER, PEER), (&keys::SINK_SETTINGS, SINK), (&keys::SOURCE_PAUSED, "source ")];
    let contact = |key: &str| {
        let name = key.rsplit('/').next()?;
        // The peers and sinks of the configuration file leave only their positions.
        if keys::CURSOR.contains(key) && (name.starts_with(PEER) || name.starts_with(SINK)) {
            return Some(name.to_owned());
        }
        families.iter().find(|(family, _)| family.contains(key)).map(|(_, kind)| format!("{kind}{name}"))
    };
    Ok(read_meta(backup, list).await?.iter().filter_map(|(key, _)| contact(key)).collect())
}

/// Writes the files of a backup into the directory `made`.
async fn copy_files(
    disk: &dyn Disk,
    backup: &dyn BackupSource,
    list: &BackupList,
    made: &Path,
    alone: bool,
) -> Result<(), Error> {
    let failed = |error| unwritable(made, error);
    for file in
        list.files.iter().filter(|file| file.place != "META" && !file.place.ends_with(TreeCoverage::FILE))
    {
        let path = made.join(&file.place);
        let folder = path.parent().unwrap_or(made);
        disk.create_dir_all(folder).map_err(failed)?;
        let copy = disk.open(&path, OpenMode::CreateNew).map_err(failed)?;
        let write = |bytes: &[u8], at: u64| copy.write_all_at(&mut [IoSlice::new(bytes)], at).map_err(failed);
        read_file(backup, file, write).await?;
        copy.sync_data().and_then(|()| disk.sync_dir(folder)).map_err(failed)?;
    }
    let trees = settle_trees(made, list)?;
    restore_meta(backup, list, (&made.join("meta.redb"), &trees), alone).await
}

/// Finds the end of each tree's log. Sinks and readers may have positions past it, in records that the backup lacks.
fn settle_trees(made: &Path, list: &BackupList) -> Result<Vec<(TreeName, RestoredTree)>, Error> {
    let disk: Arc<dyn Disk> = Arc::new(RealDisk);
    let settled = list.trees().into_iter().map(|tree| {
        let restored = match settle_tree(&disk, &made.join("trees").join(tree)) {
            // The server reports the damage when it starts. Until then, no position is valid.
            Err(error) if error.kind() == StorageErrorKind::Corrupt => {
                RestoredTree { end: Lsn::ZERO, seeds: (SeedNumber::ZERO, SeedNumber::ZERO) }
            }
            restored => restored?,
        };
        Ok((TreeName::new(tree)?, restored))
    });
    settled.collect()
}

fn settle_tree(disk: &Arc<dyn Disk>, dir: &Path) -> Result<RestoredTree, StorageError> {
    let log = LogFiles::open(disk.clone(), &dir.join("wal"))?;
    settle_restored(disk, dir, log.manifest().incarnation, log.end()?, SystemClock.now_millis())
}

async fn restore_meta(
    backup: &dyn BackupSource,
    list: &BackupList,
    (path, trees): (&Path, &[(TreeName, RestoredTree)]),
    alone: bool,
) -> Result<(), Error> {
    let entries = read_meta(backup, list).await?;
    let mut changes: Vec<MetaChange> =
        entries.iter().map(|(key, value)| MetaChange::put(key.clone(), value.clone())).collect();
    for (tree, restored) in trees {
        changes.extend(restored_sinks(&entries, tree, restored)?);
    }
    changes.push(if alone {
        MetaChange::put(keys::RESTORE_END.key(), "")
    } else {
        MetaChange::put(keys::RESTORED.key(), "1")
    });
    let meta = RedbMeta::open(path)?;
    meta.commit(changes).await?;
    Ok(meta.close().await?)
}
