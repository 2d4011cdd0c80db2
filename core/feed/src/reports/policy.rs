//! [`ReportPolicy`]: the peer settings that decide which sites count and whose reports are accepted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::id::ClusterId;

/// The role of a peer for one tree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PeerRole {
    /// Whether the peer may read the tree. If not, it does not count, and no reports are exchanged with it.
    pub may_read: bool,
    /// Whether the peer sends its writes here.
    pub writes: bool,
    /// Whether this site sends the tree to the peer.
    pub is_sent_to: bool,
    /// Whether the peer may pass on the reports of other sites.
    pub may_relay: bool,
}

/// The peers of a tree, as declared by its owner.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReportPolicy {
    /// The peers that are not sealed.
    pub peers: BTreeMap<ClusterId, PeerRole>,
    /// All edge sites of a hub, in a set that its trees share. Those that `peers` omits may not read the tree.
    pub edge_sites: Arc<BTreeSet<ClusterId>>,
    /// The sealed sites. They do not count, and their reports are dropped.
    pub sealed: BTreeSet<ClusterId>,
    /// The peers that cannot answer, because they are behind a one-way mailbox. They get reports, but do not count.
    pub unheard: BTreeSet<ClusterId>,
    /// Whether the site is starting, so that more peers may follow. No write is stable until then.
    pub starting: bool,
}

impl ReportPolicy {
    /// Returns whether a site never counts, whatever is heard about it.
    pub(super) fn excludes(&self, site: &ClusterId) -> bool {
        self.sealed.contains(site)
            || self.unheard.contains(site)
            || self.peers.get(site).map_or_else(|| self.edge_sites.contains(site), |role| !role.may_read)
    }

    /// Returns whether a site counts because of its settings, even without a report.
    pub(super) fn expects(&self, site: &ClusterId) -> bool {
        self.peers.get(site).is_some_and(|role| role.may_read && (role.writes || role.is_sent_to))
    }

    /// Returns whether the tree is sent to a site, or may be once all peers are loaded.
    pub(super) fn may_send_to(&self, site: &ClusterId) -> bool {
        self.starting || self.peers.get(site).is_some_and(|role| role.is_sent_to)
    }

    /// Returns whether the log keeps the writes that a site lacks. `is_direct` says whether there has been a link with it.
    ///
    /// Keeping them would be useless if this site sends to no peer, or only receives from that site. Writes in such
    /// one-way layouts may never become stable.
    pub(super) fn keeps_log_for(&self, site: &ClusterId, is_direct: bool) -> bool {
        let only_receives = is_direct && self.peers.get(site).is_some_and(|role| !role.is_sent_to);
        self.starting || (!only_receives && self.peers.values().any(|role| role.is_sent_to))
    }
}
