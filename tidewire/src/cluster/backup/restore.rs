//! Checks a backup, or restores it into a new data directory.

use std::collections::BTreeSet;
use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::disk::{Disk, OpenMode, RealDisk, read_whole};
use tidewire_core::error::{Error, ErrorKind, StorageError, StorageErrorKind};
use tidewire_core::id::{Lsn, SeedNumber, TreeName};
use tidewire_core::meta::{MetaChange, MetaStore, RedbMeta};
use tidewire_core::sink::restored_sinks;
use tidewire_core::tree::{RestoredTree, settle_restored};
use tidewire_core::wal::file::LogFiles;

use super::RESTORED;
use super::chunks::in_pieces;
use super::list::{BackupFile, BackupList, LIST};
use super::target::{RestoreTarget, unwritable};

impl BackupList {
    /// Reads the list of a backup.
    ///
    /// # Errors
    /// `NotFound` if there is none: the backup is not whole, or there is no backup. `Corrupt` if it is damaged.
    pub(crate) fn read(disk: &dyn Disk, backup: &Path) -> Result<Self, Error> {
        let path = backup.join(LIST);
        let text = read_whole(disk, &path).map_err(|error| {
            let said = format!("{}: no complete backup found: cannot read {LIST}", backup.display());
            Error::new(ErrorKind::NotFound, said).with_source(error)
        })?;
        Self::decode(&String::from_utf8_lossy(&text)).map_err(|what| damaged(&path, &what))
    }
}

fn damaged(path: &Path, what: &str) -> Error {
    Error::new(ErrorKind::Corrupt, format!("{}: {what}", path.display()))
}

/// Reads all files of a backup, and compares their checksums.
///
/// # Errors
/// `Corrupt`, with the name of the first file that is damaged or missing.
pub(crate) fn check(disk: &dyn Disk, backup: &Path, list: &BackupList) -> Result<(), Error> {
    list.files.iter().try_for_each(|file| check_file(disk, backup, file))
}

/// Reads one file of a backup and verifies its checksum.
///
/// # Errors
/// Fails like [`check`].
pub(super) fn check_file(disk: &dyn Disk, backup: &Path, file: &BackupFile) -> Result<(), Error> {
    read(disk, backup, file, |_, _| Ok(()))
}

/// Reads a file of a backup piece by piece.
fn read(
    disk: &dyn Disk,
    backup: &Path,
    stored: &BackupFile,
    mut take: impl FnMut(&[u8], u64) -> io::Result<()>,
) -> Result<(), Error> {
    let path = stored.path(backup);
    let unread = |error: io::Error| {
        let said = format!("{} ({}) cannot be read or copied", path.display(), stored.place);
        let kind =
            if error.kind() == io::ErrorKind::NotFound { ErrorKind::Corrupt } else { ErrorKind::Unavailable };
        Error::new(kind, said).with_source(error)
    };
    let file = disk.open(&path, OpenMode::Read).map_err(unread)?;
    let sum = in_pieces(stored.bytes, |buffer, at| file.read_at(buffer, at), &mut take);
    let sum = match sum {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => None,
        read => Some(read.map_err(unread)?),
    };
    let has_more = file.read_at(&mut [0], stored.bytes).map_err(unread)? > 0;
    if sum == Some(stored.sum) && !has_more {
        return Ok(());
    }
    Err(damaged(
        &path,
        &format!("{} is damaged in this backup: its checksum or length is wrong", stored.place),
    ))
}

/// Creates a data directory from a backup. No node starts on the directory until it is complete.
///
/// Unless `alone` is set, a site that starts on it accepts no writes until it has caught up with its peers.
///
/// # Errors
/// Returns `Conflict` if the directory is not empty or is in use, `Corrupt` if the backup is damaged, and `Unavailable` if a file
/// cannot be written.
pub(crate) async fn restore(
    disk: &dyn Disk,
    backup: &Path,
    data_dir: &Path,
    alone: bool,
) -> Result<BackupList, Error> {
    let list = BackupList::read(disk, backup)?;
    let target = RestoreTarget::prepare(disk, data_dir)?;
    let copied = copy_files(disk, backup, &list, &target.dir, alone).await;
    if let Err(error) = copied.and_then(|()| target.commit().map_err(|error| unwritable(data_dir, error))) {
        target.abandon();
        return Err(error);
    }
    Ok(list)
}

/// Writes the files of a backup into the directory `made`.
async fn copy_files(
    disk: &dyn Disk,
    backup: &Path,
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
        read(disk, backup, file, |bytes, at| copy.write_all_at(&mut [IoSlice::new(bytes)], at))?;
        copy.sync_data().and_then(|()| disk.sync_dir(folder)).map_err(failed)?;
    }
    let trees = settle_trees(made, list)?;
    restore_meta(disk, backup, list, (&made.join("meta.redb"), &trees), alone).await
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
    disk: &dyn Disk,
    backup: &Path,
    list: &BackupList,
    (path, trees): (&Path, &[(TreeName, RestoredTree)]),
    alone: bool,
) -> Result<(), Error> {
    let entries = read_meta(disk, backup, list)?;
    let mut changes: Vec<MetaChange> =
        entries.iter().map(|(key, value)| MetaChange::put(key.clone(), value.clone())).collect();
    for (tree, restored) in trees {
        changes.extend(restored_sinks(&entries, tree, restored)?);
    }
    if !alone {
        changes.push(MetaChange::put(RESTORED, "1"));
    }
    let meta = RedbMeta::open(path)?;
    meta.commit(changes).await?;
    Ok(meta.close().await?)
}

/// Reads the metadata entries of a backup.
pub(super) fn read_meta(
    disk: &dyn Disk,
    backup: &Path,
    list: &BackupList,
) -> Result<Vec<(String, Bytes)>, Error> {
    let stored = list.files.iter().find(|file| file.place == "META");
    let stored = stored.ok_or_else(|| damaged(&backup.join(LIST), "the backup lists no metadata file"))?;
    let mut bytes = Vec::new();
    read(disk, backup, stored, |piece, _| {
        bytes.extend_from_slice(piece);
        Ok(())
    })?;
    decode_meta(&bytes).ok_or_else(|| damaged(&stored.path(backup), "the metadata is truncated"))
}

pub(super) fn decode_meta(mut bytes: &[u8]) -> Option<Vec<(String, Bytes)>> {
    let mut part = || {
        let (length, rest) = bytes.split_first_chunk()?;
        let (part, rest) = rest.split_at_checked(usize::try_from(u32::from_le_bytes(*length)).ok()?)?;
        bytes = rest;
        Some(Bytes::copy_from_slice(part))
    };
    let mut parts = Vec::new();
    while let Some(key) = part() {
        parts.push((String::from_utf8(key.to_vec()).ok()?, part()?));
    }
    bytes.is_empty().then_some(parts)
}
