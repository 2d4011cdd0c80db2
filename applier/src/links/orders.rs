//! Admin commands of a [`Server`]: pause or restart a peer's links, change its rights, or seal or retire a site.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidewire_core::id::{ClusterId, OriginTag, TreeName};
use tidewire_core::small_map::SmallMap;

use crate::apply::applier::Applier;
use crate::links::port::Ending;
use crate::links::server::{Enrolled, Server, ServerInner};
use crate::links::slot::Slot;
use crate::protocol::hello::{self, Caller};
use crate::protocol::refusal::{Refusal, RefusalKind};
use crate::protocol::rights::PeerRights;

impl Server {
    /// Pauses a peer. Its sessions end, and new ones are refused until [`resume`](Self::resume) is called.
    ///
    /// Pages that have already arrived are still applied. Other peers are not asked to forward its writes.
    pub fn pause(&self, peer: &ClusterId) {
        let detail = format!("{} has paused its links with {peer}", self.inner.config.cluster);
        let mut state = self.inner.state.lock();
        let Some(entry) = state.peers.get_mut(peer) else { return };
        entry.paused = true;
        for slot in entry.slots.values() {
            slot.end(Ending::Refused(Refusal::new(RefusalKind::Paused, detail.clone())));
        }
        state.update_gaps();
    }

    /// Accepts links from a paused peer again.
    pub fn resume(&self, peer: &ClusterId) {
        let mut state = self.inner.state.lock();
        if state.peers.get_mut(peer).is_some_and(|entry| std::mem::take(&mut entry.paused)) {
            state.update_gaps();
        }
    }

    /// Closes a peer's sessions cleanly and clears the refusals recorded for it, so that it can reconnect.
    pub fn restart(&self, peer: &ClusterId) {
        let state = self.inner.state.lock();
        for slot in state.peers.get(peer).iter().flat_map(|entry| entry.slots.values()) {
            slot.restart(Ending::Goodbye("the operator restarted the link"));
        }
    }

    /// Sets a peer's rights. By default, a peer has all rights.
    ///
    /// If the rights change, the sessions of this peer and of all that may forward its writes restart. Waiting records that the peer wrote to a tree that it may not write
    /// to are dropped without an acknowledgement.
    pub async fn grant(&self, peer: &ClusterId, rights: PeerRights) {
        self.grant_all(vec![(peer.clone(), rights)]).await;
    }

    /// Like [`grant`](Self::grant) for each peer, but at a cost that does not grow with the square of their number.
    pub async fn grant_all(&self, granted: Vec<(ClusterId, PeerRights)>) {
        let barred = {
            let mut state = self.inner.state.lock();
            let changed = granted.into_iter().filter(|(peer, rights)| state.rights.set(peer, rights.clone()));
            let changed: BTreeSet<OriginTag> = changed.map(|(peer, _)| peer.tag()).collect();
            if changed.is_empty() {
                return;
            }
            state.update_gaps();
            let is_affected = |name: &ClusterId| changed.contains(&name.tag()) || state.rights.forwards(name);
            let affected = state.peers.iter().filter(|(name, _)| is_affected(name));
            for slot in affected.flat_map(|(_, peer)| peer.slots.values()) {
                slot.end(Ending::Goodbye("the rights of a peer have changed"));
            }
            // A tree registers an origin before any of its records can wait there.
            let newly_barred = |applier: &Applier| {
                let watermarks = applier.target().progress().watermarks;
                let origins = watermarks.iter().map(|(origin, _)| origin).filter(|it| changed.contains(it));
                let origins: Vec<_> =
                    origins.filter(|it| applier.gaps().rules().barred.contains(it)).collect();
                (!origins.is_empty()).then(|| (applier.clone(), origins))
            };
            state.trees.values().filter_map(newly_barred).collect::<Vec<_>>()
        };
        for (applier, origins) in barred {
            applier.forget(origins).await;
        }
    }

    /// Returns whether the peer has an open session.
    pub fn is_live(&self, peer: &ClusterId) -> bool {
        let state = self.inner.state.lock();
        state.peers.get(peer).is_some_and(|entry| entry.slots.values().any(|slot| slot.is_live()))
    }

