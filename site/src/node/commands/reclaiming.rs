//! `stores reclaim`, which deletes a cluster's objects from a store that it has left.

use futures::{StreamExt, TryStreamExt, stream};
use tidewire_core::error::{Error, ErrorKind};

use super::list_objects;
use crate::checkpoint::retry;
use crate::node::config::SiteStores;
use crate::node::sweeper::PARALLEL_DELETES;
use crate::protocol::{Descriptor, Folder, Place};

/// Deletes everything but the descriptor from the store called `name`, and returns the number of objects. `start` is a
/// place from which the live descriptor can be reached.
pub(in crate::node) async fn reclaim(start: &Place, stores: &SiteStores, name: &str) -> Result<u64, Error> {
    let old = &stores.place(name, start.cluster())?;
    let (live_place, live) = start.read_live(&stores.all()).await?;
    let live = live.descriptor;
    let reason = if old.location() == live_place.location() {
        Some("the cluster is in this store; move it first with `tidewire stores move`")
    } else if has_pieces_in(&live, old) {
        Some("the cluster keeps its pieces in this store")
    } else if !was_left(old, &live, stores).await? {
        Some("the cluster has not moved away from it, so its objects may belong to another site")
    } else {
        None
    };
    if let Some(reason) = reason {
        return Err(Error::new(ErrorKind::Refused, format!("cannot reclaim store {name}: {reason}")));
    }
    // Objects of the live epoch or a later one belong to a move back into this store.
    let objects = list_objects(old).await?.into_iter().filter(|(_, epoch)| *epoch < live.epoch);
    let mut names: Vec<String> = objects.map(|(name, _)| name).collect();
    let notes = old.prefix(Folder::Nodes);
    names.extend(retry(|| old.store().list(&notes, "")).await?);
    let count = names.len() as u64;
    let deletes = stream::iter(names).map(|name| async move { retry(|| old.store().delete(&name)).await });
    deletes.buffered(PARALLEL_DELETES).try_collect::<()>().await?;
    Ok(count)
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
