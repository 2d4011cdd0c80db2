//! Closes the gate of a tree whose log a peer refuses.
//!
//! A peer does so for one of three reasons. If the log was *recreated*, the tree lacks the site's earlier writes, and
//! nothing can ever deliver new ones. If the log *went back* to an older copy, the tree lacks writes until a seed has
//! returned them, and then still waits for the peers that have not answered, as after a restore. If *two copies* of the site
//! are running, only one can continue, and neither knows which, so both accept no writes.
//!
//! The refusal is stored, because the peer may be down after a restart. It ends when that peer accepts the log or is no
//! longer sent the tree.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::id::{ClusterId, Incarnation, TreeName};
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::tree::{LogView, Tree};
use tidewire_shipper::{ShipError, ShipperState};
use tokio::time::sleep;

use super::Recovery;
use crate::cluster::peers::links::{Links, LinksState, PEER, consumer};
use crate::cluster::site_tree::SiteTree;
use crate::cluster::site_tree::refusal::{LogRefusalCause, RefusedLog};
use crate::cluster::site_tree::replicated::ReplicatedTree;
use crate::status::HealthProblem;

/// How often the links are checked while a log is refused. Otherwise, a refusal itself causes the next check.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// What a peer says about a tree's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PeerAnswer {
    Recreated,
    WentBack,
    TwoCopies,
    Accepted,
    /// It is not connected, but has acknowledged a position in this log before.
    AcceptedEarlier,
    Unknown,
}

/// The facts from which the refusal of one tree follows.
struct LogStanding {
    incarnation: Incarnation,
    /// The peers that the tree is sent to.
    answers: SmallMap<ClusterId, PeerAnswer>,
    can_be_seeded: bool,
    /// The peers that may have later writes of this site, and have not answered since its start.
    unheard: Vec<ClusterId>,
}

impl LogStanding {
    fn refusal(mut self, before: Option<&RefusedLog>) -> Option<RefusedLog> {
        let before = before.filter(|before| before.incarnation == self.incarnation);
        // The last refusal stands for a peer that has not answered since.
        if let Some(before) = before
            && let Some(answer @ (PeerAnswer::Unknown | PeerAnswer::AcceptedEarlier)) =
                self.answers.get_mut(&before.peer)
        {
            *answer = match before.cause {
                LogRefusalCause::Recreated => PeerAnswer::Recreated,
                LogRefusalCause::TwoCopies => PeerAnswer::TwoCopies,
                LogRefusalCause::WentBack | LogRefusalCause::WentBackWithoutSeed => PeerAnswer::WentBack,
                LogRefusalCause::Unconfirmed => *answer,
            };
        }
        let peer_with =
            |wanted| self.answers.iter().find(|(_, answer)| **answer == wanted).map(|(peer, _)| peer);
        // If another peer takes the writes, the refusing one may be the site that has kept a deleted tree.
        let is_taken =
            peer_with(PeerAnswer::Accepted).or_else(|| peer_with(PeerAnswer::AcceptedEarlier)).is_some();
        let recreated = peer_with(PeerAnswer::Recreated).filter(|_| !is_taken);
        // Both copies have the positions that peers acknowledged earlier, so only an open link counts.
        let duplicate =
            peer_with(PeerAnswer::TwoCopies).filter(|_| peer_with(PeerAnswer::Accepted).is_none());
        let went_back = before.is_some_and(|before| {
            !matches!(before.cause, LogRefusalCause::Recreated | LogRefusalCause::TwoCopies)
        });
        let (peer, cause) = match (recreated, duplicate, peer_with(PeerAnswer::WentBack)) {
            (Some(peer), ..) => (peer, LogRefusalCause::Recreated),
            (_, Some(peer), _) => (peer, LogRefusalCause::TwoCopies),
            (.., Some(peer)) if self.can_be_seeded => (peer, LogRefusalCause::WentBack),
            (.., Some(peer)) => (peer, LogRefusalCause::WentBackWithoutSeed),
            _ => (self.unheard.first().filter(|_| went_back)?, LogRefusalCause::Unconfirmed),
        };
        Some(RefusedLog { incarnation: self.incarnation, peer: peer.clone(), cause })
    }
}

