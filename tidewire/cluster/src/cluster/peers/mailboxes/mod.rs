//! Runs replication with the peers that are reached through mailboxes.
//!
//! A mailbox sender contains an ordinary shipper, which is listed with all others. A mailbox receiver passes its
//! bundles to the receiving side as an ordinary link. So rights, pauses and log retention need nothing special.

mod delays;
mod health;
mod held_logs;
mod links;
mod metrics;
mod opening;
mod resending;
mod status;
pub(in crate::cluster) mod stranded;

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::small_map::SmallMap;
use tidewire_mailbox::{
    LinkInlet, Mailbox, MailboxReceiver, MailboxSender, PeerFormat, Problem, ProblemKind,
};

use crate::config::{ClusterConfig, Peer, Types};

/// A peer and a tree.
type LinkKey = (ClusterId, TreeName);

/// The mailboxes of all peers, and the senders and receivers that use them.
#[derive(Default)]
pub(in crate::cluster) struct Mailboxes {
    types: Types,
    state: Mutex<MailboxesState>,
}

#[derive(Default)]
struct MailboxesState {
    /// The configuration in which stores are looked up.
    config: Option<ClusterConfig>,
    /// Passes links to the receiving side, once that runs.
    inlet: Option<LinkInlet>,
    opened: SmallMap<ClusterId, OpenMailboxes>,
    senders: SmallMap<LinkKey, MailboxSender>,
    receivers: SmallMap<LinkKey, MailboxReceiver>,
    /// The senders that have written everything during the shutdown.
    drained: Vec<LinkKey>,
    /// The trees of each peer whose bundles nothing reads, as of the last search.
    unread: SmallMap<ClusterId, Vec<TreeName>>,
    /// Why the last search of a peer's inbox was incomplete.
    unsearched: SmallMap<ClusterId, String>,
    held_logs: held_logs::HeldLogs,
}

/// The mailboxes of one peer, which all its trees share.
#[derive(Clone)]
struct OpenMailboxes {
    /// The settings with which they were opened.
    settings: Peer,
    outbox: Option<Arc<dyn Mailbox>>,
    inbox: Option<Arc<dyn Mailbox>>,
    secret: Vec<u8>,
    format: PeerFormat,
    opened_ms: u64,
}

impl Mailboxes {
    pub(in crate::cluster) fn new(types: &Types, config: &ClusterConfig) -> Self {
        let state = MailboxesState { config: Some(config.clone()), ..MailboxesState::default() };
        Self { types: types.clone(), state: Mutex::new(state) }
    }

    /// Returns whether a link has a mailbox sender that is able to write.
    pub(super) fn can_write(&self, link: &LinkKey) -> bool {
        let sender = self.state.lock().senders.get(link).cloned();
        let is_unavailable = |problem: Problem| problem.kind == ProblemKind::Unavailable;
        sender.is_some_and(|sender| !sender.status().problem.is_some_and(is_unavailable))
    }

    /// Returns whether the last receipt of a link shows that the peer accepts the tree's log.
    pub(in crate::cluster) fn is_accepted(&self, link: &LinkKey) -> bool {
        self.state.lock().senders.get(link).is_some_and(|sender| sender.status().is_accepted)
    }

    /// Returns why each receiver leaves out the writes of third sites whose logs were recreated.
    pub(in crate::cluster) fn conflicting_origins(&self) -> Vec<(LinkKey, Vec<String>)> {
        let state = self.state.lock();
        state
            .receivers
            .iter()
            .map(|(link, receiver)| (link.clone(), receiver.status().conflicting_origins))
            .collect()
    }

    /// Returns the latest time that the clock of a peer has shown in a bundle, or 0.
    fn latest_peer_clock(&self) -> u64 {
        self.state
            .lock()
            .receivers
            .values()
            .map(|receiver| receiver.status().peer_clock_ms)
            .max()
            .unwrap_or(0)
    }
}
