//! [`JournaledStorage`]: a log that appends through the journal and reads from its local files.
//!
//! A group that was never sent fails as on a local disk, and the log continues. A group that was sent cannot be taken
//! back, because the next owner may replay it. If its writer gives it up, the node resigns and the log stays failed, so
//! the tree reports an unknown outcome and closes no more timestamps.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use tidewire_core::causal::OriginMarks;
use tidewire_core::error::{Error, ErrorKind, StorageError, StorageErrorKind};
use tidewire_core::id::{ClusterId, Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId, TreeName};
use tidewire_core::record::Group;
use tidewire_core::wal::file::FileStorage;
use tidewire_core::wal::{
    Bounds, Completion, CopiedFile, Filter, GroupReader, PartitionExtent, PartitionKey, Selection, WalStorage,
};
use tokio::time::Instant;

use super::entry::Entry;
use super::handle::{Shared, storage_error};
use super::listing::lost;
use super::queue::{Encoded, EntryQueue, LogWriter, Waiter};
use crate::store::Latency;

/// The number of groups of one log that may wait for a bucket. Writers need not wait for the previous commit as long as
/// one is free.
const GROUPS_IN_FLIGHT: usize = 8;

/// An open log of an owner.
pub(super) struct JournaledStorage {
    shared: Arc<Shared>,
    local: Arc<FileStorage>,
    tree: TreeName,
    log: Incarnation,
    path: PathBuf,
    /// The id of this handle's [`LogWriter`].
    id: u64,
}

impl JournaledStorage {
    pub(super) fn new(shared: Arc<Shared>, local: Arc<FileStorage>, id: u64) -> Self {
        let manifest = local.manifest();
        let path = shared.dir.log_path(&manifest.tree);
        Self { shared, local, tree: manifest.tree.clone(), log: manifest.incarnation, path, id }
    }

    /// Returns the state of this handle, or fails if the log has been removed or opened again.
    fn writer<'a>(&self, queue: &'a mut EntryQueue) -> Result<&'a mut LogWriter, StorageError> {
        queue.writers.get_mut(&self.tree).filter(|writer| writer.id == self.id).ok_or_else(|| {
            StorageError::new(StorageErrorKind::Closed, format!("the log of tree {} is closed", self.tree))
        })
    }

    /// Checks that `group` may be queued now, and counts it.
    fn admit(&self, queue: &mut EntryQueue, group: &Group, done: &Completion) -> Result<(), StorageError> {
        queue.check_open().map_err(storage_error)?;
        if let Some(reason) = &queue.refusal {
            return Err(StorageError::new(StorageErrorKind::Io, reason.clone()));
        }
        let writer = self.writer(queue)?;
        // `reconcile` takes the same lock, so it cannot miss a group that is given up after this check.
        if done.fate().is_given_up() {
            return Err(abandoned());
        }
        if group.sequence() != writer.next {
            let message =
                format!("received group {} where group {} was expected", group.sequence(), writer.next);
            return Err(StorageError::new(StorageErrorKind::Io, message));
        }
        writer.next = writer.next.next();
        Ok(())
    }

    /// Takes back the groups that the writer has given up, or resigns if that is impossible.
    fn withdraw(&self) -> Result<(), StorageError> {
        let shared = &self.shared;
        let mut queue = shared.queue.lock();
        let next = self.writer(&mut queue)?.next;
        let withdrawn = queue.withdraw_groups(&self.tree);
        // A group that is neither queued nor in the local log is confirmed, and is about to be applied.
        let local_next = self.local.next_group();
        if withdrawn.as_ref().is_some_and(|groups| local_next.get() + groups.len() as u64 == next.get()) {
            self.writer(&mut queue)?.next = local_next;
        } else {
            let message = format!("a write to tree {} was stored, but did not complete in time", self.tree);
            shared.journal.resign(Error::new(ErrorKind::Unavailable, message));
        }
        drop(queue);
        drop(withdrawn);
        shared.progress.notify_waiters();
        shared.check_owner().map_err(storage_error)
    }
}

fn abandoned() -> StorageError {
    StorageError::new(StorageErrorKind::Deadline, "the request was abandoned before it began")
}

#[async_trait]
impl WalStorage for JournaledStorage {
    fn in_flight(&self) -> usize {
        match self.shared.journal.latency() {
            Latency::Bucket => GROUPS_IN_FLIGHT,
            // A database gets one slot at a time. A second group would split the writers into halves that take turns.
            Latency::Database => 1,
        }
    }

    fn last_progress(&self) -> Option<Instant> {
        self.shared.queue.lock().applied_at
    }

    fn append(&self, group: Arc<Group>, done: Completion) {
        let shared = &self.shared;
        let entry =
            Encoded::new(Entry::Group { tree: self.tree.clone(), log: self.log, group: group.clone() });
        let has_room = shared.check_room(&self.path, entry.bytes as u64 + shared.dir.spare_bytes());
        let mut queue = shared.queue.lock();
        match has_room.and_then(|()| self.admit(&mut queue, &group, &done)) {
            Ok(()) => queue.push(entry, Waiter::Log(done)),
            Err(error) => {
                drop(queue);
                done.fate().mark_absent();
                done.complete(Err(error));
            }
        }
    }

