//! Adds, changes, pauses, resumes and removes the peers of [`Links`] at run time.
//!
//! Updates run one at a time, and each is stored durably before it takes effect. Links and log retention are
//! then derived from the peer registry, so repeating the command completes an interrupted update.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_shipper::ShipperHandle;

use super::links::{Links, PEER, consumer};
use super::registry::{PeerEntry, PeerRegistry, StoredPeer, store};
use crate::cluster::log_maintenance::release;
use crate::cluster::site_tree::replicated::ReplicatedTree;
use crate::config::{Peer, crowding};
use crate::status::causes::links as causes;
use crate::status::{HealthProblem, Member, ProblemSubject};

impl Links {
    /// Loads the stored peers, and admits them together with the `listed` ones, which replace stored peers with the same id.
    ///
    /// Trees learn their members only at the end: with a member missing, they would remove tombstones that are still needed
    /// against its older writes.
    pub(in crate::cluster) async fn recall(&self, listed: &[Peer]) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        let mut roll = PeerRegistry::read(self.context.meta.as_ref()).await?;
        let doubtful = roll.doubt(|peer| self.check_peer(peer));
        for (id, why) in &doubtful {
            tracing::error!(peer = %id, why,
                "a peer that was added at run time has invalid settings; nothing is replicated with it, \
                 and logs are still retained for it; remove it and add it again");
        }
        self.state.lock().roll.remember(roll);
        self.bar(&doubtful.into_iter().map(|(id, _)| id).collect::<Vec<_>>()).await;
        for peer in listed {
            let id = ClusterId::new(&peer.id)?;
            self.check_peer(peer)?;
            self.transports.listen_for(peer).await?;
            self.forget_kept(&id).await?;
            self.state.lock().roll.list(&id, Some(peer.clone()));
        }
        let roll = {
            let mut state = self.state.lock();
            state.complete = true;
            self.declare(&state);
            state.roll.clone()
        };
        self.grant(&Vec::from_iter(roll.peers().map(|(_, peer)| peer.clone()))).await?;
        if let Some(server) = self.server() {
            server.recall_seals(&Vec::from_iter(roll.sealed().cloned()));
        }
        self.let_all_in(&Vec::from_iter(roll.peers().map(|(id, _)| id))).await
    }

    /// Validates a peer's settings.
    ///
    /// # Errors
    /// Returns `Invalid` with every problem found.
    pub(in crate::cluster) fn check_peer(&self, peer: &Peer) -> Result<(), Error> {
        let mut problems = peer.problems(&self.context.id, self.dials_urls);
        if self.dials_urls && peer.uses_tls() && self.certificate().is_none() {
            problems.push("url: requires TLS, but this site has no certificate; configure [tls]".to_owned());
        }
        problems.extend(self.transports.missing(peer));
        if problems.is_empty() {
            return self.check_mailboxes(peer);
        }
        Err(Error::new(ErrorKind::Invalid, format!("peer {}: {}", peer.id, problems.join("; "))))
    }

    /// The problems of peers that were added at run time.
    pub(in crate::cluster) fn doubtful(&self) -> Vec<HealthProblem> {
        let state = self.state.lock();
        let describe = |(id, reason): (&ClusterId, &str)| {
            causes::PEER_INVALID.problem(ProblemSubject::site().peer(id), &[("reason", &reason)])
        };
        state.roll.doubtful().map(describe).collect()
    }

    /// Adds a peer that the configuration or the program lists.
    ///
    /// # Errors
    /// `Conflict` when it is listed already.
    pub(in crate::cluster) async fn list(&self, id: &ClusterId, peer: Peer) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        self.check_peer(&peer)?;
        self.check_room(&peer)?;
        if self.entry(id).is_some_and(|entry| entry.listed.is_some()) {
            let said = format!("peer {id} already exists; remove it first");
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        self.transports.listen_for(&peer).await?;
        self.take_over(id, peer).await
    }

    /// The peer is listed from now on as it is given here.
    pub(in crate::cluster) async fn relist(&self, id: &ClusterId, peer: Peer) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        self.check_peer(&peer)?;
        self.check_room(&peer)?;
        self.transports.listen_for(&peer).await?;
        self.take_over(id, peer).await
    }

    async fn take_over(&self, id: &ClusterId, peer: Peer) -> Result<(), Error> {
        let switches = self.switches_medium(id, &peer);
        self.forget_kept(id).await?;
        self.end_shippers(id).await;
        self.state.lock().roll.list(id, Some(peer));
        self.declare(&self.state.lock());
        if let Some(server) = self.server().filter(|_| switches) {
            server.restart(id);
        }
        self.let_in(id).await
    }

    /// Whether new settings replace a peer's live link by a mailbox, or the reverse. The server must then forget the
    /// peer's boots, because a mailbox link has a boot ID of its own, after which the real one looks like a second copy.
    pub(super) fn switches_medium(&self, id: &ClusterId, peer: &Peer) -> bool {
        self.state.lock().roll.peer(id).is_ok_and(|before| before.mailbox.is_some() != peer.mailbox.is_some())
    }

    /// Adds a peer and remembers it.
    ///
    /// # Errors
    /// `Conflict` when there is one of that name.
    pub(in crate::cluster) async fn keep(&self, id: &ClusterId, peer: Peer) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        self.check_peer(&peer)?;
        self.check_room(&peer)?;
        if self.demand_peer(id).is_ok() {
            let said = format!("peer {id} already exists; remove it first");
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        self.check_names(&peer)?;
        self.check_restricted_trees(&peer)?;
        self.check_mailboxes_are_own(&peer)?;
        self.transports.listen_for(&peer).await?;
        let mut note = self.note(id);
        note.kept = Some(peer);
        self.remember(id, note).await?;
        self.let_in(id).await
    }

    /// Stops replicating with a peer and removes it, keeping any seal. Returns the log bytes retained only for it.
    ///
    /// # Errors
    /// Returns `NotFound` if the peer is unknown and no log is retained for it.
    pub(in crate::cluster) async fn remove(&self, id: &ClusterId) -> Result<u64, Error> {
        let _one = self.changing.lock().await;
        let holds = |enrolled: &ReplicatedTree| {
            enrolled.cursors.stored().iter().any(|(registered, _)| *registered == consumer(id))
        };
        let doubted = self.entry(id).is_some_and(|entry| entry.bad.is_some());
        let known = self.demand_peer(id);
        if known.is_err() && !doubted && !self.enrolled().iter().any(holds) {
            return known.map(|()| 0);
        }
        let note = self.note(id);
        self.remember(id, StoredPeer { sealed: note.sealed, ..StoredPeer::default() }).await?;
        self.state.lock().roll.list(id, None);
        self.declare(&self.state.lock());
        self.end_shippers(id).await;
        self.offers.end(id);
        if let Some(server) = self.server() {
            if !note.sealed {
                server.remove(id).await;
            }
            self.expect_certificates(&server);
        }
        let freed = self.release_all(id).await?;
        self.forget_mailboxes(id).await?;
        self.forget_support(id);
        self.last_contacts.forget(self.context.meta.as_ref(), id.as_str()).await?;
        self.forget_edge_record(id).await?;
        self.withdraw_seeds().await?;
        tracing::info!(peer = %id, bytes = freed, "peer removed; released the log that was retained for it");
        Ok(freed)
    }

    /// Pauses a peer's links in both directions, durably. The logs are still retained for it.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such peer, and `Conflict` if it is sealed.
    pub(in crate::cluster) async fn pause(&self, id: &ClusterId) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        self.active_peer(id)?;
        let note = self.note(id);
        self.remember(id, StoredPeer { paused: true, ..note }).await?;
        self.mailboxes.end_links(|peer, _| peer == id).await;
        let resting = self.shippers_of(id);
        futures::future::join_all(resting.iter().map(|(shipper, _)| shipper.stop())).await;
        if let Some(server) = self.server() {
            server.pause(id);
        }
        tracing::info!(peer = %id, "peer paused; the log is retained for it until it is resumed, removed or sealed");
        Ok(())
    }

    /// Resumes a paused or sealed site.
    ///
    /// # Errors
    /// Returns `NotFound` if the site is unknown.
    pub(in crate::cluster) async fn resume(&self, id: &ClusterId) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        let entry = self.entry(id);
        let sealed = entry.as_ref().is_some_and(|entry| entry.note.sealed);
        if !sealed {
            self.demand_peer(id)?;
        }
        if sealed {
            // Before accepting its writes: the frontier here may cover writes of it that never arrived.
            for enrolled in self.enrolled() {
                enrolled.tree.let_return(id).await?;
            }
        }
        let kept = self.note(id).kept;
        self.state.lock().roll.set_ignored(id, false);
        self.declare(&self.state.lock());
        self.remember(id, StoredPeer { kept, ..StoredPeer::default() }).await?;
        self.end_shippers(id).await;
        if let Some(server) = self.server() {
            server.unseal(id);
        }
        if entry.is_some_and(|entry| entry.peer().is_some()) {
            self.let_in(id).await?;
        }
        tracing::info!(peer = %id, sealed, "peer resumed");
        Ok(())
    }

    /// Restarts a peer's links in both directions and clears its recorded refusals.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such peer, and `Conflict` if it is paused or sealed.
    pub(in crate::cluster) async fn restart(&self, id: &ClusterId) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        self.active_peer(id)?;
        if self.note(id).paused {
            let said = format!("peer {id} is paused; resume it");
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        self.end_shippers(id).await;
        self.offers.end(id);
        self.dismiss_kept_bundles(id).await;
        if let Some(server) = self.server() {
            server.restart(id);
        }
        Ok(())
    }

    /// Releases the log retained for sites that are not sent to. Returns the bytes retained only for them.
    pub(in crate::cluster) async fn release_unlisted(&self) -> Result<u64, Error> {
        let _one = self.changing.lock().await;
        let mut freed = 0;
        for enrolled in self.enrolled() {
            let tree = &enrolled.tree.identity().tree;
            let _turn = enrolled.collecting.lock().await;
            for known in enrolled.cursors.consumers() {
                if !self.is_unlisted_peer(&known.name, tree) {
                    continue;
                }
                let bytes = release(&enrolled.tree, &enrolled.cursors, &known.name).await?;
                tracing::info!(consumer = known.name, %tree, bytes,
                    "peer is no longer listed; released the log that was retained for it");
                freed += bytes;
            }
        }
        self.withdraw_seeds().await?;
        Ok(freed)
    }

    /// Returns the peers for which [`release_unlisted`](Self::release_unlisted) would release a log, as `peer ID`.
    pub(in crate::cluster) fn unlisted_holders(&self) -> Vec<String> {
        let mut holders = Vec::new();
        for enrolled in self.enrolled() {
            let names = enrolled.cursors.consumers().into_iter().map(|known| known.name);
            holders.extend(names.filter(|name| self.is_unlisted_peer(name, &enrolled.tree.identity().tree)));
        }
        holders
    }

    fn is_unlisted_peer(&self, consumer: &str, tree: &TreeName) -> bool {
        let needed = |id: ClusterId| self.state.lock().roll.sends(&id, tree);
        consumer.strip_prefix(PEER).is_some_and(|peer| !ClusterId::new(peer).is_ok_and(needed))
    }

    /// Starts the shippers that are not running yet.
    pub(in crate::cluster) async fn connect(&self) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        self.start_missing().await
    }

    /// All clusters on the roll.
    pub(in crate::cluster) fn members(&self) -> Vec<Member> {
        self.state.lock().roll.show()
    }

    /// How a peer is listed, if it is.
    pub(in crate::cluster) fn listed(&self, id: &ClusterId) -> Option<Peer> {
        self.entry(id)?.listed
    }

    fn entry(&self, id: &ClusterId) -> Option<PeerEntry> {
        self.state.lock().roll.get(id).cloned()
    }

    pub(in crate::cluster) fn note(&self, id: &ClusterId) -> StoredPeer {
        self.state.lock().roll.note(id)
    }

    pub(in crate::cluster) fn enrolled(&self) -> Vec<ReplicatedTree> {
        self.state.lock().trees.values().cloned().collect()
    }

    pub(super) fn demand_peer(&self, id: &ClusterId) -> Result<(), Error> {
        self.state.lock().roll.peer(id).map(drop)
    }

    pub(super) fn active_peer(&self, id: &ClusterId) -> Result<(), Error> {
        self.demand_peer(id)?;
        if self.note(id).sealed {
            let said = format!("peer {id} is sealed; resume it to let it return");
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        Ok(())
    }

    /// Checks that the site and its trees have room for a new or changed peer. Sealed and retired peers take up none.
    pub(super) fn check_room(&self, peer: &Peer) -> Result<(), Error> {
        let state = self.state.lock();
        let others = state.roll.active().map(|(_, other, _)| other).filter(|other| other.id != peer.id);
        crowding(others.chain([peer])).map_or(Ok(()), |message| Err(Error::new(ErrorKind::Conflict, message)))
    }

    pub(super) async fn remember(&self, id: &ClusterId, note: StoredPeer) -> Result<(), Error> {
        let doubted = self.entry(id).is_some_and(|entry| entry.bad.is_some());
        if note != self.note(id) || doubted {
            store(&self.context.meta, id, &note).await?;
            let mut state = self.state.lock();
            state.roll.set_note(id, note);
            self.declare(&state);
        }
        Ok(())
    }

    async fn forget_kept(&self, id: &ClusterId) -> Result<(), Error> {
        let note = self.note(id);
        if note.kept.is_none() {
            return Ok(());
        }
        tracing::info!(peer = %id,
            "the configuration lists this peer, which replaces the settings added at run time");
        self.remember(id, StoredPeer { kept: None, ..note }).await
    }

    /// Admits a peer on the receiving side, according to its registry entry.
    pub(super) async fn let_in(&self, id: &ClusterId) -> Result<(), Error> {
        self.let_all_in(&[id]).await
    }

    async fn let_all_in(&self, ids: &[&ClusterId]) -> Result<(), Error> {
        let (mut admitted, mut peers) = (Vec::new(), Vec::new());
        for (id, entry) in ids.iter().filter_map(|id| Some((*id, self.entry(id)?))) {
            let Some(peer) = entry.active() else {
                tracing::info!(peer = %id,
                    "the peer is sealed or retired, or its stored settings are invalid; nothing is replicated with it");
                continue;
            };
            admitted.push((id.clone(), peer.shipped(), entry.note.paused));
            peers.push(peer.clone());
        }
        self.grant(&peers).await?;
        if let Some(server) = self.server().filter(|_| !admitted.is_empty()) {
            self.expect_certificates(&server);
            server.allow_all(admitted);
        }
        Ok(())
    }

    fn shippers_of(&self, id: &ClusterId) -> Vec<(ShipperHandle, TreeName)> {
        let state = self.state.lock();
        let of_peer = state.shippers.iter().filter(|((peer, _), _)| peer == id);
        of_peer.map(|((_, tree), shipper)| (shipper.clone(), tree.clone())).collect()
    }

    /// Stops every shipper to a peer and forgets it.
    pub(super) async fn end_shippers(&self, id: &ClusterId) {
        let ended = self.shippers_of(id);
        futures::future::join_all(ended.iter().map(|(shipper, _)| shipper.stop())).await;
        self.state.lock().shippers.retain(|(peer, _), _| peer != id);
        self.mailboxes.end_links(|peer, _| peer == id).await;
        for (_, tree) in ended {
            self.shipper_metrics.forget(&tree, id);
        }
    }

    /// Cancels seeds that were requested from sites that no longer replicate the tree here.
    pub(super) async fn withdraw_seeds(&self) -> Result<(), Error> {
        for ReplicatedTree { tree, .. } in self.enrolled() {
            let name = &tree.identity().tree;
            let gives =
                |from: &ClusterId| self.active_peer(from).is_ok() && self.brings(from, name).unwrap_or(false);
            if tree.seeds().partial_seed().is_some_and(|seed| !gives(&seed.sender)) {
                tree.seeds().discard_partial_seed("its sender no longer replicates the tree here").await;
            }
            let from = tree.seed_wish().and_then(|wish| wish.from);
            if let Some(from) = from.filter(|from| !gives(from)) {
                tree.withdraw_seed(&from).await?;
                tracing::info!(tree = %name, peer = %from, "no longer waiting for a snapshot from this peer");
            }
        }
        Ok(())
    }

    pub(super) async fn release_all(&self, id: &ClusterId) -> Result<u64, Error> {
        let mut freed = 0;
        for enrolled in self.enrolled() {
            // A running garbage collection pass relies on the consumers that it found.
            let _turn = enrolled.collecting.lock().await;
            freed += release(&enrolled.tree, &enrolled.cursors, &consumer(id)).await?;
        }
        Ok(freed)
    }
}
