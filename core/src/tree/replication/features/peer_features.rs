//! [`PeerFeatures`]: what the peers of a site support, according to their answers for any of its trees.
//!
//! A new tree assumes that a silent peer supports its features. An older peer is silent about a tree that it does not have
//! yet, so the tree also takes into account what that peer has told the others.

use std::collections::BTreeSet;

use crate::contract::Feature;
use crate::id::ClusterId;
use crate::latest::Latest;
use crate::small_map::SmallMap;

/// The features of each peer that has ever answered. All trees of a site share one.
#[doc(hidden)]
#[derive(Debug)]
pub struct PeerFeatures(Latest<SmallMap<ClusterId, BTreeSet<Feature>>>);

impl Default for PeerFeatures {
    fn default() -> Self {
        Self(Latest::new(SmallMap::new()))
    }
}

impl PeerFeatures {
    /// Replaces what is known about a peer with its answer.
    pub(super) fn note_answer(&self, peer: &ClusterId, supported: &[Feature]) {
        let supported: BTreeSet<_> = supported.iter().copied().collect();
        // Every link of every tree repeats the answer, and each change wakes all trees.
        if self.0.get().get(peer) != Some(&supported) {
            self.0.modify(|all| _ = all.insert(peer.clone(), supported));
        }
    }

    /// Adds the names that one tree has stored for a peer. Another tree may have missed the peer's upgrade.
    pub(super) fn recall(&self, peer: &ClusterId, names: &BTreeSet<String>) {
        let mut supported: Vec<_> = self.0.get().get(peer).into_iter().flatten().copied().collect();
        supported.extend(names.iter().filter_map(|name| Feature::from_name(name)));
        self.note_answer(peer, &supported);
    }

    pub(super) fn forget(&self, peer: &ClusterId) {
        if self.0.get().get(peer).is_some() {
            self.0.modify(|all| _ = all.remove(peer));
        }
    }

    /// Returns whether a peer has shown a release that may lack the feature `name`.
    pub(super) fn may_lack(&self, peer: &ClusterId, name: &str) -> bool {
        self.0.get().get(peer).is_some_and(|supported| match Feature::from_name(name) {
            Some(feature) => !supported.contains(&feature),
            // Streams are older than all features.
            None => supported.is_empty(),
        })
    }
}
