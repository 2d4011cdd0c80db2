//! Applies the tree's current state to the decisions of [`Gaps`] about which missing writes to request.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use parking_lot::MutexGuard;
use tidewire_core::id::{ClusterId, OriginTag};
use tidewire_core::latest::Latest;
use tidewire_core::tree::Progress;
use tokio::time::Instant;

use crate::admission::gaps::{Gaps, Overdue};
use crate::apply::applier::Applier;

impl Applier {
    /// Locks the table of gaps. Take no other lock while holding it.
    pub(crate) fn gaps(&self) -> MutexGuard<'_, Gaps> {
        self.0.gaps.lock()
    }

    /// Returns the current value of [`relay_after`](crate::Settings::relay_after). Locks the table of gaps.
    pub(crate) fn relay_after(&self) -> Duration {
        self.gaps().relay_after()
    }

    /// Changes [`relay_after`](crate::Settings::relay_after), also for writes that are already missing.
    pub fn set_relay_after(&self, after: Duration) {
        self.gaps().set_relay_after(after);
    }

    /// Returns the gaps that should be acted on. There are none while a seed is arriving, since it may close them.
    pub(crate) fn overdue(&self, here: &Progress) -> Overdue {
        let mut overdue = self.gaps().overdue(here, Instant::now());
        if overdue == Overdue::default() || self.seed().is_some() {
            return Overdue::default();
        }
        let is_held_up = overdue.origins.iter().any(|origin| self.has_dead_letters(*origin));
        if is_held_up || !self.target().takes_seeds() {
            overdue.seed_from.clear();
        }
        overdue
    }

    /// Removes the origins that are never requested: those that are sealed, barred, paused or held up by a dead letter.
    pub(crate) fn retain_requestable(&self, origins: &mut BTreeSet<OriginTag>) {
        if origins.is_empty() {
            return;
        }
        origins.retain(|origin| !self.has_dead_letters(*origin));
        let gaps = self.gaps();
        let rules = gaps.rules();
        origins.retain(|origin| {
            !rules.sealed.contains(origin) && !rules.barred.contains(origin) && !gaps.is_paused(*origin)
        });
    }

    /// Returns a flag for the shipper to `peer` to set while that peer has paused this site. The peer's writes are not
    /// requested from relays until the flag is cleared or dropped.
    pub fn pause_flag(&self, peer: &ClusterId) -> Arc<AtomicBool> {
        let flag = Arc::new(AtomicBool::new(false));
        self.gaps().watch_pause(peer.tag(), Arc::downgrade(&flag));
        flag
    }

    /// Sets the peers that have said that they do not have this tree. A partial seed does not wait for their links.
    pub fn set_peers_without_tree(&self, peers: BTreeSet<OriginTag>) {
        *self.0.peers_without_tree.lock() = peers;
    }

    pub(crate) fn has_dead_letters(&self, origin: OriginTag) -> bool {
        self.target().parking().is_some_and(|parking| parking.counts.contains_key(&origin))
    }

    /// Sets whether the site has a new data directory that has not caught up yet. Such a site fetches everything that
    /// its peers have, with a seed if necessary. Call this before any peer is allowed.
    pub fn set_site_is_new(&self, is_new: bool) {
        self.gaps().set_site_is_new(is_new);
    }

    /// Sets the signal that announces each new link from a peer. Only the first call counts.
    pub fn announce_links_to(&self, signal: Arc<Latest<()>>) {
        _ = self.0.connections.set(signal);
    }

    /// Returns whether `peer` has a link that sends the tree here, or had one a moment ago.
    pub fn is_linked_with(&self, peer: &ClusterId) -> bool {
        self.gaps().sources().any(|(id, source)| id == peer && source.is_connected(Instant::now()))
    }

    /// Returns how many of the records that `peer` had when it first connected are still missing here, or `None` if it
    /// has not connected since this applier started.
    pub fn initial_backlog(&self, peer: &ClusterId) -> Option<u64> {
        let here = self.target().progress();
        self.gaps().initial_backlog(peer, &here)
    }

    /// Returns whether this site has caught up with `origin` through a relay that always forwards its writes. With
    /// `on_demand`, any peer that knows the origin counts.
    pub fn has_caught_up_through_relay(&self, origin: &ClusterId, on_demand: bool) -> bool {
        let (here, origin) = (self.target().progress(), origin.tag());
        let gaps = self.gaps();
        gaps.sources().any(|(peer, source)| {
            let always = !source.terms.on_demand && source.terms.forwarded.contains(&origin);
            let knows = source.terms.is_complete && source.holdings.origins.contains_key(&origin);
            let is_level =
                gaps.initial_backlog(peer, &here) == Some(0) && !source.is_ahead(origin, &here.watermarks);
            peer.tag() != origin && (always || on_demand && knows) && is_level
        })
    }
}
