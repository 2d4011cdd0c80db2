//! Checks, opens and closes the mailboxes of peers, and reads their secrets.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_mailbox::{MailboxPeer, MailboxSettings, PeerFormat, Secret};

use super::{Mailboxes, OpenMailboxes};
use crate::cluster::peers::links::Links;
use crate::config::{ClusterConfig, MailboxConfig, Peer, shared_address};

impl Mailboxes {
    /// Makes the new stores of a reloaded configuration available. Those that exist keep their settings until a restart.
    pub(in crate::cluster) fn add_stores(&self, reloaded: &ClusterConfig) {
        let mut state = self.state.lock();
        let Some(config) = &mut state.config else { return };
        for (name, settings) in &reloaded.stores {
            config.stores.entry(name.clone()).or_insert_with(|| settings.clone());
        }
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
            format: PeerFormat::default(),
            opened_ms: now_ms,
        })
    }
}

impl Links {
    /// Checks that the mailboxes of a peer, if it has any, can be opened.
    pub(in crate::cluster::peers) fn check_mailboxes(&self, peer: &Peer) -> Result<(), Error> {
        if peer.mailbox.is_none() { Ok(()) } else { self.mailboxes.open(peer, 0).map(drop) }
    }

    /// Checks that no other peer uses one of the mailboxes of `peer`.
    pub(in crate::cluster::peers) fn check_mailboxes_are_own(&self, peer: &Peer) -> Result<(), Error> {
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
    pub(super) fn mailbox_peer(&self, id: &ClusterId, peer: &Peer) -> Result<MailboxPeer, Error> {
        let known = self.mailboxes.state.lock().opened.get(id).filter(|open| open.settings == *peer).cloned();
        let open = known.map_or_else(|| self.mailboxes.open(peer, self.context.wall.now_millis()), Ok)?;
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
            format: open.format,
            settings,
            meta: self.context.meta.clone(),
            wall: self.context.wall.clone(),
        })
    }

    /// Closes the mailboxes of a removed peer, and deletes the stored positions in them.
    pub(in crate::cluster::peers) async fn forget_mailboxes(&self, id: &ClusterId) -> Result<(), Error> {
        self.mailboxes.state.lock().opened.remove(id);
        for enrolled in self.enrolled() {
            tidewire_mailbox::forget(self.context.meta.as_ref(), &enrolled.tree.identity().tree, Some(id))
                .await?;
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
