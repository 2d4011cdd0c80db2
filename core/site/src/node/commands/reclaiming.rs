//! `stores reclaim`, which deletes a cluster's objects from a store that it has left by a move or an export.

use futures::{StreamExt, TryStreamExt, stream};
use tidewire_core::error::{Error, ErrorKind};

use super::{find_exported, list_objects};
use crate::checkpoint::retry;
use crate::node::config::SiteStores;
use crate::node::sweeper::PARALLEL_DELETES;
use crate::protocol::{Descriptor, Folder, Place};

/// Deletes everything but the descriptor from the store called `name`, and returns the number of objects. `start` is a
/// place from which the cluster's last descriptor can be reached.
pub(in crate::node) async fn reclaim(start: &Place, stores: &SiteStores, name: &str) -> Result<u64, Error> {
    let old = &stores.place(name, start.cluster())?;
    let refused =
        |reason: &str| Error::new(ErrorKind::Refused, format!("cannot reclaim store {name}: {reason}"));
    let last = if let Some(exported) = find_exported(start, &stores.all()).await? {
        exported
    } else {
        let (live_place, live) = start.read_live(&stores.all()).await?;
        if old.location() == live_place.location() {
            return Err(refused("the site is in this store; move it first with `tidewire stores move`"));
        }
        if has_pieces_in(&live.descriptor, old) {
            return Err(refused(
                "the site keeps its checkpoints in this store; move them first with `tidewire stores move --files`",
            ));
        }
        live.descriptor
    };
    if !was_left(old, &last, stores).await? {
        return Err(refused(
            "the site has not moved away from it, so its objects may belong to another site",
        ));
    }
    // Objects of the last epoch or a later one belong to a move into this store.
    let objects = list_objects(old).await?.into_iter().filter(|(_, epoch)| *epoch < last.epoch);
    let mut names: Vec<String> = objects.map(|(name, _)| name).collect();
    // The last list of an exported site is deleted last. Once it is gone, a store without the descriptor may have been
    // given to a new site, whose objects must stay.
    let list = last.checkpoint.as_ref().filter(|_| has_pieces_in(&last, old)).map(|list| &list.object);
    if let Some(list) = list
        && !names.contains(list)
        && old.read().await?.is_none()
    {
        return Ok(0);
    }
    let notes = old.prefix(Folder::Nodes);
    names.extend(retry(|| old.store().list(&notes, "")).await?);
    let count = names.len() as u64;
    let (lists, others): (Vec<_>, Vec<_>) = names.into_iter().partition(|name| Some(name) == list);
    delete_all(old, others).await?;
    delete_all(old, lists).await?;
    Ok(count)
}

async fn delete_all(place: &Place, names: Vec<String>) -> Result<(), Error> {
    let deletes = stream::iter(names).map(|name| async move { retry(|| place.store().delete(&name)).await });
    Ok(deletes.buffered(PARALLEL_DELETES).try_collect::<()>().await?)
}

fn has_pieces_in(descriptor: &Descriptor, place: &Place) -> bool {
    descriptor
        .checkpoint
        .as_ref()
        .is_some_and(|checkpoint| checkpoint.store.location == place.store_ref().location)
}

/// Returns whether the live cluster once had its descriptor or its pieces in `old`, according to a descriptor that it
/// has left behind.
async fn was_left(old: &Place, live: &Descriptor, stores: &SiteStores) -> Result<bool, Error> {
    let is_left_behind = |found: &Descriptor| found.boot == live.boot && found.moved.is_some();
    if let Some(found) = old.read().await? {
        return Ok(is_left_behind(&found.descriptor));
    }
    for store in stores.all() {
        let found = Place::new(store, old.cluster().clone()).read().await.ok().flatten();
        if found
            .is_some_and(|found| is_left_behind(&found.descriptor) && has_pieces_in(&found.descriptor, old))
        {
            return Ok(true);
        }
    }
    Ok(false)
}
