//! [`UncheckedSeals`]: the sealed sites that a restored site could not ask for its later writes.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::id::ClusterId;
use tidewire_core::meta::{MetaChange, MetaStore, keys};

/// The sealed or retired sites that a restore could not ask. Asking later would prove nothing, because this site's new
/// writes count as if they were the lost ones.
#[derive(Debug, Default)]
pub(in crate::cluster) struct UncheckedSeals {
    pub(in crate::cluster) sites: Mutex<BTreeSet<ClusterId>>,
    /// Held while a change is stored.
    pub(in crate::cluster) turn: tokio::sync::Mutex<()>,
}

impl UncheckedSeals {
    pub(in crate::cluster) async fn load(&self, meta: &dyn MetaStore) -> Result<(), Error> {
        let stored = meta.list(keys::UNCHECKED_SEAL.prefix()).await?;
        let sites = stored
            .into_iter()
            .filter_map(|(key, _)| ClusterId::new(key.strip_prefix(keys::UNCHECKED_SEAL.prefix())?).ok());
        *self.sites.lock() = sites.collect();
        Ok(())
    }

    /// Durably ends the notice about a site that was resumed or sealed again.
    pub(in crate::cluster) async fn remove(
        &self,
        meta: &dyn MetaStore,
        site: &ClusterId,
    ) -> Result<(), Error> {
        let _turn = self.turn.lock().await;
        let is_listed = self.sites.lock().contains(site);
        if is_listed {
            meta.commit(vec![MetaChange::delete(keys::UNCHECKED_SEAL.of(site))]).await?;
            self.sites.lock().remove(site);
        }
        Ok(())
    }
}