/// Returns whether a shipper's failure shows that the peer is running and has no writes from this log, because it has a
/// different tree of this name or none. A peer that has received writes before may still have them in files that are
/// not open.
pub(in crate::cluster) fn has_another_tree(failure: &ShipError, has_taken_writes: bool) -> bool {
    match failure.refusal_kind() {
        Some(RefusalKind::UnknownTree) => !has_taken_writes && failure.is_tree_missing(),
        // A late copy sends nothing until it is replaced.
        Some(RefusalKind::Incarnation | RefusalKind::LateCopy) => true,
        _ => matches!(failure, ShipError::IncarnationChanged { .. }),
    }
}

impl Links {
    /// Collects the answers of a tree's peers. An older copy is expected while a restored site catches up.
    fn standing(&self, enrolled: &ReplicatedTree, is_restoring: bool) -> LogStanding {
        let (name, server, state) = (&enrolled.tree.identity().tree, self.server(), self.state.lock());
        let answer = |peer: ClusterId| match self.answer(&state, enrolled, &peer) {
            PeerAnswer::WentBack if is_restoring => (peer, PeerAnswer::Unknown),
            answer => (peer, answer),
        };
        // An embedding program may add its peers after the start. Until then, the log's consumers identify them.
        let holders = enrolled.cursors.consumers().into_iter();
        let mut peers = state.roll.receivers(name);
        peers.extend(holders.filter_map(|holder| ClusterId::new(holder.name.strip_prefix(PEER)?).ok()));
        let positions = enrolled.cursors.stored();
        let is_unheard = |id: &&ClusterId| {
            let has_taken_writes =
                || positions.iter().any(|(name, cursor)| cursor.is_some() && *name == consumer(id));
            let shipper = state.shippers.get(&((*id).clone(), name.clone()));
            state.roll.peer(id).is_ok_and(|peer| peer.mailbox.is_none() && !peer.is_edge_reader(name))
                && shipper.is_some_and(|shipper| {
                    shipper.status().sessions == 0
                        && !shipper.failure().is_some_and(|it| has_another_tree(&it, has_taken_writes()))
                })
        };
        let unheard = peers.iter().filter(is_unheard).cloned().collect();
        let answers = peers.into_iter().map(answer).collect();
        let givers: Vec<ClusterId> = state
            .roll
            .active_in(name)
            .filter(|(_, peer, _)| peer.brings(name))
            .map(|(id, ..)| id.clone())
            .collect();
        drop(state);
        let can_be_seeded =
            server.is_some_and(|server| givers.iter().any(|peer| server.seed_obstacle(name, peer).is_none()));
        LogStanding { incarnation: enrolled.tree.identity().incarnation, answers, can_be_seeded, unheard }
    }

    fn answer(&self, state: &LinksState, enrolled: &ReplicatedTree, peer: &ClusterId) -> PeerAnswer {
        let identity = enrolled.tree.identity();
        let link = (peer.clone(), identity.tree.clone());
        let Some(shipper) = state.shippers.get(&link) else { return PeerAnswer::Unknown };
        let is_open = match shipper.failure() {
            Some(failure) if failure.is_log_recreated(&self.context.id) => return PeerAnswer::Recreated,
            Some(failure) if failure.is_site_duplicate() => return PeerAnswer::TwoCopies,
            // A reader that was away during a restore gets another copy, and does not stop the tree.
            Some(ShipError::LogWentBack { held, .. })
                if state.roll.peer(peer).is_ok_and(|it| it.is_edge_reader(&identity.tree))
                    && enrolled.tree.has_given_up(held.hlc) =>
            {
                false
            }
            Some(ShipError::LogWentBack { .. }) => return PeerAnswer::WentBack,
            Some(_) => false,
            None => {
                let status = shipper.status();
                status.sessions > 0
                    && !matches!(status.state, ShipperState::Connecting | ShipperState::Paused)
            }
        };
        // The sessions and positions of a mailbox link only show that bundles were written.
        if state.roll.peer(peer).is_ok_and(|peer| peer.mailbox.is_some()) {
            return if is_open && self.mailboxes.is_accepted(&link) {
                PeerAnswer::Accepted
            } else {
                PeerAnswer::Unknown
            };
        }
        if is_open {
            return PeerAnswer::Accepted;
        }
        let name = consumer(peer);
        let position = enrolled.cursors.stored().into_iter().find(|(stored, _)| *stored == name);
        match position.and_then(|(_, cursor)| cursor) {
            Some(cursor) if cursor.incarnation == identity.incarnation => PeerAnswer::AcceptedEarlier,
            _ => PeerAnswer::Unknown,
        }
    }
}

