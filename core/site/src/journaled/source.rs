//! [`JournaledSource`], which finds, opens, creates and removes logs in step with the journal.

use std::sync::Arc;

use async_trait::async_trait;
use tidewire_core::error::{StorageError, StorageErrorKind};
use tidewire_core::id::{Lsn, TreeName};
use tidewire_core::wal::file::{FileSource, FileStorage, estimate_bytes_after};
use tidewire_core::wal::{FoundLog, LogIdentity, LogSource, LogStart, Mirror, Visitor, WalStorage};

use super::entry::Entry;
use super::handle::{Shared, closed, storage_error};
use super::mirror::JournaledMirror;
use super::queue::LogWriter;
use super::storage::JournaledStorage;

/// The source of the logs of one ownership.
pub(super) struct JournaledSource(pub(super) Arc<Shared>);

impl Shared {
    /// Runs blocking work on the local logs.
    pub(super) async fn on_disk<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, StorageError> + Send + 'static,
    ) -> Result<T, StorageError> {
        let shared = self.clone();
        let done = self.dir.tasks.blocking(move || work(&shared)).await.map_err(|error| {
            StorageError::new(StorageErrorKind::Closed, "the work on the log was interrupted")
                .with_source(error)
        })?;
        self.resign_if_damaged(done)
    }

    /// Opens a log that exists, in place of any earlier handle. The caller must hold `opening`. Blocks.
    fn reopen(
        &self,
        new: LogIdentity,
        from: Lsn,
        mut visit: Visitor,
    ) -> Result<Arc<FileStorage>, StorageError> {
        let (tree, is_closed) = (new.tree.clone(), || storage_error(closed()));
        self.directory.lock().as_mut().ok_or_else(is_closed)?.logs.remove(&tree);
        // Replaying the log takes long, so other trees must be able to commit meanwhile.
        let log = self.dir.open_log(new, from, &mut *visit)?;
        let storage = log.storage.clone();
        self.directory.lock().as_mut().ok_or_else(is_closed)?.logs.insert(tree, log);
        Ok(storage)
    }
}

#[async_trait]
impl LogSource for JournaledSource {
    fn name(&self) -> &str {
        FileSource::NAME
    }

    fn location(&self, tree: &TreeName) -> String {
        self.0.dir.log_path(tree).display().to_string()
    }

    async fn find(&self, tree: &TreeName) -> Result<Option<FoundLog>, StorageError> {
        // A caller that has given up may have left a creation or a removal in the queue.
        self.0.settled().await.map_err(storage_error)?;
        let tree = tree.clone();
        self.0.on_disk(move |shared| shared.dir.find_log(&tree)).await
    }

    async fn open(&self, new: LogIdentity, from: Lsn, visit: Visitor) -> Result<LogStart, StorageError> {
        let (shared, tree) = (&self.0, new.tree.clone());
        shared.queue.lock().writers.remove(&tree);
        let found = self.find(&tree).await?;
        if let Some(found) = &found {
            found.identity.check_pinned(&new)?;
        }
        if !found.is_some_and(|found| found.has_groups) {
            shared.check_room(&shared.dir.root, shared.dir.spare_bytes())?;
            shared.commit(Entry::CreateLog(new.clone())).await.map_err(storage_error)?;
        }
        let opening = shared.opening.clone().read_owned().await;
        let reopen = move |shared: &Shared| {
            let _opening = opening;
            shared.reopen(new, from, visit)
        };
        let local = shared.on_disk(reopen).await?;
        let (identity, next_group) = (local.manifest().as_ref().clone(), local.next_group());
        let id = {
            let mut queue = shared.queue.lock();
            let id = queue.take_number();
            queue.writers.insert(tree, LogWriter { id, next: next_group });
            id
        };
        let next_lsn = local.bounds().next;
        let storage = Arc::new(JournaledStorage::new(shared.clone(), local, id));
        Ok(LogStart { storage, identity, next_lsn, next_group })
    }

    async fn estimate_replay_bytes(&self, tree: &TreeName, from: Lsn) -> Option<u64> {
        let (disk, dir) = (self.0.dir.disk.clone(), self.0.dir.log_path(tree));
        self.0.dir.tasks.blocking(move || estimate_bytes_after(disk.as_ref(), &dir, from)).await.ok()?
    }

    async fn remove(&self, tree: &TreeName) -> Result<(), StorageError> {
        self.0.commit(Entry::RemoveTree(tree.clone())).await.map_err(storage_error)
    }

    fn mirror(&self) -> Option<Arc<dyn Mirror>> {
        Some(Arc::new(JournaledMirror::new(self.0.clone())))
    }
}
