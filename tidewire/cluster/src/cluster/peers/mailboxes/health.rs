//! Decides when a mailbox peer degrades health. Such a peer is expected to be away, for up to its `expect_every`.

use std::time::Duration;

use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::units::HumanDuration;

use crate::cluster::peers::link_status::link_subject;
use crate::cluster::peers::links::Links;
use crate::status::causes::links as causes;
use crate::status::{Direction, Facts, HealthProblem, PeerState, PeerStatus, ProblemSubject};

impl Links {
    /// Returns the `expect_every` of a site, if it is a peer that has one. A mailbox peer always does.
    pub(in crate::cluster) fn expect_every(&self, site: &str) -> Option<Duration> {
        let state = self.state.lock();
        let peer = state.roll.peer(&ClusterId::new(site).ok()?).ok()?;
        peer.mailbox.is_some().then(|| peer.expect_every_or_default()).or(peer.expected_absence())
    }

    /// Returns the `expect_every` of each mailbox peer.
    pub(super) fn mailbox_intervals(&self) -> Vec<(String, Duration)> {
        let state = self.state.lock();
        let by_mailbox = state.roll.active_by_mailbox();
        by_mailbox.map(|(id, peer, _)| (id.to_string(), peer.expect_every_or_default())).collect()
    }

    /// Returns how long nothing may arrive from an origin, or `None` if it is sealed and nothing will.
    pub(in crate::cluster) fn expected_silence(&self, origin: &str) -> Option<Duration> {
        let is_peer = {
            let state = self.state.lock();
            if state.roll.sealed().any(|site| site.as_str() == origin) {
                return None;
            }
            let peer = ClusterId::new(origin).ok().and_then(|id| state.roll.get(&id)?.peer());
            peer.is_some_and(|peer| peer.link_url().is_some() || peer.mailbox.is_some())
        };
        // The writes of a site without a link of its own may come through any of the mailboxes.
        let carriers = self.mailbox_intervals().into_iter().filter(|(id, _)| !is_peer || id == origin);
        Some(
            carriers.map(|(_, interval)| interval).chain(self.expect_every(origin)).max().unwrap_or_default(),
        )
    }

    /// Returns a health problem for each peer from which nothing has arrived for longer than its `expect_every`.
    pub(in crate::cluster) fn silent_mailbox_peers(&self, links: &[PeerStatus]) -> Vec<HealthProblem> {
        let (now, state, mut problems) = (self.context.wall.now_millis(), self.state.lock(), Vec::new());
        for (id, peer, _) in state.roll.active().filter(|(.., paused)| !paused) {
            let Some(inbox) = peer.mailbox.as_ref().and_then(|mailbox| mailbox.receive.as_ref()) else {
                continue;
            };
            let Some(opened_ms) = self.listening_since_ms(id) else { continue };
            let own = links.iter().filter(|link| link.id == id.as_str());
            let heard_ms = own.filter_map(|link| link.mailbox.as_ref()?.last_heard_ms).max();
            let silence = Duration::from_millis(now.saturating_sub(heard_ms.unwrap_or(opened_ms)));
            let expected = peer.expect_every_or_default();
            if silence > expected {
                let (seconds, expected) = (silence.as_secs(), HumanDuration::from(expected));
                let facts: Facts<'_> = &[("inbox", &inbox), ("seconds", &seconds), ("expected", &expected)];
                problems.push(
                    causes::MAILBOX_SILENT.problem(ProblemSubject::site().peer(id), facts).lasting(silence),
                );
            }
        }
        problems
    }

    /// Returns when this site first waited for mail from a peer, which may have been in an earlier run.
    fn listening_since_ms(&self, peer: &ClusterId) -> Option<u64> {
        let state = self.mailboxes.state.lock();
        let receivers = state.receivers.iter().filter(|((from, _), _)| from == peer);
        let since = receivers.filter_map(|(_, receiver)| receiver.status().listening_since_ms);
        Some(since.fold(state.opened.get(peer)?.opened_ms, u64::min))
    }

    /// Returns how long a link has waited for a receipt or for a usable bundle, including earlier runs.
    fn waiting_for(&self, link: &PeerStatus) -> Option<Duration> {
        let key = (ClusterId::new(&link.id).ok()?, TreeName::new(&link.tree).ok()?);
        let state = self.mailboxes.state.lock();
        let since_ms = match link.direction {
            Direction::Send => state.senders.get(&key)?.status().unreceipted_since_ms?,
            Direction::Receive => state.receivers.get(&key)?.status().stalled_since_ms?,
        };
        Some(Duration::from_millis(self.context.wall.now_millis().saturating_sub(since_ms)))
    }

    /// Describes a mailbox link that has made no progress for `waited`, unless that is still expected.
    pub(in crate::cluster) fn stalled_mailbox_link(
        &self,
        link: &PeerStatus,
        waited: Duration,
    ) -> Option<HealthProblem> {
        let (id, mailbox) = (&link.id, link.mailbox.as_ref()?);
        let waited = waited.max(self.waiting_for(link).unwrap_or_default());
        // Without receipts, the sender never learns of a gap, so waiting longer does not help.
        let is_lasting_gap =
            !mailbox.two_way && mailbox.problem.is_some() && link.state == PeerState::Waiting;
        if link.state == PeerState::Refused || (waited <= self.expect_every(id)? && !is_lasting_gap) {
            return None;
        }
        let (cause, usual_reason) = match link.direction {
            Direction::Send => (&causes::RECEIPTS_MISSING, "no receipt confirms them"),
            Direction::Receive => (&causes::BUNDLES_MISSING, "no bundle brings them"),
        };
        let reason = link.reason.as_deref().unwrap_or(usual_reason).trim_end_matches('.');
        let pending = match link.lag.entries {
            0 => String::new(),
            1 => ", with 1 record pending".to_owned(),
            count => format!(", with {count} records pending"),
        };
        let facts: Facts<'_> = &[("seconds", &waited.as_secs()), ("pending", &pending), ("reason", &reason)];
        Some(cause.problem(link_subject(link), facts).lasting(waited))
    }
}
