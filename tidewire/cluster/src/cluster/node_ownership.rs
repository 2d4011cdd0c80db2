//! [`NodeOwnership`]: what the parts of a site need to know if the site is kept in a store.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::meta::{MetaChange, keys};
use tidewire_site::node::Ownership;

/// One node's ownership of the site, and whether its settings may be outdated.
pub(super) struct NodeOwnership {
    pub(super) ownership: Ownership,
    /// Whether the node's settings may be outdated, so that nothing must be discarded because of them.
    settings_unconfirmed: AtomicBool,
    /// The changes that wait for the settings to be confirmed.
    pub(super) postponed: Mutex<Vec<String>>,
}

impl NodeOwnership {
    /// `settings` is the checksum of this node's settings.
    pub(super) async fn begin(ownership: Ownership, settings: u64) -> Result<Self, Error> {
        // The checksum is kept in the metadata, because the one in the descriptor changes with every takeover. Two nodes
        // with the same outdated file would confirm each other.
        let confirmed = ownership.meta().get(keys::CONFIRMED_SETTINGS.key()).await?;
        let differs = confirmed.as_ref().is_some_and(|stored| *stored != format!("{settings:016x}"));
        let node =
            Self { ownership, settings_unconfirmed: AtomicBool::new(differs), postponed: Mutex::default() };
        if confirmed.is_none() {
            node.confirm_settings(settings).await?;
        }
        Ok(node)
    }

    /// Whether the node took over with other shared settings than the site had, and has not been reloaded since.
    pub(super) fn has_unconfirmed_settings(&self) -> bool {
        self.settings_unconfirmed.load(Ordering::SeqCst)
    }

    /// Notes a change that is not made until the settings are confirmed.
    pub(super) fn postpone(&self, change: String) {
        let mut postponed = self.postponed.lock();
        if !postponed.contains(&change) {
            tracing::warn!(change, "this node took over with different settings; a change waits for SIGHUP");
            postponed.push(change);
        }
    }

    pub(super) async fn confirm_settings(&self, checksum: u64) -> Result<(), Error> {
        let change = MetaChange::put(keys::CONFIRMED_SETTINGS.key(), format!("{checksum:016x}"));
        self.ownership.meta().commit(vec![change]).await?;
        self.settings_unconfirmed.store(false, Ordering::SeqCst);
        self.postponed.lock().clear();
        Ok(())
    }

    /// Returns the metadata that a backup must contain although a node keeps it in the descriptor: the clock's ceiling.
    #[cfg(feature = "server")]
    pub(super) fn descriptor_entries(&self) -> Vec<(String, bytes::Bytes)> {
        let descriptor = self.ownership.owner().descriptor();
        let entry = |key: &str, hlc: u64| (key.to_owned(), hlc.to_le_bytes().to_vec().into());
        vec![
            entry(keys::CLOCK_CEILING.key(), descriptor.ceiling),
            entry(keys::CLOCK_ACCEPTED.key(), descriptor.accepted),
        ]
    }
}
