//! `site init --from-node`, which creates a site in an empty prefix from the directory of its last owner.

use std::collections::BTreeSet;

use tidewire_core::cross_tree::redo_intents;
use tidewire_core::disk::write_atomically;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::wal::file::LogFiles;

use super::copies::check_stopped;
use super::initializing::{check_empty, upload};
use super::list_objects;
use super::recovery::{Recovery, RecoveryOptions, settle};
use crate::checkpoint::{META, TREES, disk_error, encode_metadata, forget_stored, tree_names};
use crate::journaled::{LocalDir, LogEnds};
use crate::node::config::NodeConfig;
use crate::node::directory::{NodeDirectory, NodeRecord, OwnedFiles, UnfinishedCommand, refused};
use crate::node::notes::find_refusing_node;
use crate::node::rebuild::read_metadata;
use crate::node::view::TransferSummary;
use crate::protocol::{Descriptor, Folder, Memory, Place, StoredDescriptor};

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
            check_empty(config).await?;
            let former = find_former_site(config, memory.boot).await?;
            if let Some(reason) = former.objection(memory, &owned).filter(|_| !options.accept_loss) {
                return Err(refused(directory.root(), &reason));
            }
            directory
                .update(move |record| record.unfinished = Some(UnfinishedCommand::InitFromNode { boot }))
                .await?;
            (descriptor.ceiling, descriptor.accepted) = (owned.ceiling.max(former.ceiling), owned.accepted);
            create(config, &directory, descriptor, owned.log_ends, options).await?
        }
    };
    directory.mark(boot, 0, None).await?;
    Ok(Recovery { is_after_crash: !owned.is_synced, ..Recovery::of(transfer) })
}

/// What the configured stores still show of the site that the directory belongs to.
#[derive(Default)]
struct FormerSite {
    /// The highest epoch in which a node is known to have owned it.
    last_epoch: u64,
    /// The epoch of the descriptor's last journal, or those of all slots if there is no descriptor.
    journals: BTreeSet<u64>,
    ceiling: u64,
    revision: u64,
    /// A node that has seen writes which the store lost in a rollback.
    refusing_node: Option<String>,
}

impl FormerSite {
    /// Returns which writes would be lost if the site continued from the files that `owned` describes.
    fn objection(&self, memory: Memory, owned: &OwnedFiles) -> Option<String> {
        let OwnedFiles { epoch, ref history, .. } = *owned;
        // A node that takes over after a rollback may draw a lower epoch than the one that was lost.
        let has_diverged = self.journals.iter().any(|&other| {
            let is_within_history =
                history.first().is_some_and(|oldest| (oldest.epoch..epoch).contains(&other));
            is_within_history && history.iter().all(|ended| ended.epoch != other)
        });
        let is_outdated = has_diverged || memory.mark.epoch.max(self.last_epoch) > epoch;
        match (&self.refusing_node, memory.refused || has_diverged) {
            (_, true) if is_outdated => Some(
                "has writes that the store lost, but lacks those of a node that has served the store since; to keep the \
                 former and give up the latter, add --accept-loss"
                    .to_owned(),
            ),
            (Some(node), false) if self.last_epoch == epoch && self.revision >= memory.revision => Some(format!(
                "continues from a store that had gone back in time, and lacks writes that node {node} has seen; run the \
                 command on the node that owned the site before that, or add --accept-loss to continue without them"
            )),
            _ => is_outdated.then(|| {
                "lacks the writes of a node that has owned the site since; run the command on that node, or add \
                 --accept-loss to continue without them"
                    .to_owned()
            }),
        }
    }
}

/// Looks for the site with the id `boot`, and fails if it is running.
async fn find_former_site(config: &NodeConfig, boot: u64) -> Result<FormerSite, Error> {
    let mut former = FormerSite::default();
    for store in config.stores.all() {
        let place = Place::new(store, config.cluster.clone());
        match place.read().await {
            Ok(Some(StoredDescriptor { descriptor, .. }))
                if descriptor.boot == boot && descriptor.moved.is_none() =>
            {
                check_stopped(&place, &descriptor).await?;
                let open_journal = descriptor.journals.last().map(|journal| journal.epoch);
                former.journals.extend(open_journal);
                former.last_epoch = former.last_epoch.max(open_journal.unwrap_or(0));
                (former.ceiling, former.revision) = (descriptor.ceiling, descriptor.revision);
                former.refusing_node = find_refusing_node(&place).await.ok().flatten();
            }
            Ok(Some(_)) => {}
            // The former store may be unreachable, which is one of the things that this command is for.
            Err(error) if error.kind() != ErrorKind::Corrupt => {}
            // Without a descriptor, the names of the objects tell. An abandoned move leaves some of the next epoch.
            Ok(None) | Err(_) => {
                let slots = place.prefix(Folder::Journal);
                for (name, epoch) in list_objects(&place).await.unwrap_or_default() {
                    former.last_epoch = former.last_epoch.max(epoch.saturating_sub(1));
                    former.journals.extend(name.starts_with(&slots).then_some(epoch));
                }
            }
        }
    }
    Ok(former)
}

