//! [`LevellingRequest`]: asks all peers for the last writes of a site that is being sealed or retired.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::id::{ClusterId, Hlc, OriginTag, TreeTag};
use tidewire_core::small_map::SmallMap;

use crate::apply::applier::Applier;

/// For each tree, the HLC up to which a remaining site shows the writes of a retired one.
pub(crate) type ShownParts = Arc<SmallMap<TreeTag, Hlc>>;

/// The number of open requests for each origin.
#[derive(Debug, Default)]
pub(crate) struct LevelledOrigins(Mutex<SmallMap<OriginTag, usize>>);

impl LevelledOrigins {
    pub(crate) fn contains(&self, origin: OriginTag) -> bool {
        self.0.lock().contains_key(&origin)
    }

    pub(crate) fn all(&self) -> BTreeSet<OriginTag> {
        self.0.lock().keys().copied().collect()
    }
}

/// A request for the writes of one origin. It ends when it is dropped.
#[derive(Debug)]
#[must_use]
pub struct LevellingRequest {
    applier: Applier,
    origin: OriginTag,
}

impl Drop for LevellingRequest {
    fn drop(&mut self) {
        let mut origins = self.applier.0.levelled.0.lock();
        origins.entry(self.origin).and_modify(|requests| *requests -= 1);
        origins.retain(|_, requests| *requests > 0);
    }
}

impl Applier {
    /// Asks every peer to forward the writes of `origin`, from its next page or heartbeat on.
    ///
    /// Peers comply even if they have `forward = false`, and the writes are accepted even if `origin` is sealed. Rights
    /// apply as usual.
    pub fn level(&self, origin: &ClusterId) -> LevellingRequest {
        *self.0.levelled.0.lock().entry(origin.tag()).or_default() += 1;
        LevellingRequest { applier: self.clone(), origin: origin.tag() }
    }

    /// Sets whether this tree has all writes of a retired site that it can get. If so, `shown` has an HLC for each other
    /// tree, up to which the parts of that site's batches no longer wait for this one.
    ///
    /// Later parts keep waiting, because the site may have been readmitted without this one knowing yet.
    pub fn set_exhausted(&self, origin: &ClusterId, shown: Option<Arc<SmallMap<TreeTag, Hlc>>>) {
        let mut exhausted = self.0.exhausted.lock();
        if let Some(shown) = shown {
            exhausted.insert(origin.tag(), shown);
        } else {
            exhausted.remove(&origin.tag());
        }
    }

    pub(crate) fn is_exhausted(&self, origin: OriginTag) -> bool {
        self.0.exhausted.lock().contains_key(&origin)
    }

    /// Returns the HLC up to which the parts of `origin` in `tree` wait for this tree in vain, if `origin` is retired.
    pub(crate) fn exhausted_up_to(&self, origin: OriginTag, tree: TreeTag) -> Option<Hlc> {
        self.0.exhausted.lock().get(&origin)?.get(&tree).copied()
    }
}