    fn reconcile(&self, done: Completion) {
        let repaired = if done.fate().is_given_up() { Err(abandoned()) } else { self.withdraw() };
        done.complete(repaired);
    }

    async fn enroll(&self, origin: &ClusterId, incarnation: Incarnation) -> Result<(), StorageError> {
        if !self.local.manifest().origins.contains_key(&origin.tag()) {
            let shared = &self.shared;
            shared.check_room(&self.path, shared.dir.spare_bytes() / 2)?;
            let entry =
                Entry::Enroll { tree: self.tree.clone(), log: self.log, origin: origin.clone(), incarnation };
            let applied = {
                let mut queue = shared.queue.lock();
                self.writer(&mut queue)?;
                shared.submit(&mut queue, Encoded::new(entry)).map_err(storage_error)?
            };
            applied.await.map_err(storage_error)?;
        }
        // If two links enroll an origin at once, the first entry determines its incarnation.
        match self.local.manifest().origins.get(&origin.tag()) {
            Some((name, known)) if (name, *known) == (origin, incarnation) => Ok(()),
            known => {
                let known = known
                    .map_or_else(String::new, |(name, known)| format!("{name} with incarnation {known}"));
                let message = format!(
                    "cannot enroll {origin} with incarnation {incarnation}: the log already has {known}"
                );
                Err(StorageError::new(StorageErrorKind::Unsupported, message))
            }
        }
    }

    async fn trim(&self, before: Lsn) -> Result<(), StorageError> {
        let trims = match self.shared.trims.clone().try_read_owned() {
            Ok(trims) => trims,
            // New readers cannot register during a trim, so do not wait for a checkpoint in vain.
            Err(_) if self.bounds_after_trim(before).first == self.bounds().first => return Ok(()),
            Err(_) => self.shared.trims.clone().read_owned().await,
        };
        let local = self.local.clone();
        let trim = move |_: &Shared| {
            let _trims = trims;
            local.trim_blocking(before)
        };
        self.shared.on_disk(trim).await
    }

    fn lost_file(&self) -> Option<PathBuf> {
        let path = self.local.lost_file()?;
        // The files of a deleted tree are gone on purpose.
        self.writer(&mut self.shared.queue.lock()).ok()?;
        self.shared.journal.resign(lost(&path));
        Some(path)
    }

    async fn read(&self, from: Lsn, limit: usize) -> Result<Vec<Arc<Group>>, StorageError> {
        self.shared.resign_if_damaged(self.local.read(from, limit).await)
    }

    async fn read_filtered(
        &self,
        range: (Lsn, Lsn),
        filter: &Filter,
        limit: usize,
    ) -> Result<Selection, StorageError> {
        self.shared.resign_if_damaged(self.local.read_filtered(range, filter, limit).await)
    }

    async fn read_partition(
        &self,
        key: PartitionKey,
        from: Offset,
        until: Lsn,
        limit: usize,
    ) -> Result<Selection, StorageError> {
        let read = WalStorage::read_partition(self.local.as_ref(), key, from, until, limit).await;
        self.shared.resign_if_damaged(read)
    }

    fn reader(&self, step: usize) -> Option<Box<dyn GroupReader>> {
        Some(Box::new(WatchedReader { shared: self.shared.clone(), local: self.local.reader(step)? }))
    }

    fn bounds(&self) -> Bounds {
        self.local.bounds()
    }

    fn bounds_after_trim(&self, before: Lsn) -> Bounds {
        self.local.bounds_after_trim(before)
    }

    fn first_at_or_above(&self, hlc: Hlc) -> Lsn {
        self.local.first_at_or_above(hlc)
    }

    fn hlc_near(&self, lsn: Lsn) -> Option<Hlc> {
        self.local.hlc_near(lsn)
    }

    fn partition(&self, key: PartitionKey) -> PartitionExtent {
        WalStorage::partition(self.local.as_ref(), key)
    }

    fn files(&self) -> io::Result<Option<Vec<CopiedFile>>> {
        self.local.files()
    }

    fn bytes_after(&self, lsn: Lsn) -> u64 {
        self.local.bytes_after(lsn)
    }

    fn first_uncovered(&self, origin: OriginTag, held: Option<&OriginMarks>) -> Lsn {
        self.local.first_uncovered(origin, held)
    }

    fn trimmed_end(&self, origin: OriginTag, partition: PartitionId) -> Offset {
        self.local.trimmed_end(origin, partition)
    }
}

/// A reader of the local files that makes the node resign if they are damaged.
struct WatchedReader {
    shared: Arc<Shared>,
    local: Box<dyn GroupReader>,
}

#[async_trait]
impl GroupReader for WatchedReader {
    async fn next(&mut self, from: Lsn, end: Lsn) -> Result<Vec<Arc<Group>>, StorageError> {
        let read = self.local.next(from, end).await;
        self.shared.resign_if_damaged(read)
    }

    fn rest(&mut self) {
        self.local.rest();
    }
}
