//! [`FileSource`], which stores the log of a tree in segment files under the tree's directory.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;

use super::recovery::estimate::estimate_bytes_after;
use super::storage::{FileStorage, OpenedLog, failed};
use crate::disk::{Disk, remove_all};
use crate::error::{StorageError, StorageErrorKind};
use crate::id::{Lsn, TreeName};
use crate::limits::Limits;
use crate::tasks::Tasks;
use crate::wal::{FoundLog, LogIdentity, LogSource, LogStart, Visitor};

/// A [`LogSource`] for the log of one tree, stored in the `wal` subdirectory of the tree's directory. Each tree has its
/// own source, with its own files and tasks.
#[derive(Clone)]
pub struct FileSource {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    limits: Limits,
    tasks: Tasks,
}

impl std::fmt::Debug for FileSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FileSource").field("dir", &self.dir).finish_non_exhaustive()
    }
}

impl FileSource {
    /// The name of this provider in the configuration.
    pub const NAME: &'static str = "files";

    /// Creates the source for the log under `tree_dir`.
    pub fn new(disk: Arc<dyn Disk>, tree_dir: &Path, limits: Limits, tasks: Tasks) -> Self {
        Self { disk, dir: tree_dir.join("wal"), limits, tasks }
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(Self) -> Result<T, StorageError> + Send + 'static,
    ) -> Result<T, StorageError> {
        let this = self.clone();
        let done = self.tasks.blocking(move || work(this)).await;
        done.map_err(|error| {
            StorageError::new(StorageErrorKind::Closed, "opening the log was interrupted").with_source(error)
        })?
    }
}

#[async_trait]
impl LogSource for FileSource {
    fn name(&self) -> &str {
        Self::NAME
    }

    fn location(&self, _tree: &TreeName) -> String {
        self.dir.display().to_string()
    }

    async fn find(&self, _tree: &TreeName) -> Result<Option<FoundLog>, StorageError> {
        self.blocking(|this| {
            let Some(identity) = LogIdentity::load(this.disk.as_ref(), &this.dir)? else { return Ok(None) };
            let has_groups = LogIdentity::has_segments(this.disk.as_ref(), &this.dir)?;
            Ok(Some(FoundLog { identity, has_groups }))
        })
        .await
    }

    async fn open(&self, new: LogIdentity, from: Lsn, mut visit: Visitor) -> Result<LogStart, StorageError> {
        self.blocking(move |Self { disk, dir, limits, tasks }| {
            let opened = FileStorage::open(disk, &dir, new, limits, tasks, from, &mut *visit)?;
            let OpenedLog { storage, next_lsn, next_group } = opened;
            let identity = storage.manifest().as_ref().clone();
            Ok(LogStart { storage, identity, next_lsn, next_group })
        })
        .await
    }

    async fn estimate_replay_bytes(&self, _tree: &TreeName, from: Lsn) -> Option<u64> {
        self.blocking(move |this| Ok(estimate_bytes_after(this.disk.as_ref(), &this.dir, from))).await.ok()?
    }

    async fn remove(&self, _tree: &TreeName) -> Result<(), StorageError> {
        self.blocking(|Self { disk, dir, tasks, .. }| {
            let removed = remove_all(disk.as_ref(), &tasks, &dir);
            removed.map_err(|error| failed(format!("{} cannot be removed", dir.display()), error))
        })
        .await
    }
}
