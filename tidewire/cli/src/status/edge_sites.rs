//! Summarizes the peers that dial in, of which a hub may have hundreds.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use tidewire_cluster::config::Dial;
use tidewire_cluster::status::{Direction, HealthProblem, PeerState, PeerStatus, Status};
use tidewire_core::small_map::SmallMap;

use crate::table::{Table, bytes_for_people, counted, seconds_for_people};

/// The cause of the problem about a peer that has been away for too long.
const OVERDUE: &str = "link.overdue";
/// The number of edge sites that the summary lists.
const LISTED_SITES: usize = 10;
/// The number of overdue sites that the health reasons name.
const LISTED_REASONS: usize = 3;

/// The state of an edge site, with the most pressing first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Presence {
    Overdue,
    /// Sealed but not retired, so its writes are refused although it may still be selling.
    Sealed,
    Away,
    Paused,
    Connected,
}

impl Presence {
    const ALL: [Self; 5] = [Self::Overdue, Self::Sealed, Self::Away, Self::Paused, Self::Connected];

    fn word(self) -> &'static str {
        match self {
            Self::Overdue => "overdue",
            Self::Sealed => "sealed",
            Self::Away => "away",
            Self::Paused => "paused",
            Self::Connected => "connected",
        }
    }
}

struct EdgeSite {
    name: String,
    presence: Presence,
    /// The seconds since its links last carried anything, or `None` if they have not since they were set up.
    silence: Option<u64>,
    unsent_bytes: u64,
}

fn is_overdue(problem: &HealthProblem) -> bool {
    problem.cause.as_deref() == Some(OVERDUE)
}

/// Removes from a status the links of edge sites that need no row of their own, and returns the lines that stand for them.
pub(super) fn summarize(status: &mut Status) -> String {
    let mut sites = edge_sites(status);
    if sites.is_empty() {
        return String::new();
    }
    let presence: SmallMap<&str, Presence> =
        sites.iter().map(|site| (site.name.as_str(), site.presence)).collect();
    status.peers.retain(|link| match presence.get(link.id.as_str()) {
        Some(Presence::Connected) => !super::summary::keeps_up(link),
        other => other.is_none(),
    });
    shorten_reasons(status);

    let count = |wanted: Presence| sites.iter().filter(|site| site.presence == wanted).count();
    let counts = Presence::ALL.into_iter().filter(|presence| count(*presence) > 0);
    let counts: Vec<String> =
        counts.map(|presence| format!("{} {}", count(presence), presence.word())).collect();
    let mut text = format!("\n{}: {}\n", counted(sites.len() as u64, "edge site"), counts.join(", "));
    sites.retain(|site| site.presence != Presence::Connected);
    sites.sort_by_key(|site| (site.presence, Reverse(site.silence.unwrap_or(u64::MAX))));
    if !sites.is_empty() {
        text += &table(&sites[..sites.len().min(LISTED_SITES)]).to_string();
    }
    if sites.len() > LISTED_SITES {
        text += &format!("and {} more (--full lists every link)\n", sites.len() - LISTED_SITES);
    }
    text
}

fn edge_sites(status: &Status) -> Vec<EdgeSite> {
    let Status { problems, clock_ms, .. } = status;
    let overdue: BTreeSet<&String> = problems
        .iter()
        .filter(|problem| is_overdue(problem))
        .filter_map(|problem| problem.subject.peer.as_ref())
        .collect();
    let members =
        status.members.iter().filter(|member| status.retirements.iter().all(|it| it.id != member.id));
    let members = members.filter(|member| member.peer.as_ref().is_some_and(|peer| peer.dial == Dial::In));
    members
        .map(|member| {
            let links: Vec<&PeerStatus> = status.peers.iter().filter(|link| link.id == member.id).collect();
            let presence = if member.sealed {
                Presence::Sealed
            } else if member.paused {
                Presence::Paused
            } else if overdue.contains(&member.id) {
                Presence::Overdue
            } else if links.iter().all(|link| link.state == PeerState::Connecting) {
                Presence::Away
            } else {
                Presence::Connected
            };
            let heard_ms = links.iter().filter_map(|link| link.last_ack).max();
            let outgoing = links.iter().filter(|link| link.direction == Direction::Send);
            EdgeSite {
                name: member.id.clone(),
                presence,
                silence: clock_ms.zip(heard_ms).map(|(now, heard)| now.saturating_sub(heard) / 1_000),
                unsent_bytes: outgoing.map(|link| link.lag.bytes).sum(),
            }
        })
        .collect()
}

fn shorten_reasons(status: &mut Status) {
    let overdue = status.problems.iter().filter(|problem| is_overdue(problem));
    let hidden: BTreeSet<String> = overdue.skip(LISTED_REASONS).map(ToString::to_string).collect();
    let reasons = &mut status.health.reasons;
    reasons.retain(|reason| !hidden.contains(reason));
    reasons.extend(
        (!hidden.is_empty()).then(|| format!("and {}", counted(hidden.len() as u64, "more overdue peer"))),
    );
}

fn table(sites: &[EdgeSite]) -> Table {
    let mut table = Table::new(["EDGE SITE", "STATE", "LAST CONTACT", "UNSENT"]);
    for site in sites {
        let contact = site.silence.map(|seconds| format!("{} ago", seconds_for_people(seconds)));
        table.row([
            site.name.clone(),
            site.presence.word().to_owned(),
            contact.unwrap_or_else(|| "unknown".to_owned()),
            bytes_for_people(site.unsent_bytes),
        ]);
    }
    table
}
