//! `site init`, which creates a cluster in a store, and its option `--prepare`.

use std::collections::BTreeSet;

use tidewire_core::clock::CeilingStore;
use tidewire_core::cross_tree::redo_intents;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::meta::{StoredCeiling, keys};

use super::{CLOCK_KEYS, MetaOpener, list_objects};
use crate::checkpoint::{
    CheckpointList, PieceStore, Trust, Upload, disk_error, forget_stored, immutable_files, metadata_file,
    record_stored, sync_files,
};
use crate::journaled::{CutFile, Metadata, list_files};
use crate::node::config::NodeConfig;
use crate::node::directory::{
    DirectoryKind, NODE, NodeDirectory, NodeRecord, UnfinishedCommand, VERSION, inspect, refused,
    remove_file, write_layout,
};
use crate::node::view::TransferSummary;
use crate::protocol::{Descriptor, Folder, Moved, Place};

/// Creates the cluster in its store from an empty or stopped data directory, which then belongs to a node.
///
/// `open_meta` is called only if the directory holds data. If the command is interrupted, run it again.
///
/// # Errors
/// Returns `Conflict` if the store already holds the cluster or the directory is in use, `Refused` if the directory
/// belongs to another site or to a node, and `Corrupt` if a log is damaged. Also fails if the store does.
pub async fn init(config: &NodeConfig, open_meta: MetaOpener<'_>) -> Result<TransferSummary, Error> {
    let (directory, place) = (NodeDirectory::lock(config, &config.data_dir).await?, config.journal_place());
    let (existing, mut descriptor) = (place.read().await?, Descriptor::new(&place, &config.random));
    let layout = match directory.kind() {
        DirectoryKind::Empty => None,
        DirectoryKind::Ordinary(layout) => Some(layout),
        DirectoryKind::Node(NodeRecord {
            memory,
            unfinished: Some(UnfinishedCommand::Init { layout }),
            ..
        }) => {
            descriptor.boot = memory.boot;
            layout
        }
        DirectoryKind::Node(_) => {
            if let Some(existing) = &existing {
                return Err(already_exists(&place, &existing.descriptor));
            }
            let reason = format!(
                "belongs to a node of a site that is not in {}; check site.store, or use an empty directory. To create \
                 the site again from the files of its last owner, add --from-node",
                place.location()
            );
            return Err(refused(directory.root(), &reason));
        }
    };
    if let Some(existing) = existing {
        settle(&directory, &place, (descriptor.boot, &existing.descriptor), layout).await?;
        return Ok(TransferSummary { trees: existing.descriptor.trees, ..TransferSummary::default() });
    }

    let mut metadata = Metadata::new();
    if layout.is_some() {
        let meta = open_meta(directory.root())?;
        metadata.extend(meta.list("").await?);
        let clock = StoredCeiling::new(meta);
        (descriptor.ceiling, descriptor.accepted) =
            (clock.load().await?.get(), clock.load_accepted().await?.get());
        check_metadata(config, &metadata)?;
        metadata.retain(|key, _| !CLOCK_KEYS.contains(&key.as_str()));
    }
    let dir = directory.access().await?;
    let list = move || redo_intents(&*dir.disk, &dir.root).and_then(|()| list_files(&dir));
    let mut files = config.tasks.blocking(list).await??;
    files.push(metadata_file(&metadata));
    let (store, list, uploaded_bytes) = upload(config, &files).await?;
    descriptor.checkpoint = Some(store.put_list(0, &list).await?);
    descriptor.trees = list.trees();

    // The directory is marked first. Otherwise a crash could leave a site that runs both with and without the store.
    directory.change(forget_stored).await?;
    directory.mark(descriptor.boot, 0, Some(UnfinishedCommand::Init { layout: layout.clone() })).await?;
    let stored = match place.create(&descriptor).await {
        Ok(()) => descriptor.clone(),
        Err(error) if error.kind() == ErrorKind::Conflict => place.read().await?.ok_or(error)?.descriptor,
        Err(error) => {
            return Err(error.reworded(format!("{error}; run `tidewire site init` again to finish")));
        }
    };
    settle(&directory, &place, (descriptor.boot, &stored), layout).await?;
    let summary = TransferSummary::new(&list, uploaded_bytes);
    let _optional =
        directory.change(move |dir| sync_files(dir, &list).and_then(|()| record_stored(dir, &list))).await;
    Ok(summary)
}

/// Finishes the conversion of the directory if the stored descriptor is ours, and otherwise undoes it.
async fn settle(
    directory: &NodeDirectory,
    place: &Place,
    (own_boot, stored): (u64, &Descriptor),
    layout: Option<String>,
) -> Result<(), Error> {
    if own_boot == stored.boot {
        return directory.mark(own_boot, 0, None).await;
    }
    if matches!(directory.kind(), DirectoryKind::Node(_)) {
        let undone = directory.change(move |dir| {
            layout.map_or_else(|| remove_file(dir, VERSION), |layout| write_layout(dir, &layout))?;
            remove_file(dir, NODE)
        });
        undone.await?;
    }
    Err(already_exists(place, stored))
}

