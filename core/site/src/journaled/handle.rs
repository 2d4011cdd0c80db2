//! [`Journaled`]: the storage of a cluster during one ownership, and the state that its parts share.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind, StorageError, StorageErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::meta::MetaStore;
use tidewire_core::wal::{LogSource, Mirror, WalStorage};
use tokio::sync::{Notify, RwLock, oneshot};

use super::applier;
use super::directory::{Directory, LocalDir, LogEnds};
use super::entry::Entry;
use super::metadata::{JournaledMeta, MetaMaps, Metadata};
use super::mirror::JournaledMirror;
use super::queue::{Encoded, EntryQueue, Waiter, not_owner};
use super::source::JournaledSource;
use crate::protocol::{Journal, Lease, Owner};

/// The state of one ownership. The mutexes are taken in the order of their fields, and none of the locks is held while
/// waiting for the journal, because a move needs a cut while the journal stands still.
pub(super) struct Shared {
    pub(super) dir: LocalDir,
    pub(super) journal: Journal,
    pub(super) lease: Lease,
    /// Held for reading by trims, and for writing as long as a cut exists. The value says whether the last cut was stored.
    pub(super) trims: Arc<RwLock<bool>>,
    /// Held for reading while a log is opened, and for writing while a cut lists the files.
    pub(super) opening: Arc<RwLock<()>>,
    /// Held while a slot is applied. `None` once the files no longer follow the journal.
    pub(super) directory: Mutex<Option<Directory>>,
    pub(super) meta: Mutex<MetaMaps>,
    pub(super) queue: Mutex<EntryQueue>,
    /// The trees that wait for a checkpoint with their snapshots.
    pub(super) snapshot_waiters: Mutex<Vec<oneshot::Sender<()>>>,
    /// Whether a tree was removed, or has finished a value file, after the last cut.
    pub(super) has_changed_files: AtomicBool,
    /// Whether the files were complete and durable when the directory was closed.
    is_synced: AtomicBool,
    /// Where the logs ended at that time.
    final_ends: OnceLock<LogEnds>,
    /// The first slot that is not in the local files. Changes under the lock of `directory`.
    pub(super) next_slot: AtomicU64,
    /// The disk space that the last write needed if it was refused for lack of it, and otherwise zero.
    refused_bytes: AtomicU64,
    /// Notified when entries leave the queue.
    pub(super) progress: Notify,
    pub(super) checkpoint_requested: Notify,
    pub(super) batch_begun: Notify,
}

impl Shared {
    /// Queues an entry, and returns a future that completes when the entry is in the store and in the local files.
    pub(super) fn submit(
        &self,
        queue: &mut EntryQueue,
        entry: Encoded,
    ) -> Result<impl Future<Output = Result<(), Error>> + Send + use<>, Error> {
        queue.check_open()?;
        let ((sender, applied), journal) = (oneshot::channel(), self.journal.clone());
        queue.push(entry, Waiter::Task(sender));
        Ok(async move {
            if applied.await.is_ok() {
                return Ok(());
            }
            let message =
                "this node lost the site before the store confirmed a change, which may have happened";
            Err(Error::outcome_unknown(message).with_source(journal.resigned().await.cause))
        })
    }

    /// Waits until an entry is in the store and in the local files.
    pub(super) async fn commit(&self, entry: Entry) -> Result<(), Error> {
        let entry = Encoded::new(entry);
        let applied = self.submit(&mut self.queue.lock(), entry)?;
        applied.await
    }

    pub(super) fn check_owner(&self) -> Result<(), Error> {
        self.journal.resignation().map_or(Ok(()), |resignation| Err(not_owner(resignation.cause)))
    }

    /// Waits until all entries that were submitted before the call are in the local files or were withdrawn.
    pub(super) async fn settled(&self) -> Result<(), Error> {
        let number = self.queue.lock().take_number();
        self.wait_until(&self.progress, || self.queue.lock().is_settled_below(number)).await
    }

