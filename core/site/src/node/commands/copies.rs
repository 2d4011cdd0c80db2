//! `site init --from-copy`, which adopts a store that was copied, was restored to an earlier state, or has a gap in
//! its journal.
//!
//! Such a store may lack writes that peers, sinks and readers have seen, so adopting it is a restore. The restore is
//! prepared in a local directory and uploaded as a checkpoint. One swap then makes it the site.

use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};

use super::recovery::{DiscardedSlots, Recovery, RecoveryOptions, settle};
use super::{list_objects, still_running};
use crate::checkpoint::{PieceStore, Trust, Upload, retry};
use crate::node::config::NodeConfig;
use crate::node::directory::{DirectoryKind, NodeDirectory, NodeRecord, UnfinishedCommand, refused};
use crate::node::rebuild::Checkpoint;
use crate::node::view::TransferSummary;
use crate::protocol::{Descriptor, Folder, Gap, JournalRange, JournalReader, Mark, Moved, Place};

/// The epochs that are skipped. The original may have gone on after the copy was made, and its slots and pieces must
/// never pass for those of the restored site.
const EPOCH_GAP: u64 = 1_000;

/// Adopts the copy of a cluster in the configured stores. The data directory must be empty.
pub(super) async fn recover_from_copy(
    config: &NodeConfig,
    options: RecoveryOptions,
) -> Result<Recovery, Error> {
    let (directory, place) = (NodeDirectory::lock(config, &config.data_dir).await?, config.journal_place());
    let boot = match directory.kind() {
        DirectoryKind::Empty => config.random.id(),
        DirectoryKind::Node(NodeRecord {
            memory, unfinished: Some(UnfinishedCommand::InitFromCopy), ..
        }) => memory.boot,
        _ => {
            let reason =
                "holds data that may be newer than the copy; move it away, or use an empty directory";
            return Err(refused(directory.root(), reason));
        }
    };
    let stored = place.read_version().await?.ok_or_else(|| {
        let message = format!(
            "there is no copy of a site in {}; check the store's url and cluster.id",
            place.location()
        );
        Error::new(ErrorKind::NotFound, message)
    })?;
    let copy = &stored.descriptor;
    if copy.boot == boot {
        directory.mark(boot, 0, None).await?;
        return Ok(Recovery::of(TransferSummary { trees: copy.trees.clone(), ..TransferSummary::default() }));
    }
    let store = PieceStore::new(files_place(config, copy)?, &config.random);
    check_stopped(&place, copy).await?;

    let checkpoint = Checkpoint::read(store.clone(), copy.checkpoint.clone()).await?;
    let (mut journals, mark) = (copy.journals.clone(), stored.evidence.mark(copy));
    let read = |journals: &[JournalRange]| {
        JournalReader::unclaimed(place.clone(), journals).requiring(mark).within(&config.limits.memory)
    };
    let gap = if options.accept_loss { read(&journals).find_gap().await? } else { None };
    let discarded = match &gap {
        Some(gap) => Some(cut_at(&place, &mut journals, gap, mark).await?),
        None => None,
    };
    directory.mark(boot, 0, Some(UnfinishedCommand::InitFromCopy)).await?;
    let dir = directory.access().await?;
    let downloaded_bytes = checkpoint.download(&dir).await?;
    let mut metadata = checkpoint.replay(&dir, read(&journals)).await?;
    let now_ms = config.wall.now_millis();
    let files = config.tasks.blocking(move || settle(&dir, &mut metadata, now_ms, options.alone)).await??;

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
    delete_notes(&place).await?;
    place.replace(&stored.into(), restored, &config.random).await?;
    directory.mark(boot, 0, None).await?;
    Ok(Recovery { discarded, ..Recovery::of(TransferSummary::new(&list, downloaded_bytes + uploaded_bytes)) })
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
pub(super) async fn check_stopped(place: &Place, copy: &Descriptor) -> Result<(), Error> {
    let Some(owner) = copy.owner.as_ref().filter(|_| copy.place == place.location()) else { return Ok(()) };
    tokio::time::sleep(Duration::from_millis(owner.lease_ms)).await;
    match place.read().await? {
        Some(now) if now.descriptor != *copy => Err(still_running(place, &owner.node)),
        _ => Ok(()),
    }
}

/// Ends the journals at a gap, and counts the slots from there on.
async fn cut_at(
    place: &Place,
    journals: &mut Vec<JournalRange>,
    gap: &Gap,
    mark: Mark,
) -> Result<DiscardedSlots, Error> {
    let mut slots = 0;
    for journal in journals.iter().filter(|journal| journal.epoch >= gap.epoch) {
        let first = if journal.epoch == gap.epoch { gap.slot } else { journal.first };
        let end = if let Some(end) = journal.end {
            end
        } else {
            let prefix = place.journal_prefix(journal.epoch);
            let names = retry(|| place.store().list(&prefix, "")).await?;
            let numbers = names.iter().filter_map(|name| name.strip_prefix(&prefix)?.parse::<u64>().ok());
            numbers.map(|number| number.saturating_add(1)).fold(mark.end_in(journal.epoch), u64::max)
        };
        slots += end.saturating_sub(first);
    }
    journals.retain(|journal| journal.epoch <= gap.epoch);
    if let Some(last) = journals.last_mut() {
        last.end = Some(gap.slot);
    }
    Ok(DiscardedSlots { first_object: place.slot_name(gap.epoch, gap.slot), slots })
}

/// Deletes the notes of the former nodes, which may say that they refuse the store.
async fn delete_notes(place: &Place) -> Result<(), Error> {
    let prefix = place.prefix(Folder::Nodes);
    let names = retry(|| place.store().list(&prefix, "")).await?;
    Ok(retry(|| place.store().delete_many(&names)).await?)
}
