//! [`Stores`]: the two stores of a simulation, as an observer without faults sees them.

use std::sync::Arc;

use futures::FutureExt;
use tidewire_core::id::ClusterId;
use tidewire_site::protocol::{Descriptor, Moved, Place};
use tidewire_site::store::{Latency, MemStore, NamedStore};

use super::NODE_SITE;

/// The names of the stores. The site is created in the first.
pub const STORES: [&str; 2] = ["first", "second"];

/// The contents of both stores. Clones share them.
#[derive(Clone, Debug)]
pub struct Stores(pub [MemStore; 2]);

impl Stores {
    pub(super) fn new(latency: Latency) -> Self {
        Self(STORES.map(|name| MemStore::at(format!("mem://{name}")).with_latency(latency)))
    }

    /// Returns an independent copy of both stores.
    #[must_use]
    pub fn copy(&self) -> Self {
        Self(self.0.each_ref().map(MemStore::snapshot))
    }

    /// Returns the site's descriptor in one store.
    pub fn descriptor(&self, at: usize) -> Option<Descriptor> {
        let store = NamedStore { name: STORES[at].to_owned(), store: Arc::new(self.0[at].clone()) };
        let place = Place::new(store, ClusterId::new(NODE_SITE).expect("a valid name"));
        let stored = place.read().now_or_never().expect("a store in memory responds at once");
        stored.expect("a valid descriptor").map(|stored| stored.descriptor)
    }

    /// Returns the index of the store that holds the site, and its descriptor. That descriptor may still be inside the
    /// fence of an interrupted move. Returns `None` after an export.
    ///
    /// # Panics
    /// If both stores hold the site.
    pub fn live(&self) -> Option<(usize, Descriptor)> {
        let found: Vec<_> = (0..2).filter_map(|at| Some((at, self.descriptor(at)?))).collect();
        assert!(
            found.iter().filter(|(_, descriptor)| descriptor.moved.is_none()).count() <= 1,
            "a_move_cut_at_any_request_leaves_one_live_store: both stores are live: {found:#?}"
        );
        let newest = found.iter().max_by_key(|(_, descriptor)| descriptor.epoch)?;
        assert!(
            found.iter().all(|(at, descriptor)| descriptor.moved.is_some() || *at == newest.0),
            "a_move_cut_at_any_request_leaves_one_live_store: the older store is live: {found:#?}"
        );
        match newest.1.moved.clone() {
            None => Some(newest.clone()),
            Some(Moved::Store { descriptor, .. }) => Some((1 - newest.0, *descriptor)),
            Some(Moved::Exported) => None,
        }
    }
}