    /// Seals a site: refuses its writes on every link and drops those that are waiting.
    ///
    /// If the site is a peer, it is also [removed](Self::remove).
    pub async fn seal(&self, cluster: &ClusterId) {
        let appliers = {
            let mut state = self.inner.state.lock();
            state.sealed.insert(cluster.clone());
            state.end_carriers(cluster, "an origin was sealed");
            state.trees.values().cloned().collect::<Vec<_>>()
        };
        self.remove(cluster).await;
        for applier in appliers {
            applier.forget(vec![cluster.tag()]).await;
        }
    }

    /// Like [`seal`](Self::seal) for each site, before any peer is allowed.
    pub fn recall_seals(&self, sites: &[ClusterId]) {
        let mut state = self.inner.state.lock();
        debug_assert!(state.peers.is_empty(), "no session can carry their writes yet");
        sites.iter().for_each(|site| state.rights.forget(site));
        state.sealed.extend(sites.iter().cloned());
        state.update_gaps();
    }

    /// Sets the retired sites, each with the message that refuses its links. Relays may still forward their writes.
    ///
    /// Once this returns, nothing that such a site sent directly is applied any more.
    pub async fn refuse_retired(&self, retired: SmallMap<ClusterId, String>) {
        let (new, appliers) = {
            let mut state = self.inner.state.lock();
            let new: Vec<&ClusterId> =
                retired.keys().filter(|site| !state.retired.contains_key(*site)).collect();
            for site in &new {
                state.end_carriers(site, "an origin was retired");
            }
            let new: Vec<_> = new.into_iter().map(ClusterId::tag).collect();
            for applier in state.trees.values() {
                applier
                    .0
                    .exhausted
                    .lock()
                    .retain(|origin, _| retired.keys().any(|site| site.tag() == *origin));
            }
            state.retired = retired;
            (new, state.trees.values().cloned().collect::<Vec<_>>())
        };
        if new.is_empty() {
            return;
        }
        for applier in appliers {
            applier.forget(new.clone()).await;
        }
    }

    /// Accepts writes from a sealed site again.
    ///
    /// All links restart, because relays only check which origins they can forward when a session starts.
    pub fn unseal(&self, cluster: &ClusterId) {
        let mut state = self.inner.state.lock();
        if state.sealed.remove(cluster) {
            state.update_gaps();
            for slot in state.peers.values().flat_map(|peer| peer.slots.values()) {
                slot.end(Ending::Goodbye("an origin was unsealed"));
            }
        }
    }
}

impl Enrolled {
    /// Checks that a peer is neither sealed nor retired.
    pub(super) fn check_not_sealed(&self, peer: &ClusterId, me: &ClusterId) -> Result<(), Refusal> {
        let sealed = || self.sealed.contains(peer).then(|| hello::sealed(peer, me));
        let detail = self.retired.get(peer).cloned().or_else(sealed);
        detail.map_or(Ok(()), |detail| Err(Refusal::new(RefusalKind::Sealed, detail)))
    }

    /// Whether relays may not forward `origin`, because it is sealed and the tree has not asked for its last writes.
    pub(super) fn refuses(&self, origin: &ClusterId, tree: &TreeName) -> bool {
        self.sealed.contains(origin)
            && !self.trees.get(tree).is_some_and(|applier| applier.0.levelled.contains(origin.tag()))
    }

    /// Ends the sessions that carry the writes of `origin`, including its own.
    fn end_carriers(&self, origin: &ClusterId, reason: &'static str) {
        let carries = |slot: &&Arc<Slot>| slot.carried().contains(&origin.tag());
        for slot in self.peers.values().flat_map(|peer| peer.slots.values()).filter(carries) {
            slot.end(Ending::Goodbye(reason));
        }
    }
}

impl ServerInner {
    /// Checks that the caller may forward the writes of `origin`.
    pub(crate) fn may_bring(&self, caller: &Caller, origin: &ClusterId) -> Result<(), Refusal> {
        let (me, state) = (&self.config.cluster, self.state.lock());
        if origin == me {
            let detail = format!("{me} is the receiver itself, which does not accept its own records back");
            return Err(Refusal::new(RefusalKind::OwnOrigin, detail));
        }
        if state.refuses(origin, &caller.tree) {
            return Err(Refusal::new(RefusalKind::Sealed, format!("{origin} is sealed on {me}")));
        }
        state.rights.check(me, &caller.peer, origin, &caller.tree)
    }
}
