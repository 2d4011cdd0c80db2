//! [`Cut`]: the files and the metadata between two slots, which is what a checkpoint stores.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::Lsn;
use tidewire_core::wal::WalStorage;
use tidewire_core::wal::file::FileStorage;
use tokio::sync::{OwnedRwLockWriteGuard, oneshot};

use super::directory::OpenLog;
use super::handle::{Journaled, closed};
use super::listing::CutFile;
use super::metadata::Metadata;

/// The number of bytes of a log that are verified at a time.
const VERIFIED_AT_ONCE: usize = 1024 * 1024;

/// The groups of a log that no stored checkpoint has verified.
#[derive(Debug)]
struct NewGroups {
    storage: Arc<FileStorage>,
    range: Range<Lsn>,
    verified: Arc<Mutex<Lsn>>,
}

impl NewGroups {
    fn of(log: &OpenLog) -> Self {
        let bounds = log.storage.bounds();
        let range = bounds.first.max(*log.verified.lock())..bounds.next;
        Self { storage: log.storage.clone(), range, verified: log.verified.clone() }
    }
}

/// The state of the data directory between two slots. Trims wait until it is dropped, because they overwrite files.
#[derive(Debug)]
pub struct Cut {
    /// The first slot that the files and the metadata do not contain.
    pub next_slot: u64,
    /// The metadata.
    pub metadata: Metadata,
    /// The files of all trees, whether they are open or not, sorted by path.
    pub files: Vec<CutFile>,
    new_groups: Vec<NewGroups>,
    snapshot_waiters: Vec<oneshot::Sender<()>>,
    is_stored: OwnedRwLockWriteGuard<bool>,
}

impl Cut {
    /// Reports that the descriptor names a checkpoint of this cut, so its snapshots count from now on.
    pub fn stored(mut self) {
        *self.is_stored = true;
        for groups in &self.new_groups {
            *groups.verified.lock() = groups.range.end;
        }
        for waiter in self.snapshot_waiters {
            let _gone = waiter.send(());
        }
    }
}

impl Journaled {
    /// Waits until a tree needs a checkpoint for its snapshots or value files, or the store has the files of a removed
    /// tree. Never returns after the node has resigned. Cancel-safe.
    pub async fn checkpoint_wanted(&self) {
        let is_wanted =
            || self.0.has_changed_files.load(Ordering::Acquire) || !self.0.snapshot_waiters.lock().is_empty();
        if self.0.wait_until(&self.0.checkpoint_requested, is_wanted).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Captures the current state, after any earlier cut has been dropped. It needs nothing from the trees or the store.
    ///
    /// # Errors
    /// Returns `Unavailable` if a file cannot be read or the node has resigned. If a file is lost or damaged, the node
    /// resigns and the error is `Corrupt`.
    pub async fn cut(&self) -> Result<Cut, Error> {
        let mut is_stored = self.0.trims.clone().write_owned().await;
        let opening = self.0.opening.clone().write_owned().await;
        self.0.check_owner()?;
        // A tree that asks later may have a snapshot that the listing misses.
        let snapshot_waiters = std::mem::take(&mut *self.0.snapshot_waiters.lock());
        self.0.has_changed_files.store(false, Ordering::Release);
        let shared = self.0.clone();
        let capture = move || {
            let _opening = opening;
            let mut directory = shared.directory.lock();
            let directory = directory.as_mut().ok_or_else(closed)?;
            if std::mem::take(&mut *is_stored) {
                directory.expect_listed_snapshots();
            }
            let files = directory.list()?;
            let new_groups = directory.logs.values().map(NewGroups::of).collect();
            let (next_slot, metadata) = (shared.next_slot.load(Ordering::Acquire), shared.meta.lock().copy());
            Ok::<_, Error>(Cut { next_slot, metadata, files, new_groups, snapshot_waiters, is_stored })
        };
        self.0.dir.tasks.blocking(capture).await?.inspect_err(|error| {
            if error.kind() == ErrorKind::Corrupt {
                self.0.journal.resign(error.clone());
            }
        })
    }

    /// Checks the checksums of the groups that `cut` adds to the store. Call it after uploading them, because their slots
    /// are the only other copy, and the checkpoint replaces those.
    ///
    /// # Errors
    /// Returns `Unavailable` if a file cannot be read. If one is damaged, the node resigns and the error is `Corrupt`.
    pub async fn verify(&self, cut: &Cut) -> Result<(), Error> {
        for NewGroups { storage, range, .. } in &cut.new_groups {
            let mut from = range.start;
            while from < range.end {
                let groups = self.0.resign_if_damaged(storage.read(from, VERIFIED_AT_ONCE).await)?;
                from = groups.last().map_or(range.end, |last| last.next_lsn());
            }
        }
        Ok(())
    }
}