    /// Waits until `is_reached` holds, which is checked after each `signal`. Fails if the node resigns.
    pub(super) async fn wait_until(
        &self,
        signal: &Notify,
        is_reached: impl Fn() -> bool,
    ) -> Result<(), Error> {
        loop {
            let mut notified = pin!(signal.notified());
            notified.as_mut().enable();
            // A resignation empties the queue too, so it is checked after the condition.
            let is_done = is_reached();
            self.check_owner()?;
            if is_done {
                return Ok(());
            }
            tokio::select! { biased;
                () = notified => {}
                _ = self.journal.resigned() => {}
            }
        }
    }

    /// Checks that the local disk has room for `bytes`, in addition to the queued entries. A confirmed entry that does
    /// not fit would end the ownership.
    pub(super) fn check_room(&self, path: &std::path::Path, bytes: u64) -> Result<(), StorageError> {
        let needed = bytes + self.queue.lock().bytes();
        let free = self.dir.disk.available(path).map_err(|error| {
            StorageError::new(
                StorageErrorKind::Io,
                format!("cannot check the free space in {}", path.display()),
            )
            .with_source(error)
        })?;
        let is_refused = free.is_some_and(|free| free < needed);
        self.refused_bytes.store(if is_refused { needed } else { 0 }, Ordering::Relaxed);
        match free {
            Some(free) if is_refused => {
                let message =
                    format!("{} has {free} bytes free, but the write needs {needed}", path.display());
                Err(StorageError::new(StorageErrorKind::Full, message)
                    .with_source(std::io::Error::from(std::io::ErrorKind::StorageFull)))
            }
            _ => Ok(()),
        }
    }

    /// Resigns if a local file is damaged. The next takeover restores it from the store.
    pub(super) fn resign_if_damaged<T>(&self, result: Result<T, StorageError>) -> Result<T, StorageError> {
        if let Err(error) = &result
            && error.kind() == StorageErrorKind::Corrupt
        {
            let message = "a local file is damaged; the node restores its files from the store";
            self.journal.resign(Error::new(ErrorKind::Corrupt, message).with_source(error.clone()));
        }
        result
    }
}

fn log_ends(directory: &Directory) -> LogEnds {
    let logs = directory.logs.iter().map(|(tree, log)| (tree.to_string(), &log.storage));
    logs.map(|(tree, log)| (tree, (log.manifest().incarnation.get(), log.bounds().next.get()))).collect()
}

/// The error for work on a directory that no longer follows the journal.
pub(super) fn closed() -> Error {
    Error::new(ErrorKind::Unavailable, "this node no longer owns the site")
}

/// Converts an error of the journal for the traits of the log.
pub(super) fn storage_error(error: Error) -> StorageError {
    StorageError::new(StorageErrorKind::Io, "cannot write to the journal").with_source(error)
}

/// The logs, metadata and small files of a cluster, kept in its journal. Cheap to clone.
///
/// Create one for each ownership. After the node has resigned, every change fails.
#[derive(Clone)]
pub struct Journaled(pub(super) Arc<Shared>);

impl std::fmt::Debug for Journaled {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Journaled").field("dir", &self.0.dir).finish_non_exhaustive()
    }
}

impl Journaled {
    /// Starts on a directory and metadata that contain all sealed journals. Nothing else may submit to the journal of
    /// `owner`. The node resigns if the tasks of `dir` stop.
    pub fn start(dir: LocalDir, metadata: Metadata, owner: &Owner) -> Self {
        let next_slot = owner.descriptor().journals.last().map_or(0, |journal| journal.first);
        let shared = Arc::new(Shared {
            journal: owner.journal(),
            lease: owner.lease(),
            trims: Arc::default(),
            opening: Arc::default(),
            directory: Mutex::new(Some(Directory::new(dir.clone()))),
            meta: Mutex::new(MetaMaps::new(metadata)),
            queue: Mutex::new(EntryQueue::new(owner.journal())),
            snapshot_waiters: Mutex::default(),
            has_changed_files: AtomicBool::new(false),
            is_synced: AtomicBool::new(false),
            final_ends: OnceLock::new(),
            next_slot: AtomicU64::new(next_slot),
            refused_bytes: AtomicU64::new(0),
            progress: Notify::new(),
            checkpoint_requested: Notify::new(),
            batch_begun: Notify::new(),
            dir,
        });
        applier::spawn(&shared);
        Self(shared)
    }

