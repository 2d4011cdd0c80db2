//! [`Completeness`]: decides whether a tree that has just opened may answer its clients. Does no I/O.
//!
//! A tree is *new* if it is empty, if it was restored, or if its site has not finished its first catch-up. A new tree
//! serves requests until it learns that a peer has data which it lacks, because it may be the first of a deployment.
//!
//! | The new tree | Its gate is closed |
//! |---|---|
//! | Was invited or is rejoining | Until it has caught up with a peer, and is behind no other |
//! | Was empty or restored when a peer reported data | The same, even if that peer disconnects or the site restarts |
//! | Was already in use when a peer reported data | Only while that peer is connected |
//!
//! The last row keeps two sites working that were each used alone, if their line fails during their first exchange.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_core::id::ClusterId;
use tokio::time::Instant;

/// How long requests are held for a peer that has not answered, or has connected without reporting its data.
pub(super) const ANSWER_WAIT: Duration = Duration::from_secs(3);

/// How a tree compares with a peer that sends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CatchUpStage {
    Unknown,
    /// The peer has reported data that the tree lacks.
    Behind,
    CaughtUp,
}

/// A peer that sends the tree here.
#[derive(Clone, Debug)]
pub(super) struct Sender {
    pub(super) peer: ClusterId,
    pub(super) standing: CatchUpStage,
    /// Whether its link to this site is open.
    pub(super) is_connected: bool,
    /// Whether it has accepted this site's link, and so is about to report its data.
    pub(super) is_reached: bool,
}

/// The facts about a tree at one moment.
#[derive(Clone, Debug, Default)]
pub(super) struct TreeFacts {
    pub(super) senders: Vec<Sender>,
    /// A peer of an earlier run that the site does not list. A program may add its peers after it has opened the site.
    pub(super) unlisted: Option<ClusterId>,
    /// Whether this site's first link to some peer has neither opened nor failed.
    pub(super) is_dialling: bool,
    pub(super) is_empty: bool,
}

/// The reasons to doubt a tree when it opens.
#[derive(Clone, Debug, Default)]
pub(super) struct Origin {
    /// It was stored as incomplete, or its site was invited or is rejoining.
    pub(super) is_incomplete: bool,
    pub(super) is_restored: bool,
    /// Whether its site is in its first catch-up.
    pub(super) is_site_new: bool,
    /// The peers that the site had caught up with before this start.
    pub(super) caught_up: BTreeSet<ClusterId>,
}

/// The state of a tree's gate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Open,
    /// The tree is empty, and a peer is about to answer.
    NewTree,
    /// The tree has data, and a peer is about to answer.
    Starting,
    /// The tree lacks the data of this peer.
    CatchingUp(ClusterId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The tree waits for no peer. It becomes new again if it gains a peer while it is empty.
    Settled,
    /// The tree is new, and has not caught up with every peer.
    Awaiting,
    /// The tree knows that it lacks data.
    Incomplete,
}

/// The progress of one tree since it was opened.
#[derive(Debug)]
pub(super) struct Completeness {
    stage: Stage,
    caught_up: BTreeSet<ClusterId>,
    /// Whether the tree had nothing to serve when a peer last connected.
    was_empty: bool,
    is_restored: bool,
    /// The end of the wait for the first attempt to reach the peers. It is `None` once that attempt has ended.
    attempt_ends: Option<Instant>,
    /// When an awaited peer connected that has not reported its data yet.
    unreported_since: Option<Instant>,
}

impl Completeness {
    pub(super) fn new(origin: Origin, is_empty: bool, now: Instant) -> Self {
        let stage = match origin {
            Origin { is_incomplete: true, .. } => Stage::Incomplete,
            _ if is_empty || origin.is_restored || origin.is_site_new => Stage::Awaiting,
            _ => Stage::Settled,
        };
        let is_doubted = is_empty || origin.is_restored || origin.is_incomplete;
        Self {
            stage,
            caught_up: if is_doubted { BTreeSet::new() } else { origin.caught_up },
            was_empty: is_empty,
            is_restored: origin.is_restored,
            attempt_ends: Some(now + ANSWER_WAIT),
            unreported_since: None,
        }
    }

    pub(super) fn is_incomplete(&self) -> bool {
        self.stage == Stage::Incomplete
    }

    /// Whether the tree has not caught up with some peer, whose report may arrive without a new link.
    pub(super) fn awaits_peers(&self) -> bool {
        self.stage != Stage::Settled
    }

    /// Whether the gate stays open from now on.
    pub(super) fn is_final(&self) -> bool {
        self.stage == Stage::Settled && self.attempt_ends.is_none() && !self.was_empty && !self.is_restored
    }

