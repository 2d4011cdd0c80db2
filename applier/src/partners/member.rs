//! [`Member`]: one tree of a site, as the appliers of its partners see it.

use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use tidewire_core::causal::VersionVector;
use tidewire_core::id::{Hlc, OriginTag, TreeName, TreeTag};
use tidewire_core::tree::{ApplyTarget, LogView, Tree};
use tokio::sync::Notify;

use crate::apply::applier::{Applier, Message};

/// A tree that this site serves, with its applier.
pub(super) struct Member {
    pub(super) tag: TreeTag,
    pub(super) tree: Tree,
    pub(super) applier: Applier,
    /// Wakes the tree's applier.
    pub(super) wake: Notify,
    /// Whether another tree has ever waited for this one.
    pub(super) is_watched: AtomicBool,
    /// The HLC of the last part of each origin that the tree has received.
    pub(super) last_parts: Mutex<VersionVector>,
}

impl Member {
    pub(super) fn new(tree: Tree, applier: Applier) -> Self {
        let (tag, wake) = (tree.identity().tree.tag(), Notify::new());
        Self { tag, tree, applier, wake, is_watched: AtomicBool::new(false), last_parts: Mutex::default() }
    }

    pub(super) fn name(&self) -> &TreeName {
        &self.applier.identity().tree
    }

    /// Whether the settings let the writes of `origin` reach this tree, directly or through a relay.
    pub(super) fn takes_writes_of(&self, origin: OriginTag) -> bool {
        // While the site starts, some peers are not admitted yet.
        if self.tree.members().is_none() {
            return true;
        }
        let is_known = self.knows(origin);
        let gaps = self.applier.gaps();
        let rules = gaps.rules();
        let may_be_forwarded = is_known || !rules.non_senders.contains(&origin);
        !rules.barred.contains(&origin) && !rules.senders.is_empty() && may_be_forwarded
    }

    /// Returns the origins whose writes this tree has not applied up to `up_to`, and may still get.
    pub(super) fn lagging_origins(&self, up_to: &VersionVector) -> Vec<OriginTag> {
        let (is_incomplete, mut origins) = (self.tree.is_incomplete(), self.origins_below(up_to));
        // The announcements are read after the frontier, which shows that those of the seed's sender are recent enough.
        origins.retain(|origin| is_incomplete || !self.expects_no_more(*origin));
        origins
    }

    /// Returns the origins of which this tree is not known to have all writes up to `up_to`.
    pub(super) fn origins_below(&self, up_to: &VersionVector) -> Vec<OriginTag> {
        let (own, is_incomplete) = (self.applier.identity().origin(), self.tree.is_incomplete());
        let lags = |(origin, hlc): &(OriginTag, Hlc)| {
            is_incomplete || *origin == own || self.tree.partners().applied_up_to(*origin) < *hlc
        };
        up_to.iter().filter(lags).map(|(origin, _)| origin).collect()
    }

    /// Whether this tree has all writes of `origin` that each of the `witnesses` had at its HLC. This settles the batches
    /// in their seeds even if `origin` is lost, and no heartbeat will ever raise this tree's frontier.
    pub(super) fn is_level_with_witnesses(&self, origin: OriginTag, witnesses: &VersionVector) -> bool {
        if witnesses.is_empty() || origin == self.applier.identity().origin() || self.tree.is_incomplete() {
            return false;
        }
        let here = self.applier.target().progress().watermarks;
        let gaps = self.applier.gaps();
        witnesses.iter().all(|(witness, hlc)| {
            gaps.sources().any(|(peer, source)| {
                let is_recent = peer.tag() == witness && source.announced_at >= hlc;
                is_recent && source.terms.is_complete && !source.is_ahead(origin, &here)
            })
        })
    }

    /// Whether only an operator may give up the missing writes of `origin`, because that site sends this tree or is
    /// being retired. A seal is such a decision, and a retirement that loses these writes seals only if loss is accepted.
    pub(super) fn awaits_operator(&self, origin: OriginTag) -> bool {
        let (is_sealed, is_sender) = {
            let gaps = self.applier.gaps();
            (gaps.rules().sealed.contains(&origin), gaps.rules().senders.contains(&origin))
        };
        let sends_tree = is_sender && !self.applier.0.peers_without_tree.lock().contains(&origin);
        !is_sealed && (sends_tree || self.applier.is_exhausted(origin)) && self.takes_writes_of(origin)
    }

    /// Whether this tree has all writes of `origin` that it will ever get.
    fn expects_no_more(&self, origin: OriginTag) -> bool {
        let is_own = origin == self.applier.identity().origin();
        if !is_own && !self.takes_writes_of(origin) {
            return true;
        }
        // No heartbeat raises the frontier of this site itself, of a lost site, or of a site that lacks this tree.
        let is_sealed = self.applier.gaps().rules().sealed.contains(&origin);
        let is_silent = is_own || is_sealed || self.applier.is_exhausted(origin) || !self.knows(origin);
        is_silent && self.is_level_with_peers(origin)
    }

    /// Whether a link or a seed has ever named `origin` for this tree.
    fn knows(&self, origin: OriginTag) -> bool {
        LogView::origins(&self.tree).iter().any(|(name, _)| name.tag() == origin)
    }

    /// Whether peers have said what they have of `origin`, and this tree lacks none of it.
    fn is_level_with_peers(&self, origin: OriginTag) -> bool {
        if self.tree.seed_wish().is_some() || LogView::is_catching_up(&self.tree) {
            return false;
        }
        let here = self.applier.target().progress().watermarks;
        let without_tree = self.applier.0.peers_without_tree.lock().clone();
        let gaps = self.applier.gaps();
        let rules = gaps.rules();
        // Any other peer will neither answer, nor deliver what it has announced earlier.
        let can_send = |peer: &OriginTag| !rules.barred.contains(peer) && !without_tree.contains(peer);
        let mut heard = gaps
            .sources()
            .filter(|(peer, source)| source.initial.is_some() && can_send(&peer.tag()))
            .peekable();
        let has_answers = heard.peek().is_some() || !rules.senders.iter().any(can_send);
        has_answers && !heard.any(|(_, source)| source.terms.is_complete && source.is_ahead(origin, &here))
    }

    /// Makes this tree ask its relays for the writes of `origin`. If its applier is busy, the next call does.
    pub(super) fn request(&self, origin: OriginTag) {
        let _busy = self.applier.0.inbox.try_send(Message::Needed(origin));
    }
}
