//! [`SiteFiles`]: the open files of a site that belong to no tree, and whether they are still at their paths.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use tidewire_core::disk::{Disk, DiskFile, FencedDisk, OpenMode};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::meta::RedbMeta;

use super::meta_store::Meta;

/// The files that belong to the site as a whole.
pub(super) struct SiteFiles {
    /// The lock file stands for the directory. It is never replaced, and without it a second node could start.
    lock: (PathBuf, Arc<dyn DiskFile>),
    meta: Option<Arc<RedbMeta>>,
    /// The disk for the coordinator's file. It is closed after a loss, because another directory may be at the path.
    pub(super) disk: Arc<FencedDisk>,
    loss: OnceLock<Error>,
}

impl SiteFiles {
    /// Remembers the files of the locked data directory at `root`.
    pub(super) fn open(disk: &Arc<dyn Disk>, root: &Path, meta: &Meta) -> Result<Self, Error> {
        let path = root.join("LOCK");
        let file = disk.open(&path, OpenMode::Read).map_err(|error| {
            Error::new(ErrorKind::Unavailable, "cannot read the lock file of data_dir").with_source(error)
        })?;
        let meta = if let Meta::Own(meta) = meta { Some(meta.clone()) } else { None };
        let disk = Arc::new(FencedDisk::new(disk.clone()));
        Ok(Self { lock: (path, file), meta, disk, loss: OnceLock::new() })
    }

    /// Returns the error that all writes fail with, if a check has missed one of the files.
    pub(super) fn loss(&self) -> Option<Error> {
        self.loss.get().cloned()
    }

    /// Checks the files, and returns the error for the first one that was ever missed. Blocks.
    pub(super) fn check(&self) -> Option<Error> {
        let (lock_path, lock) = &self.lock;
        let lost_lock = matches!(lock.is_at(lock_path), Ok(false)).then_some(lock_path.as_path());
        if let Some(path) = lost_lock.or_else(|| self.meta.as_ref()?.lost_file()) {
            self.loss.get_or_init(|| report_loss(path));
        }
        self.loss()
    }
}

/// Logs the loss of a file, and returns the error for writes.
pub(super) fn report_loss(path: &Path) -> Error {
    tracing::error!(path = %path.display(), "a file of the data directory is gone; writes are rejected");
    let message = format!(
        "{} or its directory was removed, replaced or unmounted while the node was running, so writes are \
         rejected; move it back and restart the node, or, if it is lost, save the data with `tidewire dump` \
         before you stop the node",
        path.display()
    );
    Error::new(ErrorKind::Unavailable, message)
}