impl Recovery {
    /// Returns the trees whose logs went back, and that a peer can seed.
    pub(in crate::cluster) fn older_logs(&self) -> Vec<Tree> {
        let is_older = |site_tree: &SiteTree| {
            site_tree.refusal().is_some_and(|it| it.cause == LogRefusalCause::WentBack)
        };
        self.trees.open_where(is_older).iter().map(|site_tree| site_tree.tree.clone()).collect()
    }

    pub(in crate::cluster) fn refused_log_problems(&self) -> Vec<HealthProblem> {
        let refused = self.trees.open_where(|site_tree| site_tree.refusal().is_some());
        refused.iter().filter_map(|site_tree| Some(site_tree.refusal()?.problem(&site_tree.tree))).collect()
    }

    /// Starts the task that follows the answers of the peers.
    pub(in crate::cluster) fn watch_refused_logs(self: &Arc<Self>) {
        let weak = Arc::downgrade(self);
        let rounds = async move {
            let mut unstored = SmallMap::new();
            loop {
                let Some(recovery) = weak.upgrade() else { return };
                let changes = recovery.links.changes.follow();
                let is_refused = recovery.update_refused_logs(&mut unstored);
                let meta = recovery.links.context.meta.clone();
                drop(recovery);
                // A refusal takes effect before it is stored, and a failed attempt is repeated in the next round.
                if !unstored.is_empty() && meta.commit(unstored.values().cloned().collect()).await.is_ok() {
                    unstored.clear();
                }
                tokio::select! { biased;
                    () = changes.changed() => {}
                    () = sleep(CHECK_EVERY), if is_refused || !unstored.is_empty() => {}
                }
            }
        };
        self.context.tasks.spawn_until_stopped("refused logs", rounds);
    }

    /// Applies the current answers, and adds the changes to `unstored`. Returns whether any log is refused.
    fn update_refused_logs(&self, unstored: &mut SmallMap<TreeName, MetaChange>) -> bool {
        let (links, mut is_refused) = (&self.links, false);
        for site_tree in self.trees.open() {
            let Some(enrolled) = site_tree.replication.get() else { continue };
            let (tree, name) = (&enrolled.tree, &enrolled.tree.identity().tree);
            let before = site_tree.stored_refusal();
            let now = links.standing(enrolled, LogView::is_catching_up(tree)).refusal(before.as_ref());
            is_refused |= now.is_some();
            if now == before {
                continue;
            }
            let key = keys::REFUSED_LOG.of(name);
            if let Some(now) = &now {
                if now.cause == LogRefusalCause::Recreated {
                    // Health warns once for all trees.
                    tracing::info!(tree = %name, peer = %now.peer, "a peer refuses the log of a tree");
                } else {
                    tracing::warn!(problem = %now.problem(tree), "a peer refuses the log of a tree");
                }
                unstored.insert(name.clone(), MetaChange::put(key, now.encode()));
            } else {
                tracing::info!(tree = %name, "the log of the tree is no longer refused");
                unstored.insert(name.clone(), MetaChange::delete(key));
            }
            site_tree.set_refusal(now);
            links.changes.set(());
        }
        is_refused
    }
}

#[cfg(test)]
mod tests {
    use super::PeerAnswer::{Accepted, AcceptedEarlier, Recreated, TwoCopies, Unknown, WentBack};
    use super::*;

