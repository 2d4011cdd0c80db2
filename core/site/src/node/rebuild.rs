//! Rebuilds a data directory from a checkpoint and the journal.

use std::sync::Arc;

use tidewire_core::disk::read_whole;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::random::Random;

use crate::checkpoint::{CheckpointList, Download, META, PieceStore, decode_metadata, disk_error};
use crate::journaled::{LocalDir, Metadata, Replay};
use crate::protocol::{CheckpointRef, Descriptor, JournalReader, Place};
use crate::store::NamedStore;

/// A checkpoint that a descriptor names. A cluster without one starts from an empty directory.
#[derive(Clone, Debug)]
pub(super) struct Checkpoint {
    pub(super) reference: Option<CheckpointRef>,
    pub(super) store: PieceStore,
    pub(super) list: Arc<CheckpointList>,
}

impl Checkpoint {
    /// Reads the list of the checkpoint that `descriptor` names, from whichever of `stores` holds it.
    pub(super) async fn find(
        place: &Place,
        descriptor: &Descriptor,
        stores: &[NamedStore],
        random: &Random,
    ) -> Result<Self, Error> {
        let files_place = match &descriptor.checkpoint {
            Some(reference) => place.resolve(&reference.store, stores)?,
            None => place.clone(),
        };
        Self::read(PieceStore::new(files_place, random), descriptor.checkpoint.clone()).await
    }

    /// Reads the list of a checkpoint from `store`.
    pub(super) async fn read(store: PieceStore, reference: Option<CheckpointRef>) -> Result<Self, Error> {
        let list = match &reference {
            Some(reference) => store.get_list(&reference.object).await?,
            None => CheckpointList::default(),
        };
        Ok(Self { reference, store, list: Arc::new(list) })
    }

    /// Makes `dir` equal to the checkpoint before a replay, and returns the number of bytes downloaded.
    pub(super) async fn download(&self, dir: &LocalDir) -> Result<u64, Error> {
        let (store, list) = (&self.store, &self.list);
        Download { dir, store, list, reserve_bytes: 0, verifies_log_ends: true, progress: &|_| {} }
            .run()
            .await
    }

    /// Applies the slots of `reader` to a directory that equals the checkpoint, and returns the resulting metadata.
    pub(super) async fn replay(
        &self,
        dir: &LocalDir,
        mut reader: JournalReader<'_>,
    ) -> Result<Metadata, Error> {
        let (tasks, dir, has_metadata) = (&dir.tasks, dir.clone(), self.list.files.contains_key(META));
        let start = move || {
            let metadata = if has_metadata { read_metadata(&dir)? } else { Metadata::new() };
            Ok::<_, Error>(Replay::new(dir, metadata))
        };
        let mut replay = tasks.blocking(start).await??;
        while let Some(slot) = reader.next().await? {
            let apply =
                move || slot.entries.iter().try_for_each(|entry| replay.apply(entry)).map(|()| replay);
            replay = tasks.blocking(apply).await??;
        }
        tasks.blocking(move || replay.finish()).await?
    }
}

/// Reads the file `META`. Blocks.
pub(super) fn read_metadata(dir: &LocalDir) -> Result<Metadata, Error> {
    let path = dir.root.join(META);
    let bytes = read_whole(dir.disk.as_ref(), &path).map_err(|error| disk_error("read", &path, error))?;
    decode_metadata(bytes.into())
        .ok_or_else(|| Error::new(ErrorKind::Corrupt, format!("{} is damaged", path.display())))
}
