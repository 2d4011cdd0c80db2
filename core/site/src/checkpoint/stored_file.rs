//! The local file `STORED`, which lists the pieces that are synced on this disk.
//!
//! It only saves time: pieces that it does not list are compared with the local files by their checksums. It lists
//! segments and snapshots, because the other files are small and are rewritten in place. All functions block.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use tidewire_core::disk::{OpenMode, read_whole, write_atomically};

use super::layout::is_append_only;
use super::list::CheckpointList;
use crate::journaled::LocalDir;

const STORED: &str = "STORED";

/// Reads `STORED`. A missing or damaged file lists nothing.
pub(super) fn load_stored(dir: &LocalDir) -> CheckpointList {
    let bytes = read_whole(dir.disk.as_ref(), &dir.root.join(STORED)).unwrap_or_default();
    CheckpointList::decode(&bytes).unwrap_or_default()
}

/// Records that the segments and snapshots of `list` are synced.
pub(crate) fn record_stored(dir: &LocalDir, list: &CheckpointList) -> io::Result<()> {
    let mut list = list.clone();
    list.files.retain(|path, _| is_append_only(path));
    if load_stored(dir) == list {
        return Ok(());
    }
    write_atomically(dir.disk.as_ref(), &dir.root.join(STORED), list.encode().as_bytes())
}

/// Removes `STORED`, so that the next download verifies every file.
pub(crate) fn forget_stored(dir: &LocalDir) -> io::Result<()> {
    match dir.disk.remove(&dir.root.join(STORED)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| dir.disk.sync_dir(&dir.root)),
    }
}

/// Syncs the segments and snapshots of `list` that `STORED` does not list yet. Files that are gone are skipped.
pub(crate) fn sync_files(dir: &LocalDir, list: &CheckpointList) -> io::Result<()> {
    let (stored, mut folders) = (load_stored(dir), BTreeSet::new());
    let is_new = |path: &&String| is_append_only(path) && stored.files.get(*path) != list.files.get(*path);
    for path in list.files.keys().filter(is_new).map(|path| dir.root.join(path)) {
        skip_missing(dir.disk.open(&path, OpenMode::Write).and_then(|file| file.sync_data()))?;
        folders.extend(path.parent().map(Path::to_owned));
    }
    folders.iter().try_for_each(|folder| skip_missing(dir.disk.sync_dir(folder)))
}

fn skip_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