    /// Returns the metadata store.
    pub fn meta(&self) -> Arc<dyn MetaStore> {
        Arc::new(JournaledMeta(self.0.clone()))
    }

    /// Returns the metadata that the store has confirmed.
    pub(crate) fn metadata(&self) -> Metadata {
        self.0.meta.lock().copy()
    }

    /// Returns whether [`close`](Self::close) has made every acknowledged write durable on the local disk.
    pub(crate) fn is_synced(&self) -> bool {
        self.0.is_synced.load(Ordering::Acquire)
    }

    /// Returns the disk space without which writes are refused.
    pub(crate) fn room_needed(&self) -> u64 {
        let dir = &self.0.dir;
        self.0.refused_bytes.load(Ordering::Relaxed).max(dir.spare_bytes()).max(dir.limits.disk.awaited())
    }

    /// Returns where the open logs end, or `None` if the files have stopped following the journal. Blocks.
    pub(crate) fn log_ends(&self) -> Option<LogEnds> {
        self.0.directory.lock().as_ref().map(log_ends).or_else(|| self.0.final_ends.get().cloned())
    }

    /// Returns the source of all logs. It has the same name and the same files as the default provider.
    pub fn log_source(&self) -> Arc<dyn LogSource> {
        Arc::new(JournaledSource(self.0.clone()))
    }

    /// Returns a mirror for the coordinator of batches across trees, or for lease checks.
    pub fn mirror(&self) -> Arc<dyn Mirror> {
        Arc::new(JournaledMirror::new(self.0.clone()))
    }

    /// Removes the whole directory of a tree, in the store and then locally. Nothing else may remove its files first,
    /// because a checkpoint would take them for lost.
    ///
    /// # Errors
    /// Fails if the node resigns, in which case the tree may or may not have been removed.
    pub async fn remove_tree(&self, tree: &TreeName) -> Result<(), Error> {
        self.0.commit(Entry::RemoveTree(tree.clone())).await?;
        self.0.has_changed_files.store(true, Ordering::Release);
        self.0.checkpoint_requested.notify_waiters();
        Ok(())
    }

    /// Rejects new groups with `reason`, or accepts them again if it is `None`. Their writes do not happen.
    pub fn refuse_groups(&self, reason: Option<String>) {
        self.0.queue.lock().refusal = reason;
    }

    /// Waits until all entries that were submitted so far are in the local files, or the node has resigned.
    pub async fn settled(&self) {
        let _resigned = self.0.settled().await;
    }

    /// Waits until the local files contain all slots below `next_slot`. Cancel-safe.
    ///
    /// # Errors
    /// Fails if the node resigns.
    pub async fn applied(&self, next_slot: u64) -> Result<(), Error> {
        self.0.wait_until(&self.0.progress, || self.0.next_slot.load(Ordering::Acquire) >= next_slot).await
    }

    /// Resigns if the node still owns the cluster, and waits until nothing can change the logs' directories anymore.
    /// Then syncs them, because they are the last copy if the store has lost data.
    pub async fn close(&self) {
        self.0.journal.resign(Error::shutting_down());
        let (shared, opening) = (self.0.clone(), self.0.opening.clone().write_owned().await);
        let close = move || {
            let mut directory = shared.directory.lock();
            if let Some(mut closed) = directory.take() {
                shared.final_ends.get_or_init(|| log_ends(&closed));
                shared.is_synced.store(closed.sync().is_ok(), Ordering::Release);
            }
            drop(directory);
            drop(opening);
        };
        // This fails only when the runtime is shutting down.
        let _closed = self.0.dir.tasks.blocking(close).await;
    }
}
