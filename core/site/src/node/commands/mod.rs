//! The commands that work on a store directly, without owning the cluster.

mod copies;
mod exporting;
mod initializing;
mod last_owner;
mod reclaiming;
mod recovery;

use std::path::Path;
use std::sync::Arc;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::meta::{MetaStore, keys};

pub use self::exporting::export;
pub use self::initializing::{init, prepare};
pub(super) use self::reclaiming::reclaim;
pub use self::recovery::{
    DiscardedSlots, Recovery, RecoveryOptions, RecoverySource, init_from_copy, recover,
};
use super::config::SiteStores;
use super::view::{ClusterSummary, OwnerAddress};
use crate::checkpoint::retry;
use crate::protocol::{Descriptor, Folder, Moved, Place};
use crate::store::NamedStore;

/// Opens the metadata of the ordinary data directory at the given path. The directory is locked at that time.
pub type MetaOpener<'a> = &'a (dyn Fn(&Path) -> Result<Arc<dyn MetaStore>, Error> + Send + Sync);

/// The metadata keys of the clock. In a store, the descriptor holds their values.
const CLOCK_KEYS: [&str; 3] = [keys::CLOCK_CEILING.key(), keys::CLOCK_IDLE.key(), keys::CLOCK_ACCEPTED.key()];

/// Reads a cluster's descriptor, following moves. The clusters of a site move separately, so one that is not in the
/// main store is looked for in the others.
///
/// # Errors
/// Returns `NotFound` if no store holds the cluster. Otherwise fails like [`Place::read_live`].
pub async fn read_cluster(stores: &SiteStores, cluster: &ClusterId) -> Result<ClusterSummary, Error> {
    let all = stores.all();
    let mut found = Place::new(stores.journal.clone(), cluster.clone()).read_live(&all).await;
    for store in all.iter().filter(|store| store.name != stores.journal.name) {
        if found.as_ref().is_err_and(|error| error.kind() == ErrorKind::NotFound) {
            found = Place::new(store.clone(), cluster.clone()).read_live(&all).await.or(found);
        }
    }
    let (place, stored) = found?;
    let descriptor = stored.descriptor;
    Ok(ClusterSummary {
        owner: descriptor.owner.as_ref().map(OwnerAddress::from),
        epoch: descriptor.epoch,
        trees: descriptor.trees,
        store: place.name().to_owned(),
        settings_checksum: descriptor.settings,
    })
}

/// Follows moves from `start`, and returns the cluster's last descriptor if the cluster was exported.
async fn find_exported(start: &Place, stores: &[NamedStore]) -> Result<Option<Descriptor>, Error> {
    let mut place = start.clone();
    // Each move leads to another store.
    for _ in 0..stores.len() {
        let Some(found) = place.read().await? else { break };
        match &found.descriptor.moved {
            Some(Moved::Store { store, .. }) => place = place.resolve(store, stores)?,
            Some(Moved::Exported) => return Ok(Some(found.descriptor)),
            None => break,
        }
    }
    Ok(None)
}

/// Lists the slots, lists and pieces in a place, with their epochs.
async fn list_objects(place: &Place) -> Result<Vec<(String, u64)>, Error> {
    let mut objects = Vec::new();
    for folder in [Folder::Journal, Folder::Checkpoints, Folder::Pieces] {
        let prefix = place.prefix(folder);
        let names = retry(|| place.store().list(&prefix, "")).await?;
        objects.extend(names.into_iter().filter_map(|name| place.epoch_of(&name).map(|epoch| (name, epoch))));
    }
    Ok(objects)
}

fn still_running(place: &Place, node: &str) -> Error {
    let message = format!("node {node} is serving the site in {}; stop all nodes first", place.location());
    Error::new(ErrorKind::Conflict, message)
}
