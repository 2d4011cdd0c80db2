//! [`JournaledMirror`], through which trees and batches store their small files and check the lease.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::wal::{Mirror, TreeFile};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::entry::Entry;
use super::handle::Shared;
use super::queue::{Encoded, Waiter};

/// The number of checkpoints that may fail before a snapshot is given up. Writing it again costs more than a retry.
const CHECKPOINT_ATTEMPTS: usize = 3;

/// The mirror of one tree, or of the coordinator.
pub(super) struct JournaledMirror {
    shared: Arc<Shared>,
    /// The position in the queue at which this was created. It must not write to a tree that was removed since.
    created: u64,
}

impl JournaledMirror {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        let created = shared.queue.lock().take_number();
        Self { shared, created }
    }
}

#[async_trait]
impl Mirror for JournaledMirror {
    async fn write_file(
        &self,
        tree: &TreeName,
        file: TreeFile,
        contents: Option<Bytes>,
    ) -> Result<(), Error> {
        let shared = &self.shared;
        if let Some(contents) = &contents {
            // Small files may use half of the room that groups leave free, so a seed can still end on a full disk.
            shared.check_room(&shared.dir.root, contents.len() as u64 + shared.dir.spare_bytes() / 2)?;
        }
        let entry = Encoded::new(Entry::File { tree: tree.clone(), file, contents });
        let applied = {
            let mut queue = shared.queue.lock();
            if queue.removals.get(tree).is_some_and(|removed| *removed > self.created) {
                return Err(Error::new(ErrorKind::NotFound, format!("tree {tree} was deleted")));
            }
            shared.submit(&mut queue, entry)?
        };
        applied.await
    }

    async fn store_snapshots(&self) -> Result<(), Error> {
        for _ in 0..CHECKPOINT_ATTEMPTS {
            let (sender, stored) = oneshot::channel();
            {
                let mut waiters = self.shared.snapshot_waiters.lock();
                self.shared.check_owner()?;
                waiters.retain(|waiter| !waiter.is_closed());
                waiters.push(sender);
            }
            self.shared.checkpoint_requested.notify_waiters();
            if stored.await.is_ok() {
                return Ok(());
            }
        }
        let message = "cannot upload a snapshot, because checkpoints are failing; check the store";
        Err(Error::new(ErrorKind::Unavailable, message))
    }

    fn write_intents(&self, contents: Bytes, trees: Vec<TreeName>) -> Result<(), Error> {
        // Once the intents are stored, the batch must be completed. Reject it now if its parts would be.
        let bytes = contents.len() as u64 * 2 + self.shared.dir.spare_bytes();
        self.shared.check_room(&self.shared.dir.root, bytes)?;
        let entry = Encoded::new(Entry::Intents(Some(contents)));
        let mut queue = self.shared.queue.lock();
        queue.check_open()?;
        if let Some(reason) = &queue.refusal {
            return Err(Error::new(ErrorKind::Unavailable, reason.clone()));
        }
        queue.begin_batch(trees);
        queue.push(entry, Waiter::Nobody);
        drop(queue);
        self.shared.batch_begun.notify_one();
        Ok(())
    }

    async fn remove_intents(&self) -> Result<(), Error> {
        self.shared.commit(Entry::Intents(None)).await
    }

    fn last_progress(&self) -> Option<Instant> {
        self.shared.queue.lock().applied_at
    }

    fn value_file_finished(&self) {
        self.shared.has_changed_files.store(true, Ordering::Release);
        self.shared.checkpoint_requested.notify_waiters();
    }

    fn report_damage(&self, damage: Error) {
        let message = "a local file is damaged; the node restores its files from the store";
        self.shared.journal.resign(Error::new(ErrorKind::Corrupt, message).with_source(damage));
    }

    fn has_lease(&self) -> bool {
        self.shared.lease.is_valid()
    }

    async fn check_lease(&self) -> Result<(), Error> {
        self.shared.lease.wait().await
    }
}