async fn create(
    config: &NodeConfig,
    directory: &NodeDirectory,
    mut descriptor: Descriptor,
    log_ends: LogEnds,
    options: RecoveryOptions,
) -> Result<TransferSummary, Error> {
    directory.change(forget_stored).await?;
    let (dir, now_ms) = (directory.access().await?, config.wall.now_millis());
    let files = config.tasks.blocking(move || {
        check_logs(&dir, options.accept_loss)?;
        if !options.accept_loss {
            check_log_ends(&dir, &log_ends)?;
        }
        redo_intents(&*dir.disk, &dir.root)?;
        let (mut metadata, path) = (read_metadata(&dir)?, dir.root.join(META));
        let files = settle(&dir, &mut metadata, now_ms, options.alone)?;
        // The trees have changed too, and another attempt has to find metadata that matches them.
        write_atomically(&*dir.disk, &path, &encode_metadata(&metadata))
            .map_err(|error| disk_error("write", &path, error))?;
        Ok::<_, Error>(files)
    });
    let (store, list, uploaded_bytes) = upload(config, &files.await??).await?;
    descriptor.checkpoint = Some(store.put_list(0, &list).await?);
    descriptor.trees = list.trees();
    let unfinished = |error: Error| error.reworded(format!("{error}; run the same command again to finish"));
    config.journal_place().create(&descriptor).await.map_err(unfinished)?;
    Ok(TransferSummary::new(&list, uploaded_bytes))
}

/// Verifies every log, and cuts the damaged ones if `accept_loss` is set. Blocks.
///
/// A node does not sync its logs, so a power failure can leave a hole in one, before parts that did reach the disk.
fn check_logs(dir: &LocalDir, accept_loss: bool) -> Result<(), Error> {
    let unreadable = |error| disk_error("read data_dir", &dir.root, error);
    for tree in tree_names(dir).map_err(unreadable)? {
        let path = dir.root.join(TREES).join(&tree).join("wal");
        if !dir.disk.exists(&path.join("MANIFEST")).map_err(unreadable)? {
            continue;
        }
        let log = LogFiles::open(dir.disk.clone(), &path)?;
        let Some(damage) = log.check(&mut |_, _| {})?.damage else { continue };
        if !accept_loss {
            let message = format!(
                "{} is damaged at byte {} ({}), which a crash of the machine can cause; add --accept-loss to continue \
                 without the later writes of tree {tree}",
                damage.file.display(),
                damage.at,
                damage.what
            );
            return Err(Error::new(ErrorKind::Corrupt, message));
        }
        log.cut(&damage)?;
    }
    Ok(())
}

/// Checks that each log is at least as long as its owner has recorded. Blocks.
fn check_log_ends(dir: &LocalDir, log_ends: &LogEnds) -> Result<(), Error> {
    let unreadable = |error| disk_error("read data_dir", &dir.root, error);
    for (tree, &(incarnation, end)) in log_ends {
        let path = dir.root.join(TREES).join(tree).join("wal");
        let finding = if dir.disk.exists(&path.join("MANIFEST")).map_err(unreadable)? {
            let log = LogFiles::open(dir.disk.clone(), &path)?;
            // A tree that was created again has a new log.
            if log.manifest().incarnation.get() != incarnation || log.end()?.get() >= end {
                continue;
            }
            "lacks acknowledged writes, because the machine crashed or another program cut it"
        } else {
            "is missing, because the tree was deleted just before a crash or another program removed it"
        };
        let message = format!(
            "the log in {} {finding}; add --accept-loss to continue without those writes of tree {tree}",
            path.display()
        );
        return Err(Error::new(ErrorKind::Corrupt, message));
    }
    Ok(())
}
