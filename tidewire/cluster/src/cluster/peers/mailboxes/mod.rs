//! Runs replication with the peers that are reached through mailboxes.
//!
//! A mailbox sender contains an ordinary shipper, which is listed with all others. A mailbox receiver passes its
//! bundles to the receiving side as an ordinary link. So rights, pauses and log retention need nothing special.

mod api;
mod delays;
mod health;
mod held_logs;
mod metrics;
mod status;
mod stranded;

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::feed::Cursor;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::random::Random;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::Listener;
use tidewire_core::tree::Tree;
use tidewire_mailbox::{
    LinkInlet, Mailbox, MailboxPeer, MailboxReceiver, MailboxSender, MailboxSettings, Problem, ProblemKind,
    Secret,
};
use tidewire_shipper::{ShipperConfig, ShipperHandle};
use tokio::sync::mpsc;

use super::joined_listener::JoinedListener;
use super::links::Links;
use super::named_transport::labelled_listener;
use crate::config::{ClusterConfig, MAILBOX_TRANSPORT, MailboxConfig, Peer, Types, shared_address};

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
    shown: metrics::ShownSeries,
    shown_peers: metrics::ShownSeries,
}

/// The mailboxes of one peer, which all its trees share.
#[derive(Clone)]
struct OpenMailboxes {
    /// The settings with which they were opened.
    settings: Peer,
    outbox: Option<Arc<dyn Mailbox>>,
    inbox: Option<Arc<dyn Mailbox>>,
    secret: Vec<u8>,
    opened_ms: u64,
}

impl Mailboxes {
    pub(in crate::cluster) fn new(types: &Types, config: &ClusterConfig) -> Self {
        let state = MailboxesState { config: Some(config.clone()), ..MailboxesState::default() };
        Self { types: types.clone(), state: Mutex::new(state) }
    }

    /// Makes the new stores of a reloaded configuration available. Those that exist keep their settings until a restart.
    pub(in crate::cluster) fn add_stores(&self, reloaded: &ClusterConfig) {
        let mut state = self.state.lock();
        let Some(config) = &mut state.config else { return };
        for (name, settings) in &reloaded.stores {
            config.stores.entry(name.clone()).or_insert_with(|| settings.clone());
        }
    }

    /// Returns a listener that accepts the links of mailbox receivers in addition to those of `transports`.
    pub(super) fn listen(&self, transports: Option<Box<dyn Listener>>) -> Box<dyn Listener> {
        let (inlet, listener) = tidewire_mailbox::listener();
        self.state.lock().inlet = Some(inlet);
        let listener = labelled_listener(MAILBOX_TRANSPORT, listener);
        let Some(transports) = transports else { return listener };
        let mut joined = JoinedListener::new(transports, mpsc::channel(1).1);
        joined.join(listener);
        Box::new(joined)
    }

    /// Reads a peer's secret and creates its mailboxes, without accessing them.
    fn open(&self, peer: &Peer, now_ms: u64) -> Result<OpenMailboxes, Error> {
        let config = self.state.lock().config.clone();
        let (Some(mailbox), Some(config)) = (&peer.mailbox, config) else {
            return Err(Error::new(ErrorKind::Invalid, format!("peer {} has no mailbox", peer.id)));
        };
        let problems = self.types.mailbox_problems(&peer.id, mailbox);
        if let Some((key, message)) = problems.first() {
            return Err(Error::new(
                ErrorKind::Invalid,
                format!("peer {}: mailbox.{key}: {message}", peer.id),
            ));
        }
        let open = |direction, address: Option<&str>| {
            let opened = address.map(|address| self.types.open_mailbox(&config, mailbox, direction, address));
            opened.transpose().map_err(|error| error.reworded(format!("peer {}: mailbox: {error}", peer.id)))
        };
        Ok(OpenMailboxes {
            settings: peer.clone(),
            outbox: open("send", mailbox.send.as_deref())?,
            inbox: open("receive", mailbox.receive.as_deref())?,
            secret: self.types.mailbox_secret(peer)?,
            opened_ms: now_ms,
        })
    }

    /// Returns whether a link has a mailbox sender that is able to write.
    pub(super) fn can_write(&self, link: &LinkKey) -> bool {
        let sender = self.state.lock().senders.get(link).cloned();
        let is_unavailable = |problem: Problem| problem.kind == ProblemKind::Unavailable;
        sender.is_some_and(|sender| !sender.status().problem.is_some_and(is_unavailable))
    }

    /// Returns whether the last receipt of a link shows that the peer accepts the tree's log.
    pub(super) fn is_accepted(&self, link: &LinkKey) -> bool {
        self.state.lock().senders.get(link).is_some_and(|sender| sender.status().is_accepted)
    }

