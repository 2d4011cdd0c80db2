//! `site init --from-node`, which creates a site in an empty prefix from the directory of its last owner.

use tidewire_core::cross_tree::redo_intents;
use tidewire_core::error::{Error, ErrorKind};

use super::copies::check_stopped;
use super::initializing::upload;
use super::recovery::{Recovery, RecoveryOptions, settle};
use crate::checkpoint::forget_stored;
use crate::node::config::NodeConfig;
use crate::node::directory::{NodeDirectory, NodeRecord, OwnedFiles, UnfinishedCommand, refused};
use crate::node::rebuild::read_metadata;
use crate::node::view::TransferSummary;
use crate::protocol::{Descriptor, Place};

/// Uploads the data directory as a new cluster, to which the directory then belongs.
pub(super) async fn recover_from_node(
    config: &NodeConfig,
    options: RecoveryOptions,
) -> Result<Recovery, Error> {
    let (directory, place) = (NodeDirectory::lock(config, &config.data_dir).await?, config.journal_place());
    let Some(NodeRecord { memory, owned: Some(owned), unfinished, .. }) = directory.record() else {
        let reason = "does not hold the files of an owner; run the command on the node that owned the site last, \
                      whose log or `tidewire status` says that it keeps its files";
        return Err(refused(directory.root(), reason));
    };
    let mut descriptor = Descriptor::new(&place, &config.random);
    if let Some(UnfinishedCommand::InitFromNode { boot }) = unfinished {
        descriptor.boot = boot;
    }
    let boot = descriptor.boot;
    let transfer = match place.read().await? {
        Some(created) if created.descriptor.boot == boot => {
            TransferSummary { trees: created.descriptor.trees, ..TransferSummary::default() }
        }
        Some(_) => {
            let message = format!(
                "{} holds a site, but --from-node needs an empty prefix; add a [stores.NAME] section with a new \
                 prefix or table, and name it in site.store",
                place.location()
            );
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        None => {
            check_former_site(config, memory.boot, owned, options.accept_loss).await?;
            directory
                .update(move |record| record.unfinished = Some(UnfinishedCommand::InitFromNode { boot }))
                .await?;
            (descriptor.ceiling, descriptor.accepted) = (owned.ceiling, owned.accepted);
            create(config, &directory, descriptor, options.alone).await?
        }
    };
    directory.mark(boot, 0, None).await?;
    Ok(Recovery { is_after_crash: !owned.is_synced, ..Recovery::of(transfer) })
}

/// Checks the site with the id `boot`, if one of the configured stores still has it.
async fn check_former_site(
    config: &NodeConfig,
    boot: u64,
    owned: OwnedFiles,
    accept_loss: bool,
) -> Result<(), Error> {
    for store in config.stores.all() {
        let place = Place::new(store, config.cluster.clone());
        // The former store may be unreachable or damaged, which is what this command is for.
        let Ok(Some(found)) = place.read().await else { continue };
        let former = found.descriptor;
        if former.boot != boot || former.moved.is_some() {
            continue;
        }
        check_stopped(&place, &former).await?;
        if !accept_loss && former.journals.last().is_some_and(|journal| journal.epoch > owned.epoch) {
            let reason = format!(
                "lacks the writes of a node that has owned the site in {} since; run the command on that node, or add \
                 --accept-loss to continue without them",
                place.location()
            );
            return Err(refused(&config.data_dir, &reason));
        }
    }
    Ok(())
}

async fn create(
    config: &NodeConfig,
    directory: &NodeDirectory,
    mut descriptor: Descriptor,
    alone: bool,
) -> Result<TransferSummary, Error> {
    directory.change(forget_stored).await?;
    let (dir, now_ms) = (directory.access().await?, config.wall.now_millis());
    let files = config.tasks.blocking(move || {
        redo_intents(&*dir.disk, &dir.root)?;
        settle(&dir, read_metadata(&dir)?, now_ms, alone)
    });
    let (store, list, uploaded_bytes) = upload(config, &files.await??).await?;
    descriptor.checkpoint = Some(store.put_list(0, &list).await?);
    descriptor.trees = list.trees();
    let unfinished = |error: Error| error.reworded(format!("{error}; run the same command again to finish"));
    config.journal_place().create(&descriptor).await.map_err(unfinished)?;
    Ok(TransferSummary::new(&list, uploaded_bytes))
}
