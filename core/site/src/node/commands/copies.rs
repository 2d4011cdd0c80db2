//! `site init --from-copy`, which adopts a store that was copied or restored to an earlier state.
//!
//! Such a store may lack writes that peers, sinks and readers have seen, so adopting it is a restore. The restore is
//! prepared in a local directory and uploaded as a checkpoint. One swap then makes it the site.

use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::meta::MetaChange;
use tidewire_core::sink::restored_sinks;
use tidewire_core::tree::settle_restored;
use tidewire_core::wal::TreeFile;
use tidewire_core::wal::file::LogFiles;

use super::{list_objects, still_running};
use crate::checkpoint::{PieceStore, TREES, Trust, Upload, disk_error, metadata_file};
use crate::journaled::{CutFile, LocalDir, Metadata, list_files};
use crate::node::config::NodeConfig;
use crate::node::directory::{
    DirectoryKind, NodeDirectory, NodeRecord, UnfinishedCommand, refused, remove_file,
};
use crate::node::rebuild::Checkpoint;
use crate::node::view::TransferSummary;
use crate::protocol::{Descriptor, JournalReader, Moved, Place};

/// The epochs that are skipped. The original may have gone on after the copy was made, and its slots and pieces must
/// never pass for those of the restored site.
const EPOCH_GAP: u64 = 1_000;
/// The metadata key that keeps a restored site from accepting writes until it has caught up with its peers.
const RESTORED: &str = "restored";

/// Adopts the copy of a cluster in the configured stores, as a restore. The data directory must be empty.
///
/// The cluster gets a new boot id, so the directories of the original's nodes are never overwritten with it. Unless
/// `alone` is set, it accepts no writes until it has caught up with its peers. If the command is interrupted, run it
/// again.
///
/// # Errors
/// Returns `NotFound` if the store holds no such cluster, `Conflict` if a node is serving it, `Refused` if the directory
/// is not empty, and `Corrupt` if the copy is incomplete. Also fails if the store or the disk does.
pub async fn init_from_copy(config: &NodeConfig, alone: bool) -> Result<TransferSummary, Error> {
    let (directory, place) = (NodeDirectory::lock(config, &config.data_dir).await?, config.journal_place());
    let boot = match directory.kind() {
        DirectoryKind::Empty => config.random.id(),
        DirectoryKind::Node(NodeRecord {
            boot, unfinished: Some(UnfinishedCommand::InitFromCopy), ..
        }) => boot,
        _ => {
            let reason =
                "holds data that may be newer than the copy; move it away, or use an empty directory";
            return Err(refused(directory.root(), reason));
        }
    };
    let stored = place.read().await?.ok_or_else(|| {
        let message = format!(
            "there is no copy of a site in {}; check the store's url and cluster.id",
            place.location()
        );
        Error::new(ErrorKind::NotFound, message)
    })?;
    let copy = &stored.descriptor;
    if copy.boot == boot {
        directory.mark(boot, 0, None).await?;
        return Ok(TransferSummary { trees: copy.trees.clone(), ..TransferSummary::default() });
    }
    let store = PieceStore::new(files_place(config, copy)?, &config.random);
    check_stopped(&place, copy).await?;

    let checkpoint = Checkpoint::read(store.clone(), copy.checkpoint.clone()).await?;
    directory.mark(boot, 0, Some(UnfinishedCommand::InitFromCopy)).await?;
    let dir = directory.access().await?;
    let downloaded_bytes = checkpoint.download(&dir).await?;
    let metadata = checkpoint.replay(&dir, JournalReader::unclaimed(place.clone(), &copy.journals)).await?;
    let now_ms = config.wall.now_millis();
    let files = config.tasks.blocking(move || settle(&dir, metadata, now_ms, alone)).await??;

    let listed = [list_objects(&place).await?, list_objects(&store.place).await?].concat();
    let epoch =
        listed.into_iter().map(|(_, epoch)| epoch).fold(copy.epoch, u64::max).saturating_add(EPOCH_GAP);
    let mut list = checkpoint.list.as_ref().clone();
    let upload = Upload {
        store: &store,
        epoch,
        trust: Trust::SameFiles,
        tuning: &config.tuning,
        tasks: &config.tasks,
    };
    let uploaded_bytes = upload.run(&files, &mut list).await?;
    let checkpoint = Some(store.put_list(epoch, &list).await?);
    let restored = Descriptor { boot, epoch, checkpoint, journals: Vec::new(), moved: None, ..copy.clone() };
    place.replace(&stored, restored, &config.random).await?;
    directory.mark(boot, 0, None).await?;
    Ok(TransferSummary::new(&list, downloaded_bytes + uploaded_bytes))
}

/// Returns the place that holds the copy's pieces.
fn files_place(config: &NodeConfig, copy: &Descriptor) -> Result<Place, Error> {
    let (place, files) = (config.journal_place(), config.files_place());
    let reason = match (&copy.moved, &copy.checkpoint) {
        (Some(Moved::Store { store, .. }), _) => {
            format!("its site had moved to {}; use a copy of that store", store.location)
        }
        (_, Some(checkpoint)) if copy.place == place.location() => {
            return place.resolve(&checkpoint.store, &config.stores.all());
        }
        (_, Some(checkpoint)) if checkpoint.store.location == files.store_ref().location => format!(
            "it would share the pieces in {} with the original, and each would delete those of the other; copy them \
             too, and set site.files to that copy",
            files.location()
        ),
        _ => return Ok(files),
    };
    Err(Error::new(ErrorKind::Refused, format!("cannot use the copy in {}: {reason}", place.location())))
}

/// Checks that the owner that `copy` names is not renewing its lease there.
async fn check_stopped(place: &Place, copy: &Descriptor) -> Result<(), Error> {
    let Some(owner) = copy.owner.as_ref().filter(|_| copy.place == place.location()) else { return Ok(()) };
    tokio::time::sleep(Duration::from_millis(owner.lease_ms)).await;
    match place.read().await? {
        Some(now) if now.descriptor != *copy => Err(still_running(place, &owner.node)),
        _ => Ok(()),
    }
}

/// Changes the trees and the metadata as the restore of a backup does, and returns the files to upload. Blocks.
fn settle(dir: &LocalDir, mut metadata: Metadata, now_ms: u64, alone: bool) -> Result<Vec<CutFile>, Error> {
    let entries: Vec<_> = metadata.clone().into_iter().collect();
    for file in list_files(dir)? {
        let tree = file.path.strip_suffix("/wal/MANIFEST").and_then(|path| path.rsplit('/').next());
        let Some(tree) = tree.map(TreeName::new).transpose()? else { continue };
        let tree_dir = dir.root.join(TREES).join(tree.as_str());
        remove_file(dir, &format!("{TREES}/{tree}/{}", TreeFile::RunHistory.path()))
            .map_err(|error| disk_error("remove the run history in", &tree_dir, error))?;
        let log = LogFiles::open(dir.disk.clone(), &tree_dir.join("wal"))?;
        let restored = settle_restored(&dir.disk, &tree_dir, log.manifest().incarnation, log.end()?, now_ms)?;
        for change in restored_sinks(&entries, &tree, &restored)? {
            if let MetaChange::Put { key, value } = change {
                metadata.insert(key, value);
            }
        }
    }
    if !alone {
        metadata.insert(RESTORED.to_owned(), "1".into());
    }
    let mut files = list_files(dir)?;
    files.push(metadata_file(&metadata));
    Ok(files)
}
