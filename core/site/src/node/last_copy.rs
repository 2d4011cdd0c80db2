//! The owner's directory as the last copy of the site, in case the store loses data.
//!
//! [`LastCopy`] adds what the logs and snapshots lack, so that `site init --from-node` can rebuild the site from the
//! directory. [`check_store_has_copy`] keeps a former owner from overwriting it while the store is incomplete.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::disk::write_atomically;
use tidewire_core::error::Error;
use tidewire_core::limits::MemoryBound;
use tokio::time::Instant;

use super::audit::{objects_of, unlisted_in_checkpoint};
use super::directory::{NodeDirectory, OwnedFiles};
use super::rebuild::Checkpoint;
use crate::checkpoint::{META, check_obtainable, disk_error, encode_metadata};
use crate::journaled::{Journaled, LocalDir, Metadata};
use crate::protocol::{Descriptor, JournalReader, Mark, Memory, Owner, Place};

/// Keeps `META` and `NODE` up to date in the owner's directory.
pub(super) struct LastCopy {
    directory: NodeDirectory,
    /// The directory, through the view of this ownership.
    dir: LocalDir,
    /// The content of `META`, if it is known. Held while the file is written.
    saved: Arc<Mutex<Option<Metadata>>>,
}

impl LastCopy {
    /// Records that the directory, which has just been rebuilt, is about to get writes that no other node has.
    pub(super) async fn begin(
        directory: &NodeDirectory,
        dir: &LocalDir,
        metadata: Metadata,
        owned: OwnedFiles,
    ) -> Result<Self, Error> {
        let copy = Self { directory: directory.clone(), dir: dir.clone(), saved: Arc::default() };
        copy.save_metadata(move || metadata).await?;
        directory.update(move |record| record.owned = Some(owned)).await?;
        Ok(copy)
    }

    /// Saves the metadata and the mark whenever a swap shows that they have changed. Never returns.
    pub(super) async fn keep_up(&self, owner: &Owner, journaled: &Journaled, interval: Duration) {
        let mut last_saved: Option<(Mark, Instant)> = None;
        loop {
            let (memory, source) = (owner.memory(), journaled.clone());
            if let Err(error) = self.save_metadata(move || source.metadata()).await {
                tracing::debug!(%error, "cannot save the metadata in data_dir");
            }
            // An idle owner only raises the revision, which is not worth a write each time.
            if last_saved.is_none_or(|(mark, at)| mark < memory.mark || at.elapsed() >= interval) {
                self.save_record(owner, journaled, memory, false).await;
                last_saved = Some((memory.mark, Instant::now()));
            }
            owner.swapped_after(memory.revision).await;
        }
    }

    /// Saves the exact end of an ownership, after `journaled` has been closed.
    pub(super) async fn finish(&self, owner: &Owner, journaled: &Journaled) {
        let source = journaled.clone();
        let is_synced = self.save_metadata(move || source.metadata()).await.is_ok() && journaled.is_synced();
        self.save_record(owner, journaled, owner.final_memory(), is_synced).await;
    }

    /// Saves the exact end of the journal of an owner that has resigned.
    pub(super) async fn save_end(&self, owner: &Owner, journaled: &Journaled) {
        self.save_record(owner, journaled, owner.final_memory(), false).await;
    }

    async fn save_record(&self, owner: &Owner, journaled: &Journaled, memory: Memory, is_synced: bool) {
        let (history, journaled) = (owner.history(), journaled.clone());
        let owned =
            OwnedFiles { is_synced, history, ..OwnedFiles::of(memory.mark.epoch, &owner.descriptor()) };
        self.directory.keep_in_mind(memory);
        let saved = self.directory.update(move |record| {
            // A cancelled write can run late, when the node has already finished this ownership.
            if let Some(earlier) =
                record.owned.take_if(|earlier| earlier.epoch <= owned.epoch && !earlier.is_synced)
            {
                record.remember(memory);
                record.owned =
                    Some(OwnedFiles { log_ends: journaled.log_ends().unwrap_or(earlier.log_ends), ..owned });
            }
        });
        if let Err(error) = saved.await {
            tracing::debug!(%error, "cannot record the end of the journal in data_dir");
        }
    }

    async fn save_metadata(&self, read: impl FnOnce() -> Metadata + Send + 'static) -> Result<(), Error> {
        let (dir, saved) = (self.dir.clone(), self.saved.clone());
        let save = move || {
            let mut saved = saved.lock();
            let (metadata, path) = (read(), dir.root.join(META));
            if saved.take().is_none_or(|earlier| earlier != metadata) {
                write_atomically(dir.disk.as_ref(), &path, &encode_metadata(&metadata))
                    .map_err(|error| disk_error("write", &path, error))?;
            }
            *saved = Some(metadata);
            Ok(())
        };
        self.dir.tasks.blocking(save).await?
    }
}

/// Fails with `Corrupt` if the directory has an owner's writes that the store lacks, so that it must not be cut back to
/// `checkpoint`.
///
/// `mark` is the furthest point that the node knows to have been confirmed.
pub(super) async fn check_store_has_copy(
    directory: &NodeDirectory,
    (place, descriptor): (&Place, &Descriptor),
    checkpoint: &Checkpoint,
    mark: Mark,
    memory: &MemoryBound,
) -> Result<(), Error> {
    let Some(owned) = directory.record().and_then(|record| record.owned) else { return Ok(()) };
    // The slots are read, because a damaged one is as bad as a missing one. Later journals are not in this directory.
    let mut journals = descriptor.journals.clone();
    journals.retain(|journal| journal.epoch <= owned.epoch);
    let gap = JournalReader::unclaimed(place.clone(), &journals).requiring(mark).within(memory).find_gap();
    let store = &checkpoint.store;
    let unlisted = unlisted_in_checkpoint(&store.place, objects_of(checkpoint).into_iter().collect());
    let (gap, unlisted) = futures::try_join!(gap, unlisted)?;
    if let Some(gap) = gap {
        return Err(gap.error);
    }
    // A piece that the local files contain survives the download, and a takeover uploads it again.
    let (dir, unlisted) = (directory.access().await?, unlisted.into_iter().collect());
    check_obtainable(&dir, store, checkpoint.list.clone(), unlisted, owned.epoch).await
}