    /// Returns why each receiver leaves out the writes of third sites whose logs were recreated.
    pub(super) fn conflicting_origins(&self) -> Vec<(LinkKey, Vec<String>)> {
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

    pub(super) fn mark_drained(&self, link: &LinkKey) {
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

    pub(super) async fn stop_receivers(&self, matches: impl Fn(&ClusterId, &TreeName) -> bool) {
        let stopping: Vec<MailboxReceiver> = {
            let mut state = self.state.lock();
            let stopping = state.receivers.extract(|(peer, tree)| matches(peer, tree)).into_iter();
            stopping.map(|(_, receiver)| receiver).collect()
        };
        futures::future::join_all(stopping.iter().map(MailboxReceiver::stop)).await;
    }
}

impl Links {
    /// Checks that the mailboxes of a peer, if it has any, can be opened.
    pub(super) fn check_mailboxes(&self, peer: &Peer) -> Result<(), Error> {
        if peer.mailbox.is_none() { Ok(()) } else { self.mailboxes.open(peer, 0).map(drop) }
    }

    /// Checks that no other peer uses one of the mailboxes of `peer`.
    pub(super) fn check_mailboxes_are_own(&self, peer: &Peer) -> Result<(), Error> {
        let state = self.state.lock();
        let mut others = state.roll.peers().filter(|(_, other)| other.id != peer.id);
        let shared = others.find_map(|(id, other)| {
            let (key, address) = shared_address(peer.mailbox.as_ref()?, other.mailbox.as_ref()?)?;
            Some(format!(
                "mailbox.{key}: {address:?} is also used for {id}; give each peer its own mailboxes"
            ))
        });
        shared.map_or(Ok(()), |message| Err(Error::new(ErrorKind::Invalid, message)))
    }

    pub(in crate::cluster) fn is_mailbox_peer(&self, id: &ClusterId) -> bool {
        self.state.lock().roll.peer(id).is_ok_and(|peer| peer.mailbox.is_some())
    }

    /// Returns what the engine needs to replicate with a peer, and opens the peer's mailboxes if necessary.
    fn mailbox_peer(&self, id: &ClusterId, peer: &Peer) -> Result<MailboxPeer, Error> {
        let known = self.mailboxes.state.lock().opened.get(id).filter(|open| open.settings == *peer).cloned();
        let open = known.map_or_else(|| self.mailboxes.open(peer, self.wall.now_millis()), Ok)?;
        self.mailboxes.state.lock().opened.insert(id.clone(), open.clone());
        let defaults = MailboxSettings::default();
        let interval = peer.mailbox.as_ref().map_or(defaults.send_every, MailboxConfig::interval_or_default);
        let settings = MailboxSettings {
            resend_window: peer.resend_window_or_default(),
            send_every: interval,
            poll_every: interval,
            idle_every: defaults.idle_every.max(interval),
            resend_after: defaults.resend_after.max(interval * 2),
            ..defaults
        };
        Ok(MailboxPeer {
            peer: id.clone(),
            outbox: open.outbox,
            inbox: open.inbox,
            secret: Secret::new(&open.secret)?,
            settings,
            meta: self.meta.clone(),
            wall: self.wall.clone(),
        })
    }

    /// Starts sending a tree to a mailbox peer, and returns the sender's shipper.
    pub(super) fn start_mailbox_sender(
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
    pub(super) fn start_mailbox_receivers(&self, random: &Random) -> Result<(), Error> {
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
                let receiver =
                    MailboxReceiver::spawn(tree.tasks(), &mailboxes, identity, inlet.clone(), random.fork())?;
                self.mailboxes.state.lock().receivers.insert(key, receiver);
            }
        }
        Ok(())
    }

    /// Closes the mailboxes of a removed peer, and deletes the stored positions in them.
    pub(super) async fn forget_mailboxes(&self, id: &ClusterId) -> Result<(), Error> {
        self.mailboxes.state.lock().opened.remove(id);
        for enrolled in self.enrolled() {
            tidewire_mailbox::forget(self.meta.as_ref(), &enrolled.tree.identity().tree, Some(id)).await?;
        }
        Ok(())
    }

    /// Ends the links of the peers whose secret file has changed, and returns their names. The links use the new secret
    /// when they are started again.
    pub(in crate::cluster) async fn reread_mailbox_secrets(&self) -> Result<Vec<String>, Error> {
        let _one = self.changing.lock().await;
        let (opened, mut changed) = (self.mailboxes.state.lock().opened.clone(), Vec::new());
        for (id, open) in opened {
            let is_current = self.state.lock().roll.peer(&id).is_ok_and(|peer| *peer == open.settings);
            if !is_current {
                self.mailboxes.state.lock().opened.remove(&id);
                continue;
            }
            let secret = self.mailboxes.types.mailbox_secret(&open.settings)?;
            if secret != open.secret {
                self.end_shippers(&id).await;
                changed.push(id.to_string());
                self.mailboxes.state.lock().opened.insert(id, OpenMailboxes { secret, ..open });
            }
        }
        Ok(changed)
    }
}
