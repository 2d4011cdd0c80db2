//! The [`Cluster`] methods that manage peers.

use tidewire_core::error::Error;
use tidewire_core::id::ClusterId;

use crate::cluster::Cluster;
use crate::config::Peer;
use crate::status::Member;

impl Cluster {
    /// Adds a peer and starts replicating with it.
    ///
    /// The peer is not stored: like one in the configuration, it must be added again after a restart. It replaces a
    /// peer with the same id that was stored by [`keep_peer`](Self::keep_peer).
    ///
    /// # Errors
    /// Returns `Invalid` if the peer's settings are invalid, and `Conflict` if it is already listed in the
    /// configuration or was added with this method.
    pub async fn add_peer(&self, peer: Peer) -> Result<(), Error> {
        let id = self.other(&peer)?;
        self.0.links.list(&id, peer).await?;
        self.0.links.connect().await
    }

    /// Adds a peer and stores it in the data directory, so that it remains after a restart until it is
    /// [removed](Self::remove_peer).
    ///
    /// # Errors
    /// Returns `Invalid` if the peer's settings are invalid, `Conflict` if a peer with that id exists, and
    /// `Unavailable` if it cannot be stored.
    pub async fn keep_peer(&self, peer: Peer) -> Result<(), Error> {
        let id = self.other(&peer)?;
        self.0.links.keep(&id, peer).await?;
        self.0.links.connect().await
    }

    fn other(&self, peer: &Peer) -> Result<ClusterId, Error> {
        self.0.links.check_peer(peer)?;
        ClusterId::new(&peer.id)
    }

    /// Stops replicating with a peer and removes it. A peer in the configuration returns at the next start or reload.
    ///
    /// Returns the number of log bytes that were retained only for this peer. The next [`gc`](Self::gc) trims them if
    /// snapshots cover them.
    ///
    /// The peer's writes that are already here remain, and other sites that still receive from it can forward more. If
    /// the site is permanently gone, also [seal](Self::seal_peer) it.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such peer.
    pub async fn remove_peer(&self, id: &str) -> Result<u64, Error> {
        self.0.links.remove(&ClusterId::new(id)?).await
    }

    /// Pauses replication with a peer in both directions until it is [resumed](Self::resume_peer), even across
    /// restarts.
    ///
    /// The logs are retained for the peer in the meantime. [`status`](Self::status) shows how much.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such peer, `Conflict` if it is sealed, and `Unavailable` if the change cannot
    /// be stored.
    pub async fn pause_peer(&self, id: &str) -> Result<(), Error> {
        self.0.links.pause(&ClusterId::new(id)?).await
    }

    /// Resumes a paused peer, or allows a [sealed](Self::seal_peer) site to return. A [retired](Self::retire_peers) site
    /// is readmitted on all sites. If it has changed work that an heir took over, it then has to rejoin.
    ///
    /// The peer receives the writes that it missed from the log, or in a seed.
    ///
    /// # Errors
    /// Returns `NotFound` if the site is unknown, `Conflict` if a site that is retired itself is asked to readmit one,
    /// and `Unavailable` if the change cannot be stored.
    pub async fn resume_peer(&self, id: &str) -> Result<(), Error> {
        self.0.retirements.resume_peer(id).await
    }

    /// Closes the links to and from a peer, clears its recorded refusals, and reconnects immediately.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such peer, and `Conflict` if it is paused or sealed.
    pub async fn restart_peer(&self, id: &str) -> Result<(), Error> {
        self.0.links.restart(&ClusterId::new(id)?).await?;
        self.0.links.connect().await
    }

    /// Returns all configured and added peers, and whether each is paused or sealed.
    pub fn peers(&self) -> Vec<Member> {
        self.0.links.members()
    }

    /// Returns whether any other site is a peer.
    #[doc(hidden)]
    pub fn has_peers(&self) -> bool {
        self.peers().iter().any(|member| member.peer.is_some())
    }

    /// Waits until the site has a peer.
    #[doc(hidden)]
    pub async fn first_peer(&self) {
        let mut changes = self.0.links.changes.follow();
        loop {
            changes.mark_seen();
            if self.has_peers() {
                return;
            }
            changes.changed().await;
        }
    }

    /// Releases the log that is retained for sites that are not peers, or that this site does not send to.
    ///
    /// Call this after a start, once all peers have been added. Returns the number of bytes that were retained only for
    /// those sites.
    ///
    /// If a [node](crate::site) has taken over with other settings than the site had, its configuration may be outdated.
    /// Nothing is released then until [`reload`](Self::reload) confirms the settings.
    ///
    /// # Errors
    /// Fails if the change cannot be stored.
    pub async fn release_unlisted_peers(&self) -> Result<u64, Error> {
        if let Some(node) = self.0.context.node.as_ref().filter(|node| node.has_unconfirmed_settings()) {
            for peer in self.0.links.unlisted_holders() {
                node.postpone(format!("releasing the log that is retained for {peer}"));
            }
            return Ok(0);
        }
        self.0.links.release_unlisted().await
    }

    /// Replaces the settings of a peer that was added with [`keep_peer`](Self::keep_peer), and restarts its links.
    ///
    /// The peer keeps its position in the logs. The logs of trees that it no longer receives are released.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such peer, `Conflict` if it is listed in the configuration, `Invalid` if the
    /// settings are invalid, and `Unavailable` if they cannot be stored.
    pub async fn set_peer(&self, peer: Peer) -> Result<(), Error> {
        let (id, links) = (ClusterId::new(&peer.id)?, &self.0.links);
        let replaced = links.replace_kept(&id, peer).await;
        // Reconnect even after a failure, which may have come after the links were closed.
        links.connect().await?;
        replaced
    }

    /// Sends a mailbox peer everything from the bundle `from` onwards again. Returns the name of the tree.
    ///
    /// Use this if the peer has no way back and reports a missing or damaged bundle. Each tree numbers its own bundles,
    /// so `tree` is required if the peer receives several. The contents are written under new numbers. If the log no
    /// longer contains them, or if `from` is 0, the peer gets a seed.
    ///
    /// # Errors
    /// - `NotFound` if there is no such peer, or the tree is not sent to it.
    /// - `Invalid` if the peer has no mailbox, `tree` is required, or no bundle has that number yet.
    /// - `Conflict` if the peer is paused or sealed.
    /// - `Corrupt` if no tree is given and one is damaged.
    pub async fn resend_bundles(&self, peer: &str, tree: Option<&str>, from: u64) -> Result<String, Error> {
        self.0.links.resend_bundles(peer, tree, from).await
    }
}
