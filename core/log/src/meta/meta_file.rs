//! [`MetaFile`], which notices when the open metadata file is no longer the one at its path.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::disk::{Disk, DiskFile, OpenMode, RealDisk};
use crate::limits::DiskSpace;

/// The path of a metadata store, and the file that the store has open.
pub(super) struct MetaFile {
    path: PathBuf,
    opened: Mutex<Option<Arc<dyn DiskFile>>>,
    /// The account of the file's disk, which learns of writes that fail for lack of space.
    pub(super) space: OnceLock<Arc<DiskSpace>>,
}

impl MetaFile {
    pub(super) fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), opened: Mutex::default(), space: OnceLock::new() }
    }

    /// Runs `open`, which may replace the file, and remembers the file that is at the path afterwards.
    pub(super) fn open_with<T>(&self, open: impl FnOnce(&Path) -> T) -> T {
        let mut opened = self.opened.lock();
        let result = open(&self.path);
        *opened = RealDisk.open(&self.path, OpenMode::Read).ok();
        result
    }

    /// Returns the path if another program has removed, moved or replaced the file. Blocks.
    pub(super) fn lost(&self) -> Option<&Path> {
        let is_lost = matches!(self.opened.lock().as_ref()?.is_at(&self.path), Ok(false));
        is_lost.then_some(&self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{MetaChange, MetaStore, RedbMeta};

    #[tokio::test]
    async fn a_store_whose_file_was_moved_away_rejects_transactions_and_still_reads() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("meta.redb");
        let store = RedbMeta::open(&path).expect("opens");
        store.commit(vec![MetaChange::put("key", "1")]).await.expect("stored");
        assert_eq!(store.lost_file(), None);

        RealDisk.rename(&path, &dir.path().join("moved")).expect("moved");
        assert_eq!(store.lost_file(), Some(&*path));
        store.commit(vec![MetaChange::put("key", "2")]).await.expect_err("it would be lost");
        assert_eq!(store.get("key").await.expect("read"), Some("1".into()));
    }
}
