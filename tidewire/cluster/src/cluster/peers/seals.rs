//! Seals a site in [`Links`]: refuses its writes, stops waiting for it, and releases the log that was retained for it.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::tree::LogView;

use super::links::Links;
use super::registry::StoredPeer;
use crate::cluster::site_tree::replicated::ReplicatedTree;

impl Links {
    /// Checks that an operator may seal a site.
    ///
    /// # Errors
    /// Returns `NotFound` if it is unknown, `Conflict` if it is connected, and `Invalid` if it is this site.
    pub(in crate::cluster) fn check_sealable(&self, id: &ClusterId) -> Result<(), Error> {
        if *id == self.context.id {
            let said = format!("{id} is this site itself; seal it on the other sites");
            return Err(Error::new(ErrorKind::Invalid, said));
        }
        let knows = |ReplicatedTree { tree, .. }: &ReplicatedTree| {
            tree.origins().iter().any(|(name, _)| name == id) || tree.reports().site(id).is_some()
        };
        if !self.note(id).sealed && !self.enrolled().iter().any(knows) {
            self.demand_peer(id)?;
        }
        // The link from a mailbox stays open whether or not the peer still exists.
        if !self.is_mailbox_peer(id) && self.server().is_some_and(|server| server.is_live(id)) {
            let said = format!(
                "cannot seal {id} while it is connected to this site; stop it first, \
                 or remove the peer if you only want to stop replicating with it"
            );
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        Ok(())
    }

    /// Seals a site. Returns the log bytes retained only for it.
    ///
    /// # Errors
    /// Fails like [`check_sealable`](Self::check_sealable), and if the seal cannot be stored.
    pub(in crate::cluster) async fn seal(&self, id: &ClusterId) -> Result<u64, Error> {
        let _one = self.changing.lock().await;
        self.check_sealable(id)?;
        self.store_seal(id).await
    }

    /// Seals a retired site, whose links are already refused. This site may never have heard from it.
    pub(in crate::cluster) async fn seal_retired(&self, id: &ClusterId) -> Result<u64, Error> {
        let _one = self.changing.lock().await;
        self.store_seal(id).await
    }

    async fn store_seal(&self, id: &ClusterId) -> Result<u64, Error> {
        // Its waiting records are dropped before it stops being a member: they may be older than the tombstones that
        // are removed from then on.
        if let Some(server) = self.server() {
            server.seal(id).await;
        }
        let note = self.note(id);
        if let Err(error) = self.remember(id, StoredPeer { sealed: true, ..note }).await {
            if let Some(server) = self.server() {
                server.unseal(id);
            }
            if self.demand_peer(id).is_ok() {
                self.let_in(id).await?;
            }
            return Err(error);
        }
        self.end_shippers(id).await;
        let freed = self.release_all(id).await?;
        self.withdraw_seeds().await?;
        tracing::info!(peer = %id, bytes = freed,
            "site sealed; no log is retained for it, and its writes are refused until it is resumed");
        Ok(freed)
    }
}
