//! [`Members`]: the sites from which a tree may still receive writes. A tombstone is kept until all older writes from
//! every member have been applied.
//!
//! The identity of the log lists every origin that has ever written to the tree. The owner of the tree declares the
//! other members and the sealed sites. No tombstone is removed before it has done so.

use std::collections::{BTreeMap, BTreeSet};

use crate::causal::VersionVector;
use crate::contract::Writers;
use crate::id::{ClusterId, Hlc, OriginTag};
use crate::tree::handle::Tree;

/// The sites that replicate a tree, as declared by its owner.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// The participating sites, including those that have not sent any writes yet.
    pub joined: BTreeSet<ClusterId>,
    /// The sealed sites. They do not count as members even if the tree has writes from them, and their further writes
    /// are refused.
    pub sealed: BTreeSet<ClusterId>,
}

impl Tree {
    /// Replaces the declared members.
    ///
    /// The caller must store the list durably first. It must also durably record that a site is sealed before it
    /// releases anything that the site needs.
    #[doc(hidden)]
    pub fn declare_members(&self, members: Members) {
        let sealed = members.sealed.clone();
        let before = self.0.members.lock().replace(members).unwrap_or_default();
        if !sealed.is_subset(&before.sealed) {
            *self.0.merging.last_seal.lock() = self.0.clock.last().next();
            // Reads may be waiting for the newly sealed site.
            self.0.applied.moved.modify(|(_, count)| *count += 1);
        }
    }

    /// Returns `frontier` as if it covered all writes of the sealed sites. None of those can arrive any more, so a write
    /// or a token that depends on them would wait forever.
    pub(crate) fn past_seals(&self, mut frontier: VersionVector) -> VersionVector {
        for sealed in self.0.members.lock().iter().flat_map(|members| &members.sealed) {
            frontier.raise(sealed.tag(), Hlc::MAX);
        }
        frontier
    }

    /// Returns the tags of the sealed sites.
    pub(in crate::tree) fn sealed_origins(&self) -> BTreeSet<OriginTag> {
        let members = self.0.members.lock();
        members.iter().flat_map(|members| &members.sealed).map(ClusterId::tag).collect()
    }

    /// Returns the members and the sealed sites.
    pub(super) fn list_writers(&self) -> Writers {
        let Members { joined, sealed } = self.0.members.lock().clone().unwrap_or_default();
        let shown = self.0.applied.shown();
        // A dead letter may still be replayed.
        let has_no_letters =
            |origin: &OriginTag| shown.claimed.frontier.get(*origin) == shown.frontier.get(*origin);
        let ended = sealed.iter().map(ClusterId::tag).filter(has_no_letters).collect();
        let mut names = vec![self.0.identity.cluster.clone()];
        names.extend(self.0.known.get().origins.values().map(|(name, _)| name.clone()));
        let sites = names.into_iter().chain(joined).chain(sealed).map(|name| (name.tag(), name));
        Writers { sites: sites.collect(), ended, awaits_keys: self.stability().awaits_keys() }
    }

    /// Returns every site whose writes may still arrive, including this one, by origin tag. Returns `None` until the
    /// members have been declared.
    #[doc(hidden)]
    pub fn members(&self) -> Option<BTreeMap<OriginTag, ClusterId>> {
        let declared = self.0.members.lock().clone()?;
        let own = self.0.identity.cluster.clone();
        let known = self.0.known.get().origins.values().map(|(name, _)| name.clone()).collect::<Vec<_>>();
        let others = known.into_iter().chain(declared.joined);
        let counted = others.filter(|name| !declared.sealed.contains(name));
        Some(counted.chain([own]).map(|name| (name.tag(), name)).collect())
    }
}

#[cfg(test)]
#[path = "members_tests.rs"]
mod tests;
