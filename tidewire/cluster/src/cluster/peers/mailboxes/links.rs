//! Starts and stops the senders and receivers that replicate trees through mailboxes.

use std::sync::Arc;

use tidewire_core::error::Error;
use tidewire_core::feed::Cursor;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::random::Random;
use tidewire_core::transport::Listener;
use tidewire_core::tree::Tree;
use tidewire_mailbox::{MailboxReceiver, MailboxSender};
use tidewire_shipper::{ShipperConfig, ShipperHandle};
use tokio::sync::mpsc;

use super::{LinkKey, Mailboxes};
use crate::cluster::peers::joined_listener::JoinedListener;
use crate::cluster::peers::links::Links;
use crate::cluster::peers::named_transport::labelled_listener;
use crate::config::{MAILBOX_TRANSPORT, Peer};

impl Mailboxes {
    /// Returns a listener that accepts the links of mailbox receivers in addition to those of `transports`.
    pub(in crate::cluster::peers) fn listen(
        &self,
        transports: Option<Box<dyn Listener>>,
    ) -> Box<dyn Listener> {
        let (inlet, listener) = tidewire_mailbox::listener();
        self.state.lock().inlet = Some(inlet);
        let listener = labelled_listener(MAILBOX_TRANSPORT, listener);
        let Some(transports) = transports else { return listener };
        let mut joined = JoinedListener::new(transports, mpsc::channel(1).1);
        joined.join(listener);
        Box::new(joined)
    }

    pub(in crate::cluster::peers) fn mark_drained(&self, link: &LinkKey) {
        self.state.lock().drained.push(link.clone());
    }

    /// Returns whether the shutdown has left all records of a link in the mailbox, so that only receipts are missing.
    pub(in crate::cluster) fn is_drained(&self, peer: &str, tree: &str) -> bool {
        self.state.lock().drained.iter().any(|(to, name)| to.as_str() == peer && name.as_str() == tree)
    }

    /// Stops the matching receivers, each of which writes a last receipt, and drops the matching senders. The senders
    /// are stopped through their shippers.
    pub(in crate::cluster) async fn end_links(&self, matches: impl Fn(&ClusterId, &TreeName) -> bool) {
        self.stop_receivers(&matches).await;
        self.state.lock().senders.retain(|(peer, tree), _| !matches(peer, tree));
    }

    pub(in crate::cluster::peers) async fn stop_receivers(
        &self,
        matches: impl Fn(&ClusterId, &TreeName) -> bool,
    ) {
        let stopping: Vec<MailboxReceiver> = {
            let mut state = self.state.lock();
            let stopping = state.receivers.extract(|(peer, tree)| matches(peer, tree)).into_iter();
            stopping.map(|(_, receiver)| receiver).collect()
        };
        futures::future::join_all(stopping.iter().map(MailboxReceiver::stop)).await;
    }
}

impl Links {
    /// Starts sending a tree to a mailbox peer, and returns the sender's shipper.
    pub(in crate::cluster::peers) fn start_mailbox_sender(
        &self,
        peer: &Peer,
        tree: Arc<Tree>,
        config: ShipperConfig,
        random: Random,
        checkpoint: Option<Cursor>,
    ) -> Result<ShipperHandle, Error> {
        let (key, tasks) = ((config.peer.peer.clone(), tree.identity().tree.clone()), tree.tasks().clone());
        let mut mailboxes = self.mailbox_peer(&key.0, peer)?;
        mailboxes.settings.interest = peer.readable_keys(&key.1);
        let sender = MailboxSender::spawn(&tasks, &mailboxes, config, tree, random, checkpoint)?;
        let shipper = sender.shipper();
        self.mailboxes.state.lock().senders.insert(key, sender);
        Ok(shipper)
    }

    /// Starts a receiver for each tree that a mailbox peer sends here, unless it runs already or the peer is paused.
    pub(in crate::cluster::peers) fn start_mailbox_receivers(&self) -> Result<(), Error> {
        let Some(inlet) = self.mailboxes.state.lock().inlet.clone() else { return Ok(()) };
        let state = self.state.lock();
        for (id, peer, _) in state.roll.active().filter(|(_, peer, paused)| peer.mailbox.is_some() && !paused)
        {
            for (name, enrolled) in state.trees.iter().filter(|(name, _)| peer.brings(name)) {
                let key = (id.clone(), name.clone());
                if self.mailboxes.state.lock().receivers.contains_key(&key) {
                    continue;
                }
                let (mailboxes, tree) = (self.mailbox_peer(id, peer)?, &enrolled.tree);
                let identity = tree.identity().clone();
                let receiver = MailboxReceiver::spawn(
                    tree.tasks(),
                    &mailboxes,
                    identity,
                    inlet.clone(),
                    self.context.random.fork(),
                )?;
                self.mailboxes.state.lock().receivers.insert(key, receiver);
            }
        }
        Ok(())
    }
}