fn already_exists(place: &Place, found: &Descriptor) -> Error {
    let problem = match &found.moved {
        Some(Moved::Exported) => {
            "held a site that was exported, and cannot be used again; use a new prefix or table".to_owned()
        }
        Some(Moved::Store { store, .. }) => format!(
            "held a site that has moved to {}; to add a node to that site, configure its store and run `tidewire \
             serve`, and to create a site or restore a backup, use a new prefix or table",
            store.location
        ),
        None => "already holds a site; to restore a backup or create another site, use a new prefix or table, and \
                 to add a node to the existing site, run `tidewire serve` with an empty data_dir"
            .to_owned(),
    };
    Error::new(ErrorKind::Conflict, format!("{} {problem}", place.location()))
}

fn check_metadata(config: &NodeConfig, metadata: &Metadata) -> Result<(), Error> {
    let cluster = &config.cluster;
    let reason = match metadata.get(keys::SITE_ID.key()) {
        Some(found) if found != cluster.as_str() => format!(
            "belongs to site {}, but the configuration says {cluster}; correct cluster.id",
            String::from_utf8_lossy(found)
        ),
        Some(_) => match metadata.keys().find_map(|key| key.strip_prefix(keys::LOG_PROVIDER.prefix())) {
            Some(tree) => format!(
                "has the tree {tree}, whose log is kept by a custom provider; move the data with `tidewire dump` and \
                 `tidewire load`"
            ),
            None => return Ok(()),
        },
        None => "has lost its metadata (meta.redb); restore the whole directory from a copy".to_owned(),
    };
    Err(refused(&config.data_dir, &reason))
}

/// Uploads the snapshots and finished segments of a server that is still running, so that [`init`] has little left to
/// do. It changes nothing in the data directory, and can be repeated.
///
/// # Errors
/// Returns `Conflict` if the store already holds the cluster, and `Refused` unless the directory holds the data of a
/// site without `[site]`. Also fails if the store or the disk does.
pub async fn prepare(config: &NodeConfig) -> Result<TransferSummary, Error> {
    let place = config.journal_place();
    if let Some(existing) = place.read().await? {
        return Err(already_exists(&place, &existing.descriptor));
    }
    let (dir, cluster) = (config.local_dir(&config.data_dir), config.cluster.to_string());
    let files = config.tasks.blocking(move || {
        let unreadable = |error| disk_error("read data_dir", &dir.root, error);
        let has_version = dir.disk.exists(&dir.root.join(VERSION)).map_err(unreadable)?;
        if !has_version || !matches!(inspect(&dir, &cluster)?, DirectoryKind::Ordinary(_)) {
            return Err(refused(
                &dir.root,
                "does not hold the data of a site without [site]; check the path",
            ));
        }
        immutable_files(&dir).map_err(unreadable)
    });
    let (store, list, uploaded_bytes) = upload(config, &files.await??).await?;
    store.put_list(0, &list).await?;
    Ok(TransferSummary::new(&list, uploaded_bytes))
}

/// Uploads files under epoch 0, reusing what earlier commands have uploaded.
pub(super) async fn upload(
    config: &NodeConfig,
    files: &[CutFile],
) -> Result<(PieceStore, CheckpointList, u64), Error> {
    let store = PieceStore::new(config.files_place(), &config.random);
    let mut list = merge_prepared(&store, &check_empty(config).await?).await?;
    let upload = Upload {
        store: &store,
        epoch: 0,
        trust: Trust::Nothing,
        tuning: &config.tuning,
        tasks: &config.tasks,
    };
    let uploaded_bytes = upload.run(files, &mut list).await?;
    Ok((store, list, uploaded_bytes))
}

/// Checks that the configured stores hold no objects of another site, and returns the prepared lists and pieces.
pub(super) async fn check_empty(config: &NodeConfig) -> Result<BTreeSet<String>, Error> {
    let (place, files) = (config.journal_place(), config.files_place());
    if files.location() != place.location() {
        list_prepared(&place).await?;
        if let Some(existing) = files.read().await? {
            return Err(already_exists(&files, &existing.descriptor));
        }
    }
    list_prepared(&files).await
}

/// Lists the objects of epoch 0. Fails if there are others, which a new site would replay or delete.
async fn list_prepared(place: &Place) -> Result<BTreeSet<String>, Error> {
    let objects = list_objects(place).await?;
    if let Some((name, _)) = objects.iter().find(|(_, epoch)| *epoch > 0) {
        let message = format!(
            "{} holds objects of another site, such as {name}; use an empty prefix, or delete them if that site is \
             no longer needed",
            place.location()
        );
        return Err(Error::new(ErrorKind::Conflict, message));
    }
    Ok(objects.into_iter().map(|(name, _)| name).collect())
}

/// Combines the lists among `objects`, taking the longest version of each file whose pieces are all there.
async fn merge_prepared(store: &PieceStore, objects: &BTreeSet<String>) -> Result<CheckpointList, Error> {
    let (mut merged, prefix) = (CheckpointList::default(), store.place.prefix(Folder::Checkpoints));
    for object in objects {
        if !object.starts_with(&prefix) {
            continue;
        }
        let list = match store.get_list(object).await {
            Err(error) if error.kind() == ErrorKind::Corrupt => continue,
            list => list?,
        };
        for (path, file) in list.files {
            let is_complete = file.pieces.iter().all(|piece| objects.contains(&piece.object));
            if is_complete && merged.files.get(&path).is_none_or(|known| known.length() < file.length()) {
                merged.files.insert(path, file);
            }
        }
    }
    Ok(merged)
}
