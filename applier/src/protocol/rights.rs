//! Controls which writes each peer may send. Does no I/O.
//!
//! Rights apply to whole trees and origins, never to single records. A receiver that skipped one record of a page would
//! still claim to have it, and its next seed would delete the key on the sites that do have it.

use std::collections::BTreeSet;

use tidewire_core::id::{ClusterId, TreeName, TreeTag};
use tidewire_core::small_map::SmallMap;

use crate::protocol::refusal::{Refusal, RefusalKind};

/// The rights of a peer, which limit the writes that this site accepts. By default, everything is accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerRights {
    /// Whether the peer may forward the writes of other sites. If not, it also cannot seed trees on this site, because
    /// a seed contains writes from every origin. Only an edge site can, with a seed that is limited to its own writes.
    pub accept_forwarded: bool,
    /// Whether the peer is an edge site of this one.
    pub is_edge_site: bool,
    /// The trees that the peer may write to, or `None` for all trees. Its writes to other trees are refused on every
    /// link.
    pub writes: Option<BTreeSet<TreeName>>,
    /// Whether the peer may read every key of the trees that it writes.
    pub reads_all: bool,
}

impl Default for PeerRights {
    fn default() -> Self {
        Self { accept_forwarded: true, is_edge_site: false, writes: None, reads_all: true }
    }
}

impl PeerRights {
    fn may_write(&self, tree: &TreeName) -> bool {
        self.writes.as_ref().is_none_or(|trees| trees.contains(tree))
    }
}

/// The rights of all peers. A peer without an entry has all rights.
#[derive(Debug, Default)]
pub(crate) struct Rights {
    peers: SmallMap<ClusterId, PeerRights>,
    changes: u64,
}

impl Rights {
    /// Sets a peer's rights and returns whether they changed.
    pub(crate) fn set(&mut self, peer: &ClusterId, rights: PeerRights) -> bool {
        let before = self.peers.insert(peer.clone(), rights.clone());
        let is_changed = before.unwrap_or_default() != rights;
        self.changes += u64::from(is_changed);
        is_changed
    }

    /// Returns the number of changes so far. A handshake that overlaps a change may have used outdated rights.
    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }

    /// The rights of a peer are no longer known.
    pub(crate) fn forget(&mut self, peer: &ClusterId) {
        self.peers.remove(peer);
    }

    /// Returns whether a peer may forward the writes of other sites.
    pub(crate) fn forwards(&self, peer: &ClusterId) -> bool {
        self.peers.get(peer).is_none_or(|rights| rights.accept_forwarded)
    }

    /// Returns the sites that may write only to some trees, each with those trees.
    pub(crate) fn restricted(&self) -> impl Iterator<Item = (&ClusterId, &BTreeSet<TreeName>)> {
        self.peers.iter().filter_map(|(name, rights)| Some((name, rights.writes.as_ref()?)))
    }

    /// Checks that `peer` may send the writes that `origin` made to `tree`.
    pub(crate) fn check(
        &self,
        me: &ClusterId,
        peer: &ClusterId,
        origin: &ClusterId,
        tree: &TreeName,
    ) -> Result<(), Refusal> {
        if self.peers.get(origin).is_some_and(|rights| !rights.may_write(tree)) {
            let detail = format!("{origin} may not write to tree {tree} on {me}; change its rights there");
            return Err(Refusal::new(RefusalKind::NotPermitted, detail));
        }
        if peer != origin && !self.forwards(peer) {
            let detail = format!(
                "{me} accepts only {peer}'s own writes from {peer}; set accept_forwarded = true for it on \
                 {me}, or link {me} directly with {origin}"
            );
            return Err(Refusal::new(RefusalKind::NotPermitted, detail));
        }
        Ok(())
    }

    /// Why a peer cannot seed a tree, if its rights are the reason.
    pub(crate) fn unfit(&self, peer: &ClusterId) -> Option<String> {
        let is_unfit = !self.forwards(peer) && self.seeded_trees(peer).is_none();
        is_unfit.then(|| format!("{peer} may send only its own writes (accept_forwarded)"))
    }

    /// Returns whether a peer may get the sums for a seed by difference, with which it could test guesses about any row.
    pub(crate) fn may_get_sums(&self, peer: &ClusterId) -> bool {
        self.peers.get(peer).is_none_or(|rights| rights.reads_all && !rights.is_edge_site)
    }

    /// If a peer's seeds are limited to its own writes, returns the trees that it may write. `Some(None)` stands for all.
    pub(crate) fn seeded_trees(&self, peer: &ClusterId) -> Option<Option<BTreeSet<TreeTag>>> {
        let rights = self.peers.get(peer).filter(|rights| rights.is_edge_site && !rights.accept_forwarded)?;
        Some(
            rights.writes.as_ref().map(|trees| trees.iter().map(|tree| TreeTag::of(tree.as_str())).collect()),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rights_are_about_who_wrote_and_who_brings_it() {
        let [me, b, c] = ["a", "b", "c"].map(|name| ClusterId::new(name).expect("a name"));
        let [orders, users] = ["orders", "users"].map(|name| TreeName::new(name).expect("a name"));
        let mut rights = Rights::default();
        assert!(!rights.set(&b, PeerRights::default()), "it could do everything before");
        assert!(rights.check(&me, &b, &c, &orders).is_ok() && rights.unfit(&b).is_none());

        assert!(rights.set(&b, PeerRights { accept_forwarded: false, ..PeerRights::default() }));
        assert!(rights.check(&me, &b, &b, &orders).is_ok() && rights.check(&me, &b, &c, &orders).is_err());
        assert!(rights.unfit(&b).is_some());
        assert_eq!(rights.changes(), 1);

        assert!(rights.set(&c, PeerRights { writes: Some([users.clone()].into()), ..PeerRights::default() }));
        for peer in [&b, &c, &me] {
            let refusal = rights.check(&me, peer, &c, &orders).expect_err("over every link");
            assert!(refusal.detail.contains("c may not write to tree orders"), "{refusal}");
        }
        assert!(rights.check(&me, &c, &c, &users).is_ok() && rights.check(&me, &c, &b, &orders).is_ok());
        assert_eq!(Vec::from_iter(rights.restricted()), [(&c, &[users].into())]);
        rights.forget(&c);
        assert_eq!(rights.restricted().count(), 0);
    }

    #[test]
    fn only_a_peer_that_may_read_everything_gets_sums() {
        let (peer, mut rights) = (ClusterId::new("b").expect("a name"), Rights::default());
        for (reads_all, is_edge_site, gets_sums) in
            [(true, false, true), (false, false, false), (true, true, false)]
        {
            rights.set(&peer, PeerRights { reads_all, is_edge_site, ..PeerRights::default() });
            assert_eq!(rights.may_get_sums(&peer), gets_sums);
        }
    }
}
