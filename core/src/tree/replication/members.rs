//! [`Members`]: the clusters whose writes a tree may still get. Tombstones are kept until each of them is complete
//! here.
//!
//! The identity of the log holds every origin that has ever written here. The owner of the tree declares the other members,
//! and those that were sealed out. Before it has done so, nothing is reaped.

use std::collections::{BTreeMap, BTreeSet};

use crate::id::{ClusterId, OriginTag};
use crate::tree::handle::Tree;

/// The members, as the owner of a tree declares them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// Clusters that take part, whether or not anything of them has come.
    pub joined: BTreeSet<ClusterId>,
    /// Clusters that count no more, though their writes are known. Nothing of them is taken.
    pub sealed: BTreeSet<ClusterId>,
}

impl Tree {
    /// Declares the members from now on. The caller stores the list durably first; and it stores durably that a cluster
    /// was sealed before it gives up anything that the cluster needs.
    #[doc(hidden)]
    pub fn declare_members(&self, members: Members) {
        *self.0.members.lock() = Some(members);
    }

    /// The replication set: every cluster whose writes may still arrive, this one included, by tag. None until it has
    /// been declared.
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
