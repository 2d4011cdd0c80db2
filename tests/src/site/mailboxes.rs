//! Replaces the live links between the sites of a [`World`] with mailboxes.

use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::config::{Forward, MailboxConfig};
use tidewire_cluster::{ClusterBuilder, Peer};
use tidewire_mailbox::MemMailbox;

use super::Site;
use crate::world::World;

/// Short enough for health to report a stall within the minute that the stall watcher allows.
const EXPECT_EVERY: Duration = Duration::from_secs(30);
/// All pairs share one secret, so a message that is delivered to the wrong site is still authentic.
const SECRET: &[u8] = b"the secret of the simulation";

/// A mailbox that one site writes to and another reads.
#[derive(Clone, Debug)]
pub struct MailboxRoute {
    /// The index of the site that writes.
    pub from: usize,
    /// The index of the site that reads.
    pub to: usize,
    /// The mailbox, for injecting faults.
    pub mailbox: MemMailbox,
}

impl World {
    /// Connects two sites through a mailbox in each direction, from the next start. Each keeps its settings for what it
    /// sends and forwards.
    pub fn link_by_mailboxes(&mut self, one: usize, other: usize) -> [MailboxRoute; 2] {
        let (there, back) = (self.route(one, other), self.route(other, one));
        for (here, peer, send, receive) in [(one, other, &there, &back), (other, one, &back, &there)] {
            let (id, mailbox) = (self.sites[peer].id().clone(), config(Some(send), Some(receive)));
            self.sites[here].exchange(&id, |peer| {
                (peer.url, peer.mailbox) = (None, Some(mailbox.clone()));
                peer.expect_every = Some(EXPECT_EVERY.into());
            });
        }
        [there, back]
    }

    /// Makes `follower` receive everything from `source` through a one-way mailbox, from the next start. No other site
    /// knows it. It still lists the other writers, so that it keeps its tombstones until their writes have arrived.
    pub fn follow_by_mailbox(
        &mut self,
        source: usize,
        follower: usize,
        resend_window: Duration,
    ) -> MailboxRoute {
        let route = self.route(source, follower);
        let [source_id, follower_id] = [source, follower].map(|at| self.sites[at].id().clone());
        self.sites.iter_mut().for_each(|site| site.forget(&follower_id));
        let sending =
            Peer::by_mailbox(follower_id.as_str(), config(Some(&route), None)).forward(Forward::Always);
        self.sites[source].peers.push(Peer { resend_window: Some(resend_window.into()), ..sending });
        self.sites[follower].forget(&source_id);
        self.sites[follower].peers.push(Peer::by_mailbox(source_id.as_str(), config(None, Some(&route))));
        route
    }

    fn route(&mut self, from: usize, to: usize) -> MailboxRoute {
        let route = MailboxRoute { from, to, mailbox: MemMailbox::new() };
        for at in [from, to] {
            self.sites[at].routes.push(route.clone());
        }
        route
    }
}

impl Site {
    pub(super) fn with_mailboxes(&self, mut builder: ClusterBuilder) -> ClusterBuilder {
        for route in &self.routes {
            builder = builder.named_mailbox(address(route), Arc::new(route.mailbox.clone()));
        }
        for peer in self.peers.iter().filter(|peer| peer.mailbox.is_some()) {
            builder = builder.mailbox_secret(&peer.id, SECRET.to_vec());
        }
        builder
    }
}

fn address(route: &MailboxRoute) -> String {
    format!("{}-to-{}", route.from, route.to)
}

fn config(send: Option<&MailboxRoute>, receive: Option<&MailboxRoute>) -> MailboxConfig {
    MailboxConfig { send: send.map(address), receive: receive.map(address), ..MailboxConfig::new("provided") }
}
