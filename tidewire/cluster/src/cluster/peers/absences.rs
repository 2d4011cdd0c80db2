//! [`Absences`]: the peers that are not connected, and that `expect_every` allows to be away.

use std::time::Duration;

use tidewire_core::small_map::SmallMap;
use tidewire_core::units::HumanDuration;

use crate::cluster::peers::links::Links;
use crate::status::causes::links as causes;
use crate::status::{Direction, Facts, HealthProblem, PeerState, PeerStatus, ProblemSubject};

/// How long a peer gets to connect before an absence counts that began earlier, for example before this node started.
const TIME_TO_CONNECT: Duration = Duration::from_secs(15);

/// The absent peers at one moment. Mailbox peers are never among them, because their own rules apply.
pub(in crate::cluster) struct Absences(SmallMap<String, Absence>);

struct Absence {
    expect_every: Duration,
    /// When one of its links last carried anything, in milliseconds since the Unix epoch.
    last_heard_ms: Option<u64>,
}

impl Absences {
    /// A peer is absent only if all its links are connecting. If one works or is refused, the others should work too.
    pub(in crate::cluster) fn among(links: &[PeerStatus], peers: &Links) -> Self {
        let expected = peers.expected_absences();
        let mut absent = SmallMap::<String, Absence>::new();
        for link in links {
            let Some(&expect_every) = expected.get(&link.id) else { continue };
            let absence =
                absent.entry(link.id.clone()).or_insert(Absence { expect_every, last_heard_ms: None });
            absence.last_heard_ms = absence.last_heard_ms.max(link.last_ack);
        }
        for link in links.iter().filter(|link| link.state != PeerState::Connecting) {
            absent.remove(&link.id);
        }
        Self(absent)
    }

    /// Returns whether a link is down only because its peer is absent.
    pub(in crate::cluster) fn explain(&self, link: &PeerStatus) -> bool {
        self.0.contains_key(&link.id)
    }

    /// Returns whether all peers that send a tree are absent, so that no missing write can arrive.
    pub(in crate::cluster) fn cut_off(&self, tree: &str, links: &[PeerStatus]) -> bool {
        let mut incoming =
            links.iter().filter(|link| link.direction == Direction::Receive && link.tree == tree).peekable();
        !self.0.is_empty() && incoming.peek().is_some() && incoming.all(|link| self.explain(link))
    }

    pub(in crate::cluster) fn peers(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// Describes the peers that have been away for too long. `sampled` has the time for which each of [`peers`](Self::peers)
    /// has been absent in every sample, which may have missed a short visit.
    pub(in crate::cluster) fn overdue(&self, sampled: &[Duration], now_ms: u64) -> Vec<HealthProblem> {
        let describe = |((peer, absence), sampled): ((&String, &Absence), &Duration)| {
            let unheard = absence.last_heard_ms.map(|at| Duration::from_millis(now_ms.saturating_sub(at)));
            let silence = match unheard {
                Some(unheard) if *sampled >= TIME_TO_CONNECT => unheard,
                Some(unheard) => unheard.min(*sampled),
                None => *sampled,
            };
            let (seconds, expected) = (silence.as_secs(), HumanDuration::from(absence.expect_every));
            let facts: Facts<'_> = &[("seconds", &seconds), ("expected", &expected)];
            (silence > absence.expect_every)
                .then(|| causes::OVERDUE.problem(ProblemSubject::site().peer(peer), facts).lasting(silence))
        };
        self.0.iter().zip(sampled).filter_map(describe).collect()
    }
}

impl Links {
    /// Returns whether a peer is not connected, and has an `expect_every` that allows for that.
    pub(in crate::cluster) fn is_absent(&self, peer: &str) -> bool {
        Absences::among(&self.status(), self).0.contains_key(peer)
    }

    /// Returns the `expect_every` of each active peer that has one and is reached over connections.
    pub(in crate::cluster) fn expected_absences(&self) -> SmallMap<String, Duration> {
        let state = self.state.lock();
        let expected =
            state.roll.active().filter_map(|(id, peer, _)| Some((id.to_string(), peer.expected_absence()?)));
        expected.collect()
    }
}
