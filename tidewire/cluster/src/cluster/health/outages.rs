//! [`PeerOutages`] warns once about a peer whose links keep failing, however many trees it replicates.

use std::time::Duration;

use tidewire_core::logging::{RetryLog, WARN_AFTER};
use tidewire_core::small_map::SmallMap;
use tracing::Level;

use super::recreated_logs::RecreatedLogs;
use crate::cluster::peers::absences::Absences;
use crate::status::{Direction, PeerState, PeerStatus, problem_kinds};

/// How long a peer may be unreachable without a warning while no writes wait for it.
const IDLE_GRACE: Duration = Duration::from_mins(5);
/// How long a refused peer is given to refuse this site too, which changes the advice.
const REFUSAL_GRACE: Duration = Duration::from_secs(4);

/// What was failing in the last sample.
#[derive(Default)]
pub(super) struct PeerOutages {
    peers: SmallMap<String, RetryLog>,
    /// The reports about recreated logs, by their IDs.
    reports: SmallMap<String, RetryLog>,
}

impl PeerOutages {
    /// Takes a sample of all links. Each link has already logged its own first failure.
    pub(super) fn observe(&mut self, links: &[PeerStatus], absences: &Absences, recreated: &RecreatedLogs) {
        self.reports.retain(|id, _| recreated.problems().any(|problem| problem.id == *id));
        for problem in recreated.problems() {
            let grace = if problem.is(problem_kinds::LOG_RECREATED) { Duration::ZERO } else { REFUSAL_GRACE };
            if self.reports.entry(problem.id.clone()).or_default().failed_with_grace(grace)
                == Some(Level::WARN)
            {
                tracing::warn!(%problem, "two sites know different logs of a tree");
            }
        }
        let grace = |link: &PeerStatus| {
            grace(link).filter(|_| !absences.explain(link) && !recreated.covers(&link.tree, &link.id))
        };
        self.peers.retain(|peer, _| links.iter().any(|link| link.id == *peer && grace(link).is_some()));
        for link in links {
            let Some(grace) = grace(link) else { continue };
            if self.peers.entry(link.id.clone()).or_default().failed_with_grace(grace) == Some(Level::WARN) {
                tracing::warn!(peer = %link.id, tree = %link.tree, reason = link.reason, "cannot replicate with a peer");
            }
        }
    }
}

/// Returns how long a link may stay as it is without a warning, or `None` if it is not failing.
fn grace(link: &PeerStatus) -> Option<Duration> {
    match link.state {
        PeerState::Refused | PeerState::FellOff => Some(WARN_AFTER),
        PeerState::Connecting if link.direction == Direction::Send && link.mailbox.is_none() => {
            Some(if link.lag.entries > 0 { WARN_AFTER } else { IDLE_GRACE })
        }
        _ => None,
    }
}
