//! Restores a backup into a new data directory.

use std::collections::BTreeSet;
use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::disk::{Disk, OpenMode, RealDisk};
use tidewire_core::error::{Error, StorageError, StorageErrorKind};
use tidewire_core::id::{Lsn, SeedNumber, TreeName};
use tidewire_core::meta::{MetaChange, MetaStore, RedbMeta, keys};
use tidewire_core::sink::restored_sinks;
use tidewire_core::tree::{RestoredTree, settle_restored};
use tidewire_core::wal::file::LogFiles;

use super::list::BackupList;
use super::reader::{read_file, read_meta, unless_replaced};
use super::storage::BackupSource;
use super::target::{RestoreTarget, unwritable};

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

/// Writes the files of a backup into the directory `made`.
async fn copy_files(
    disk: &dyn Disk,
    backup: &dyn BackupSource,
    list: &BackupList,
    made: &Path,
    alone: bool,
) -> Result<(), Error> {
    let failed = |error| unwritable(made, error);
    for file in list.files.iter().filter(|file| file.place != "META") {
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
    let tree_of = |place: &str| Some(place.strip_prefix("trees/")?.split_once('/')?.0.to_owned());
    let trees: BTreeSet<String> = list.files.iter().filter_map(|file| tree_of(&file.place)).collect();
    let settled = trees.iter().map(|tree| {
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
