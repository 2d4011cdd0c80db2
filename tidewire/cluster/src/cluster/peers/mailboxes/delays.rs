//! Tells the other sites of a tree how long its mailbox links may be silent, so that they wait as long as their ends do.

use std::time::Duration;

use tidewire_core::id::ClusterId;
use tidewire_core::reports::attachments;
use tidewire_core::tree::Tree;

use crate::cluster::peers::links::Links;

/// The name of the attachment. It holds the longest `expect_every` of the site, in milliseconds.
const ATTACHMENT: &str = attachments::EXPECT_EVERY.name;

impl Links {
    /// Returns the longest `expect_every` of the peers that exchange a tree with this site and can answer.
    fn own_mailbox_delay(&self, tree: &Tree) -> Duration {
        let (name, state) = (&tree.identity().tree, self.state.lock());
        let peers = state.roll.active().map(|(_, peer, _)| peer);
        let by_mailbox = peers.filter(|peer| peer.mailbox.is_some() && !peer.is_never_heard());
        let of_tree = by_mailbox.filter(|peer| peer.gets(name) || peer.brings(name));
        of_tree.map(crate::config::Peer::expect_every_or_default).max().unwrap_or_default()
    }

    /// Attaches that time to the reports of each tree.
    pub(in crate::cluster) fn report_mailbox_delays(&self) {
        for enrolled in self.enrolled() {
            let millis =
                u64::try_from(self.own_mailbox_delay(&enrolled.tree).as_millis()).unwrap_or(u64::MAX);
            // If the report has no room, the other sites only lose their patience sooner.
            let _full = enrolled.tree.reports().attach(ATTACHMENT, &millis);
        }
    }

    /// Returns the longest `expect_every` that any site of a tree is known to have.
    pub(in crate::cluster) fn longest_mailbox_delay(&self, tree: &Tree) -> Duration {
        let received = tree.reports().received();
        let reported = received.iter().filter_map(|received| received.report.attachment::<u64>(ATTACHMENT));
        reported.map(Duration::from_millis).fold(self.own_mailbox_delay(tree), Duration::max)
    }

    /// Returns whether this site has a mailbox peer, or another site of the tree reports one.
    pub(in crate::cluster) fn uses_mailboxes(&self, tree: &Tree) -> bool {
        let has_own = self.state.lock().roll.active().any(|(_, peer, _)| peer.mailbox.is_some());
        has_own || !self.longest_mailbox_delay(tree).is_zero()
    }

    /// Returns how long mailboxes may hold up the exchange with a site. Without a link of its own, it may be behind any.
    pub(in crate::cluster) fn mailbox_delay(&self, tree: &Tree, site: &str) -> Duration {
        let is_dialled = ClusterId::new(site).is_ok_and(|id| {
            id == self.id || self.state.lock().roll.peer(&id).is_ok_and(|peer| peer.url.is_some())
        });
        match self.expect_every(site) {
            Some(own) => own,
            None if is_dialled => Duration::ZERO,
            None => self.longest_mailbox_delay(tree),
        }
    }
}
