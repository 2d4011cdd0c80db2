//! Decides whether the local clock is the likely cause when links are refused for clock skew. Does no I/O.

use std::collections::BTreeSet;

use tidewire_core::id::ClusterId;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::refusal::RefusalCause;

use crate::status::causes::site as causes;
use crate::status::{Direction, Facts, HealthProblem, PeerState, PeerStatus, ProblemSubject};

/// Returns a problem that blocks readiness if the local clock is the likely cause of refused links.
///
/// That is the case if more peers refuse this site's writes than accept them, or if this site refuses nearly all its
/// peers. With two sites, the one whose clock is ahead is blamed, because its writes cannot leave it.
pub(in crate::cluster) fn culprit(me: &str, links: &[PeerStatus]) -> Option<HealthProblem> {
    let (mut refuse, mut refused, mut talk) = (SmallMap::new(), BTreeSet::new(), BTreeSet::new());
    for link in links {
        let reason = link.reason.as_deref();
        match (link.state, reason.and_then(|reason| Some((whose(reason)?, reason)))) {
            (PeerState::Refused, Some((whose, reason))) => match link.direction {
                Direction::Send if whose.as_str() == me => _ = refuse.insert(link.id.as_str(), reason),
                // A relay is refused for the clocks of others.
                Direction::Send => {}
                Direction::Receive => _ = refused.insert(whose.to_string()),
            },
            (PeerState::Streaming | PeerState::CaughtUp | PeerState::Waiting, _) => {
                talk.insert(link.id.as_str());
            }
            _ => {}
        }
    }
    let agree = talk.iter().filter(|peer| !refuse.contains_key(*peer) && !refused.contains(**peer)).count();
    if let Some(reason) = refuse.values().next().filter(|_| refuse.len() > agree) {
        let peers: Vec<&str> = refuse.keys().copied().collect();
        let facts: Facts<'_> = &[("peers", &peers.join(", ")), ("error", &reason)];
        return Some(causes::CLOCK_AHEAD.problem(ProblemSubject::site(), facts));
    }
    let names: Vec<&str> = refused.iter().map(String::as_str).collect();
    (names.len() > agree + 1)
        .then(|| causes::CLOCK_BEHIND.problem(ProblemSubject::site(), &[("peers", &names.join(", "))]))
}

/// Returns the site whose clock caused a refusal.
fn whose(reason: &str) -> Option<ClusterId> {
    match RefusalCause::find(reason)? {
        RefusalCause::ClockAhead(site) => Some(site),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::Lag;

    fn link(id: &str, direction: Direction, ahead: Option<&str>) -> PeerStatus {
        let reason = ahead
            .map(|ahead| format!("clock_skew: the clock of {ahead} is 60000 ms ahead of this cluster's"));
        PeerStatus {
            id: id.to_owned(),
            tree: "t".to_owned(),
            direction,
            transport: None,
            mailbox: None,
            state: if ahead.is_some() { PeerState::Refused } else { PeerState::CaughtUp },
            reason,
            lag: Lag::default(),
            last_ack: None,
            dead_letters: 0,
            applied_without_dependencies: 0,
        }
    }

    /// The links of `a` to others: which of them refuse it, and which of them it refuses.
    fn verdict(others: &[(&str, bool, bool)]) -> Option<String> {
        let links: Vec<PeerStatus> = others
            .iter()
            .flat_map(|(id, refuses, is_refused)| {
                [
                    link(id, Direction::Send, refuses.then_some("a")),
                    link(id, Direction::Receive, is_refused.then_some(*id)),
                ]
            })
            .collect();
        culprit("a", &links).map(|problem| problem.to_string())
    }

    #[test]
    fn the_cluster_whose_writes_do_not_leave_it_is_not_ready_and_says_by_how_much() {
        for others in [&[("b", true, false)][..], &[("b", true, false), ("c", true, false)]] {
            let said = verdict(others).expect("not ready");
            assert!(said.contains("60000 ms ahead") && said.contains('b'), "{said}");
        }
    }

    #[test]
    fn a_healthy_cluster_stays_ready_whatever_one_peer_says() {
        assert_eq!(verdict(&[("b", false, false), ("c", false, false)]), None);
        assert_eq!(verdict(&[("b", false, true)]), None);
        assert_eq!(verdict(&[("b", false, true), ("c", false, false)]), None);
        assert_eq!(verdict(&[("b", true, false), ("c", false, false)]), None);
    }

    #[test]
    fn who_refuses_all_others_is_behind() {
        let said = verdict(&[("b", false, true), ("c", false, true)]).expect("not ready");
        assert!(said.contains("behind that of b, c"), "{said}");
    }

    #[test]
    fn a_seed_that_was_refused_names_no_cluster() {
        let seed = |id| {
            let said =
                "clock_skew: a seed is 60000 ms ahead of the clock of this cluster, more than is accepted";
            PeerStatus { reason: Some(said.to_owned()), ..link(id, Direction::Receive, Some("b")) }
        };
        assert_eq!(culprit("a", &[link("b", Direction::Receive, Some("b")), seed("b")]), None);
    }

    #[test]
    fn a_relay_is_not_blamed_for_the_clock_of_another() {
        assert_eq!(culprit("a", &[link("b", Direction::Send, Some("c"))]), None);
    }
}