    pub(super) fn update(&mut self, facts: &TreeFacts, now: Instant) -> Verdict {
        let caught_up = facts.senders.iter().filter(|sender| sender.standing == CatchUpStage::CaughtUp);
        self.caught_up.extend(caught_up.map(|sender| sender.peer.clone()));
        let awaited: Vec<&Sender> =
            facts.senders.iter().filter(|sender| !self.caught_up.contains(&sender.peer)).collect();
        let has_caught_up = awaited.len() < facts.senders.len();
        // The data of a peer that is sending does not count as the tree's own.
        if !awaited.iter().any(|sender| sender.is_connected || sender.standing == CatchUpStage::Behind) {
            self.was_empty = facts.is_empty;
        }
        self.is_restored &= !has_caught_up;
        let has_nothing = self.was_empty || self.is_restored;
        let unknown = || awaited.iter().filter(|sender| sender.standing == CatchUpStage::Unknown);
        let is_unreported = unknown().any(|sender| sender.is_connected);
        self.unreported_since = is_unreported.then(|| self.unreported_since.unwrap_or(now));
        // A peer without data says so at once. On a slow line, the report of one with data waits behind its first pages.
        let is_overdue = self.unreported_since.is_some_and(|since| now >= since + ANSWER_WAIT);
        let is_sending = |sender: &Sender| has_nothing && is_overdue && sender.is_connected;
        let ahead =
            || awaited.iter().filter(|sender| sender.standing == CatchUpStage::Behind || is_sending(sender));
        self.stage = match self.stage {
            Stage::Incomplete if facts.senders.is_empty() && facts.unlisted.is_some() => Stage::Incomplete,
            _ if awaited.is_empty() => Stage::Settled,
            Stage::Settled if !has_nothing => Stage::Settled,
            Stage::Incomplete if !has_caught_up || ahead().next().is_some() => Stage::Incomplete,
            _ if has_nothing && ahead().next().is_some() => Stage::Incomplete,
            _ => Stage::Awaiting,
        };
        let is_new = self.stage != Stage::Settled;
        let is_attempting = facts.is_dialling || is_new && unknown().any(|sender| sender.is_reached);
        // A program may add its first peer just after it has opened the site.
        self.attempt_ends.take_if(|end| now >= *end || !is_attempting && !facts.senders.is_empty());
        let is_attempting = is_attempting && self.attempt_ends.is_some();
        let giver = match self.stage {
            Stage::Settled => None,
            Stage::Awaiting => ahead().find(|sender| sender.is_connected).map(|sender| &sender.peer),
            Stage::Incomplete => {
                ahead().next().or(awaited.first()).map(|sender| &sender.peer).or(facts.unlisted.as_ref())
            }
        };
        let is_held = is_attempting || is_new && is_unreported && !is_overdue;
        match giver {
            _ if is_attempting && facts.is_empty => Verdict::NewTree,
            Some(giver) => Verdict::CatchingUp(giver.clone()),
            None if is_held && facts.is_empty => Verdict::NewTree,
            None if is_held => Verdict::Starting,
            None => Verdict::Open,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::CatchUpStage::{Behind, CaughtUp, Unknown};
    use super::*;

    /// Feeds a tree one step every ten seconds. A step has the tree's emptiness, and each peer's standing and link.
    fn closed_at(origin: Origin, steps: &[(bool, &[(CatchUpStage, bool)])]) -> Vec<bool> {
        let mut now = Instant::now();
        let mut tree = Completeness::new(origin, steps[0].0, now);
        let step = |(is_empty, peers): &(bool, &[(CatchUpStage, bool)])| {
            let sender = |(name, &(standing, is_connected)): (&str, &(CatchUpStage, bool))| Sender {
                peer: ClusterId::new(name).unwrap(),
                standing,
                is_connected,
                is_reached: false,
            };
            let senders = ["b", "c"].into_iter().zip(*peers).map(sender).collect();
            now += Duration::from_secs(10);
            tree.update(&TreeFacts { senders, unlisted: None, is_dialling: false, is_empty: *is_empty }, now)
                != Verdict::Open
        };
        steps.iter().map(step).collect()
    }

    #[test]
    fn an_empty_tree_closes_at_a_report_and_stays_closed_without_its_peer() {
        let steps = [
            (true, &[(Unknown, false)][..]),
            (false, &[(Behind, true)]),
            (false, &[(Unknown, false)]),
            (false, &[(CaughtUp, true)]),
            (false, &[(Behind, true)]),
        ];
        assert_eq!(closed_at(Origin::default(), &steps), [false, true, true, false, false]);
    }

    #[test]
    fn a_tree_that_was_used_alone_keeps_working_while_it_is_disconnected() {
        let steps = [
            (true, &[(Unknown, false)][..]),
            (false, &[(Unknown, false)]),
            (false, &[(Behind, true)]),
            (false, &[(Behind, false)]),
        ];
        assert_eq!(closed_at(Origin::default(), &steps), [false, false, true, false]);
    }

    #[test]
    fn an_empty_tree_takes_a_long_silence_of_a_connected_peer_for_data_on_its_way() {
        let steps =
            [(true, &[(Unknown, true)][..]), (true, &[(Unknown, true)]), (false, &[(Unknown, false)])];
        assert_eq!(closed_at(Origin::default(), &steps), [true; 3]);
    }

    #[test]
    fn an_invited_tree_needs_one_peer_and_must_not_be_behind_another() {
        let invited = || Origin { is_incomplete: true, ..Origin::default() };
        let away = (Unknown, false);
        let steps = [(true, &[away, away][..]), (false, &[(CaughtUp, true), away])];
        assert_eq!(closed_at(invited(), &steps), [true, false]);
        let steps = [(true, &[(CaughtUp, true), (Behind, false)][..]), (true, &[(CaughtUp, true)])];
        assert_eq!(closed_at(invited(), &steps), [true, false]);
    }

    #[test]
    fn a_tree_that_has_its_data_is_merely_behind() {
        assert_eq!(closed_at(Origin::default(), &[(false, &[(Behind, true)])]), [false]);
        let steps = [(true, &[][..]), (false, &[]), (false, &[(Behind, true)])];
        assert_eq!(closed_at(Origin::default(), &steps), [false; 3]);
    }

    #[test]
    fn the_first_attempt_holds_requests_for_a_few_seconds_at_most() {
        for (is_empty, held) in [(true, Verdict::NewTree), (false, Verdict::Starting)] {
            let (now, facts) = (
                Instant::now(),
                TreeFacts { senders: Vec::new(), unlisted: None, is_dialling: true, is_empty },
            );
            let mut tree = Completeness::new(Origin::default(), is_empty, now);
            assert_eq!(tree.update(&facts, now), held);
            assert_eq!(tree.update(&facts, now + ANSWER_WAIT), Verdict::Open);
        }
    }
}