    fn refusal(
        answers: &[PeerAnswer],
        can_be_seeded: bool,
        before: Option<&RefusedLog>,
    ) -> Option<RefusedLog> {
        let peers = ["b", "c"].map(|name| ClusterId::new(name).unwrap());
        let answers = peers.into_iter().zip(answers.iter().copied()).collect();
        LogStanding { incarnation: Incarnation::new(7), answers, can_be_seeded, unheard: Vec::new() }
            .refusal(before)
    }

    #[test]
    fn a_refusal_lasts_until_a_peer_accepts_the_log_or_its_own_peer_is_gone() {
        let refused = refusal(&[Recreated, Unknown], true, None).unwrap();
        assert_eq!(RefusedLog::decode(&refused.encode()).as_ref(), Some(&refused));
        assert_eq!(refusal(&[AcceptedEarlier, Unknown], true, Some(&refused)).as_ref(), Some(&refused));
        for answers in [&[Accepted, Unknown][..], &[Recreated, AcceptedEarlier], &[]] {
            assert_eq!(refusal(answers, true, Some(&refused)), None, "{answers:?}");
        }
        let of_deleted_tree = RefusedLog { incarnation: Incarnation::new(6), ..refused };
        assert_eq!(refusal(&[Unknown], true, Some(&of_deleted_tree)), None);
    }

    #[test]
    fn one_of_two_copies_is_refused_unless_a_connected_peer_takes_its_writes() {
        let refused = refusal(&[TwoCopies, AcceptedEarlier], true, None).unwrap();
        assert_eq!(refused.cause, LogRefusalCause::TwoCopies);
        assert_eq!(RefusedLog::decode(&refused.encode()).as_ref(), Some(&refused));
        assert_eq!(refusal(&[AcceptedEarlier, WentBack], true, Some(&refused)).as_ref(), Some(&refused));
        assert_eq!(refusal(&[TwoCopies, Accepted], true, Some(&refused)), None);
    }

    #[test]
    fn a_log_that_went_back_waits_for_the_peers_that_have_not_answered() {
        let went_back = refusal(&[WentBack, AcceptedEarlier], true, None).unwrap();
        let [b, c] = ["b", "c"].map(|name| ClusterId::new(name).unwrap());
        let after = |before: Option<&RefusedLog>| {
            let answers = [(b.clone(), Accepted), (c.clone(), AcceptedEarlier)].into_iter().collect();
            let (incarnation, unheard) = (Incarnation::new(7), vec![c.clone()]);
            LogStanding { incarnation, answers, can_be_seeded: true, unheard }.refusal(before)
        };
        let waiting = after(Some(&went_back)).unwrap();
        assert_eq!((&waiting.peer, waiting.cause), (&c, LogRefusalCause::Unconfirmed));
        assert_eq!(after(Some(&waiting)).as_ref(), Some(&waiting));
        assert_eq!(after(None), None);
        assert_eq!(refusal(&[Accepted, Accepted], true, Some(&waiting)), None);
    }

    #[test]
    fn an_older_copy_is_refused_even_if_another_peer_cannot_tell() {
        let cause =
            |can_be_seeded| refusal(&[WentBack, Accepted], can_be_seeded, None).map(|refused| refused.cause);
        assert_eq!(
            [cause(true), cause(false)],
            [LogRefusalCause::WentBack, LogRefusalCause::WentBackWithoutSeed].map(Some)
        );
    }

    #[test]
    fn a_peer_without_the_tree_holds_nothing_unless_it_took_some_of_it() {
        let b = ClusterId::new("b").expect("a name");
        let holds_nothing = |kind: &str, detail: &str, took: bool| {
            let (kind, detail) = (kind.to_owned(), detail.to_owned());
            has_another_tree(&ShipError::Refused { peer: b.clone(), kind, detail, retry: false }, took)
        };
        let missing = "b has no tree t: create it there";
        assert!(
            holds_nothing("unknown_tree", missing, false) && !holds_nothing("unknown_tree", missing, true)
        );
        assert!(!holds_nothing("unknown_tree", "a may not ship tree t to b", false));
        assert!(holds_nothing("incarnation", "another log", true) && !holds_nothing("paused", "", false));
        assert!(!has_another_tree(&ShipError::LookAgain { peer: b.clone() }, false));
    }
}
