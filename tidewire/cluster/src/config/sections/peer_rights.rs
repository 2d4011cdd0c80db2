//! Works out which trees a peer may read and write, from its `send`, `receive`, `trees`, `rights` and
//! `read_prefixes`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tidewire_core::id::TreeName;
use tidewire_core::record::Interest;

use crate::config::{ClusterConfig, Consistency, Dial, OnStall, Peer};

/// A peer's permissions for one tree. This is an entry of [`Peer::rights`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct TreeRight {
    /// The name of the tree.
    pub tree: String,
    /// Whether the tree is sent to the peer. Defaults to `true`.
    #[serde(default = "yes")]
    pub read: bool,
    /// Whether the peer's writes are accepted, over any link. If not, nothing waits for them. Defaults to `true`.
    #[serde(default = "yes")]
    pub write: bool,
}

fn yes() -> bool {
    true
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde hands over a reference")]
pub(super) fn is_yes(value: &bool) -> bool {
    *value
}

impl Peer {
    /// Whether the peer's `trees` setting includes this tree.
    pub(crate) fn exchanges(&self, tree: &str) -> bool {
        self.trees.is_empty() || self.trees.iter().any(|name| name == tree)
    }

    /// Whether the peer's `trees` and `rights` let it read the tree.
    pub(crate) fn may_read(&self, tree: &TreeName) -> bool {
        self.exchanges(tree.as_str()) && self.has(tree.as_str(), |right| right.read)
    }

    /// Returns the keys of a tree that the peer's `read_prefixes` let it read.
    pub(crate) fn readable_keys(&self, tree: &TreeName) -> Interest {
        let prefixes = self.read_prefixes.get(tree.as_str()).into_iter().flatten().cloned();
        Interest::new(prefixes).expect("the prefixes are validated before a peer is used")
    }

    /// Whether this site sends the tree to the peer.
    pub(crate) fn gets(&self, tree: &TreeName) -> bool {
        self.sends() && self.may_read(tree)
    }

    /// Whether the peer sends its own writes of the tree to this site.
    pub(crate) fn brings(&self, tree: &TreeName) -> bool {
        self.receives() && self.exchanges(tree.as_str()) && self.may_write(tree.as_str())
    }

    /// Whether the peer is an edge site that cannot write the tree. Its cost must not depend on the tree's other sites.
    pub(crate) fn is_edge_reader(&self, tree: &TreeName) -> bool {
        self.dial == Dial::In && !self.may_write(tree.as_str())
    }

    /// Returns the trees to which `trees` or `rights` limit the peer, or `None` if neither is set.
    pub(crate) fn limited_trees(&self) -> Option<Vec<&str>> {
        match (&self.trees[..], &self.rights[..]) {
            ([], []) => None,
            (trees, []) => Some(trees.iter().map(String::as_str).collect()),
            (_, rights) => Some(rights.iter().map(|right| right.tree.as_str()).collect()),
        }
    }

    /// Returns the trees that the peer may send, or `None` if it may send all.
    pub(crate) fn shipped(&self) -> Option<BTreeSet<TreeName>> {
        let named = if self.receives() { self.limited_trees()? } else { Vec::new() };
        let writable = named.into_iter().filter(|tree| self.exchanges(tree) && self.may_write(tree));
        Some(writable.filter_map(|tree| TreeName::new(tree).ok()).collect())
    }

    fn may_write(&self, tree: &str) -> bool {
        self.has(tree, |right| right.write)
    }

    fn has(&self, tree: &str, right: impl Fn(&TreeRight) -> bool) -> bool {
        self.rights.is_empty() || self.rights.iter().any(|known| known.tree == tree && right(known))
    }

    /// Returns the rights that the applier enforces on the peer's writes.
    pub(crate) fn grants(&self) -> tidewire_applier::PeerRights {
        let writable = self.rights.iter().filter(|right| right.write);
        let writes: BTreeSet<TreeName> =
            writable.filter_map(|right| TreeName::new(&right.tree).ok()).collect();
        tidewire_applier::PeerRights {
            accept_forwarded: self.accept_forwarded,
            is_edge_site: self.dial == Dial::In,
            writes: (!self.rights.is_empty()).then_some(writes),
            reads_all: self.read_prefixes.is_empty() && self.rights.iter().all(|right| right.read),
        }
    }
}

impl ClusterConfig {
    /// Returns one warning for each setting that is valid but may have surprising effects.
    #[cfg_attr(not(feature = "server"), allow(dead_code, reason = "only `config check` shows warnings"))]
    #[doc(hidden)]
    pub fn warnings(&self) -> Vec<String> {
        let waits = |tree: &&crate::config::TreeConfig| {
            tree.consistency == Consistency::Causal && tree.on_stall == OnStall::Wait
        };
        let mut warnings = self.redis_warnings();
        warnings.extend(self.token_warnings());
        warnings.extend(self.site_warnings());
        warnings.extend(self.source_warnings());
        warnings.extend(self.log_provider_warnings());
        for tree in self.known_trees().filter(waits) {
            let exchanging = self.peers.iter().filter(|peer| peer.receives() && peer.exchanges(&tree.name));
            let (others, barred): (Vec<&Peer>, Vec<&Peer>) =
                exchanging.partition(|peer| peer.may_write(&tree.name));
            warnings.extend(barred.iter().filter(|_| !others.is_empty()).map(|peer| {
                format!(
                    "tree {} is causal, and this site rejects the writes of {}, so a write from another site that \
                     depends on one of them waits forever; use the same rights on every site, or set \
                     consistency = \"eventual\"",
                    tree.name, peer.id
                )
            }));
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::TreeConfig;

    fn right(tree: &str, read: bool, write: bool) -> TreeRight {
        TreeRight { tree: tree.to_owned(), read, write }
    }

    #[test]
    fn rights_name_all_that_a_peer_may_do() {
        let [orders, users] = ["orders", "users"].map(|name| TreeName::new(name).expect("a name"));
        let all = Peer::new("b", "http://127.0.0.1:1");
        assert!(all.gets(&orders) && all.brings(&orders) && all.grants() == Default::default());
        let reader = Peer { rights: vec![right("orders", true, false)], ..all.clone() };
        assert!(reader.gets(&orders) && !reader.brings(&orders));
        assert!(!reader.gets(&users) && !reader.brings(&users), "a tree that is not named");
        assert_eq!(reader.grants().writes, Some(BTreeSet::new()));
        assert_eq!((all.shipped(), reader.shipped()), (None, Some(BTreeSet::new())));
        let writer = Peer { rights: vec![right("orders", false, true)], ..all.clone() };
        assert!(!writer.gets(&orders) && writer.brings(&orders));
        let both = Peer { trees: vec!["users".into()], rights: vec![right("users", true, true)], ..all };
        assert_eq!(both.shipped(), Some([users].into()));
        assert!(!Peer { send: false, ..reader }.gets(&orders));
    }

    #[test]
    fn who_is_barred_from_a_causal_tree_that_others_write_is_warned_of() {
        let peer = |id: &str, write| Peer {
            rights: vec![right("orders", true, write)],
            ..Peer::new(id, "http://127.0.0.1:1")
        };
        let mut config = ClusterConfig::new("a", "data");
        config.trees = vec![TreeConfig::new("orders")];
        config.peers = vec![peer("b", false)];
        assert!(config.warnings().is_empty(), "nobody else can have seen it");
        config.peers.push(peer("c", true));
        assert!(config.warnings()[0].contains("the writes of b,"), "{:?}", config.warnings());
        config.trees[0].consistency = Consistency::Eventual;
        assert!(config.warnings().is_empty());
    }
}
