//! Tells the other sites of a tree how long its mailbox links may be silent and its peers away, so that they wait as long as their ends do.

use std::time::Duration;

use tidewire_core::id::ClusterId;
use tidewire_core::reports::attachments;
use tidewire_core::tree::Tree;

use crate::cluster::peers::links::Links;

const ATTACHMENT: &str = attachments::EXPECT_EVERY.name;

/// The attachment, with the longest `expect_every` of each kind of peer in milliseconds.
#[derive(Clone, PartialEq, prost::Message)]
struct ExpectedDelays {
    #[prost(uint64, tag = "1")]
    mailbox_ms: u64,
    #[prost(uint64, tag = "2")]
    absence_ms: u64,
}

/// Returns the longest of one kind of delay that the other sites of a tree report.
fn longest_reported(tree: &Tree, millis: fn(ExpectedDelays) -> u64) -> Duration {
    let received = tree.reports().received();
    let reported = received.iter().filter_map(|received| received.report.attachment(ATTACHMENT));
    Duration::from_millis(reported.map(millis).max().unwrap_or(0))
}

impl Links {
    /// Returns the longest `expect_every` of the peers that exchange a tree with this site and can answer.
    fn own_mailbox_delay(&self, tree: &Tree) -> Duration {
        let (name, state) = (&tree.identity().tree, self.state.lock());
        let peers = state.roll.active_by_mailbox().map(|(_, peer, _)| peer);
        let by_mailbox = peers.filter(|peer| !peer.is_never_heard());
        let of_tree = by_mailbox.filter(|peer| peer.gets(name) || peer.brings(name));
        of_tree.map(crate::config::Peer::expect_every_or_default).max().unwrap_or_default()
    }

    /// Returns the longest `expect_every` of the peers that exchange a tree with this site over connections.
    fn own_absence(&self, tree: &Tree) -> Duration {
        let (name, state) = (&tree.identity().tree, self.state.lock());
        let of_tree = state.roll.active_in(name).filter(|(_, peer, _)| peer.gets(name) || peer.brings(name));
        of_tree.filter_map(|(_, peer, _)| peer.expected_absence()).max().unwrap_or_default()
    }

    /// Attaches those times to the reports of each tree.
    pub(in crate::cluster) fn report_mailbox_delays(&self) {
        let millis = |delay: Duration| u64::try_from(delay.as_millis()).unwrap_or(u64::MAX);
        for tree in self.enrolled().iter().map(|enrolled| &enrolled.tree) {
            let (mailbox_ms, absence_ms) =
                (millis(self.own_mailbox_delay(tree)), millis(self.own_absence(tree)));
            // If the report has no room, the other sites only lose their patience sooner.
            let _full = tree.reports().attach(ATTACHMENT, &ExpectedDelays { mailbox_ms, absence_ms });
        }
    }

    /// Returns the longest `expect_every` that any site of a tree is known to have for a mailbox peer.
    pub(in crate::cluster) fn longest_mailbox_delay(&self, tree: &Tree) -> Duration {
        self.own_mailbox_delay(tree).max(longest_reported(tree, |delays| delays.mailbox_ms))
    }

    /// Returns the longest `expect_every` that any site of a tree is known to have for any other peer.
    pub(in crate::cluster) fn longest_absence(&self, tree: &Tree) -> Duration {
        self.own_absence(tree).max(longest_reported(tree, |delays| delays.absence_ms))
    }

    /// Returns whether this site has a mailbox peer, or another site of the tree reports one.
    pub(in crate::cluster) fn uses_mailboxes(&self, tree: &Tree) -> bool {
        let has_own = self.state.lock().roll.active_by_mailbox().next().is_some();
        has_own || !self.longest_mailbox_delay(tree).is_zero()
    }

    /// Returns how long mailboxes and absences may hold up the exchange with a site. Without a link of its own, it may be behind any.
    pub(in crate::cluster) fn mailbox_delay(&self, tree: &Tree, site: &str) -> Duration {
        let is_dialled = ClusterId::new(site).is_ok_and(|id| {
            id == self.context.id
                || self.state.lock().roll.peer(&id).is_ok_and(|peer| peer.link_url().is_some())
        });
        match self.expect_every(site) {
            Some(own) => own,
            None if is_dialled => Duration::ZERO,
            None => self.longest_mailbox_delay(tree).max(self.longest_absence(tree)),
        }
    }
}
