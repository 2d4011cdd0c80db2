//! Describes the edge sites of a hub, and turns what is wrong with them into one problem for each cause.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_core::id::ClusterId;
use tidewire_core::metrics::Metrics;

use super::records::EdgeRecord;
use crate::cluster::certificates::seconds_left;
use crate::cluster::peers::links::Links;
use crate::cluster::peers::registry::PeerEntry;
use crate::config::Dial;
use crate::metrics::EdgeSeries;
use crate::status::causes::{self, edges as edge_causes};
use crate::status::problem_kinds::{LINK_REFUSED, LINK_STALLED};
use crate::status::{
    EdgeProblem, EdgeState, EdgeStatus, EdgeSummary, Ending, Facts, HealthProblem, PeerState, PeerStatus,
    ProblemSubject, links_with, sort_edges,
};

const DAY_SECONDS: u64 = 24 * 3_600;
/// How long before its expiry a certificate is reported. That leaves time for a shop that is closed for some weeks.
const WARN_SECONDS: u64 = 60 * DAY_SECONDS;
/// The number of edge sites that one problem names.
const NAMED_SITES: usize = 3;
/// With more edge sites than this, the metrics have only their totals. Each would add about 15 kB to every scrape.
const MEASURED_SITES: usize = 100;
/// The release of a site that sends no report.
const OLD_RELEASE: &str = "0.6";

/// The edge sites of a hub at one moment.
pub(in crate::cluster) struct EdgeSites {
    /// Sorted by name.
    sites: Vec<EdgeStatus>,
    /// Those that have newer settings than this hub.
    ahead: Vec<String>,
    now_ms: u64,
}

impl Links {
    /// `links` must be sorted by peer.
    pub(in crate::cluster) fn edge_sites(&self, links: &[PeerStatus]) -> EdgeSites {
        let (mut state, now_ms) = (self.state.lock(), self.context.wall.now_millis());
        self.read_calls(&mut state);
        let (mut edges, unknown) =
            (EdgeSites { sites: Vec::new(), ahead: Vec::new(), now_ms }, EdgeRecord::default());
        for (id, _) in state.roll.peers().filter(|(_, peer)| peer.dial == Dial::In) {
            let own = links_with(links, id.as_str());
            let record = state.edges.by_site.get(id).unwrap_or(&unknown);
            let Some(entry) = state.roll.get(id).filter(|entry| !entry.is_ignored) else { continue };
            let mut site = describe(id, entry, record, own, &self.context.id);
            site.needs_attention |= edges.is_expiring(&site);
            // A new hub has no settings until the next change, and needs none.
            let is_ahead = (1..record.applied_number()).contains(&record.number);
            edges.ahead.extend((is_ahead && site.state == EdgeState::Connected).then(|| id.to_string()));
            edges.sites.push(site);
        }
        edges
    }
}

fn describe(
    id: &ClusterId,
    entry: &PeerEntry,
    record: &EdgeRecord,
    links: &[PeerStatus],
    hub: &ClusterId,
) -> EdgeStatus {
    let state = match &entry.note {
        note if note.sealed => EdgeState::Sealed,
        note if note.paused => EdgeState::Paused,
        _ if links.iter().all(|link| link.state == PeerState::Connecting) => EdgeState::Away,
        _ => EdgeState::Connected,
    };
    let report = record.report.clone().unwrap_or_default();
    let is_old = record.has_called && record.report.is_none();
    let pending = [
        (record.applied_number() < record.number, "settings", &report.settings_refusal),
        (!record.renewal.is_empty(), "certificate", &report.certificate_refusal),
    ];
    let pending: Vec<_> = pending.into_iter().filter(|(is_pending, ..)| *is_pending).collect();
    let reasons: Vec<&str> =
        pending.iter().map(|(.., reason)| reason.as_str()).filter(|it| !it.is_empty()).collect();
    let refusal = if is_old && !pending.is_empty() {
        Some("release 0.6 takes no changes from a hub".to_owned())
    } else {
        (!reasons.is_empty()).then(|| reasons.join("; "))
    };
    // This hub knows better than the report how its own links are doing.
    let problems =
        report.problems.iter().filter(|problem| problem.peer != hub.as_str()).map(|problem| EdgeProblem {
            cause: causes::find(&problem.cause).map_or("unknown", |cause| cause.id).to_owned(),
            description: problem.description.clone(),
        });
    let problems: Vec<EdgeProblem> = problems.collect();
    let is_broken = |link: &PeerStatus| {
        matches!(link.state, PeerState::Refused | PeerState::FellOff | PeerState::Waiting)
    };
    let rights = entry.peer().into_iter().flat_map(|peer| &peer.rights);
    EdgeStatus {
        release: record
            .has_called
            .then(|| if is_old { OLD_RELEASE.to_owned() } else { report.release.clone() }),
        reads: rights.filter(|right| right.read && !right.write).map(|right| right.tree.clone()).collect(),
        certificate_expires_ms: record.certificate_expires_ms,
        settings_number: record.number,
        pending: pending.iter().map(|(_, change, _)| (*change).to_owned()).collect(),
        needs_attention: refusal.is_some() || !problems.is_empty() || links.iter().any(is_broken),
        problems,
        refusal,
        ..EdgeStatus::of_links(id.to_string(), state, links)
    }
}

/// Names a few sites, and counts the others.
fn some_of(sites: &[&str]) -> String {
    let named = sites[..sites.len().min(NAMED_SITES)].join(", ");
    match sites.len().saturating_sub(NAMED_SITES) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

fn names(sites: &[&EdgeStatus]) -> String {
    some_of(&Vec::from_iter(sites.iter().map(|site| site.id.as_str())))
}

impl EdgeSites {
    fn get(&self, id: &str) -> Option<&EdgeStatus> {
        self.sites.binary_search_by(|site| site.id.as_str().cmp(id)).ok().map(|index| &self.sites[index])
    }

    fn unsealed(&self) -> impl Iterator<Item = &EdgeStatus> {
        self.sites.iter().filter(|site| site.state != EdgeState::Sealed)
    }

    fn is_expiring(&self, site: &EdgeStatus) -> bool {
        site.certificate_expires_ms.is_some_and(|time| seconds_left(time, self.now_ms) < WARN_SECONDS)
    }

    /// Returns whether a link may be refused only because its edge site has yet to apply new settings.
    pub(in crate::cluster) fn awaits_settings(&self, link: &PeerStatus) -> bool {
        self.get(&link.id).is_some_and(|site| {
            site.pending.iter().any(|change| change == "settings") && link.tree != link.id
        })
    }

    pub(in crate::cluster) fn problems(&self) -> Vec<HealthProblem> {
        let (mut problems, mut by_cause) = (Vec::new(), BTreeMap::<&str, Vec<&EdgeStatus>>::new());
        for site in self.sites.iter().filter(|site| site.state == EdgeState::Connected) {
            for cause in BTreeSet::from_iter(site.problems.iter().map(|problem| problem.cause.as_str())) {
                by_cause.entry(cause).or_default().push(site);
            }
        }
        for (cause, sites) in by_cause {
            let said = sites[0].problems.iter().find(|problem| problem.cause == cause);
            let description = said.map_or("", |problem| problem.description.as_str());
            let facts: Facts<'_> =
                &[("sites", &names(&sites)), ("first", &sites[0].id), ("description", &description)];
            problems.push(edge_causes::REPORTED.problem(ProblemSubject::site().component(cause), facts));
        }
        let (old, refusing): (Vec<_>, Vec<_>) = (self.unsealed().filter(|site| site.refusal.is_some()))
            .partition(|site| site.release.as_deref() == Some(OLD_RELEASE));
        for (cause, sites) in [(&edge_causes::OLD_RELEASE, old), (&edge_causes::CHANGE_REFUSED, refusing)] {
            let Some(EdgeStatus { id, refusal: Some(reason), .. }) = sites.first() else { continue };
            let facts: Facts<'_> = &[("sites", &names(&sites)), ("first", id), ("reason", reason)];
            problems.push(cause.problem(ProblemSubject::site(), facts));
        }
        if !self.ahead.is_empty() {
            let sites = some_of(&Vec::from_iter(self.ahead.iter().map(String::as_str)));
            problems.push(edge_causes::HUB_OUTDATED.problem(ProblemSubject::site(), &[("sites", &sites)]));
        }
        problems.extend(self.expiring_certificates());
        problems
    }

    fn expiring_certificates(&self) -> Option<HealthProblem> {
        let mut sites: Vec<&EdgeStatus> = self.unsealed().filter(|site| self.is_expiring(site)).collect();
        sites.sort_by_key(|site| site.certificate_expires_ms);
        let expiry = match seconds_left(sites.first()?.certificate_expires_ms?, self.now_ms) {
            0 => "has expired, so its renewal must be copied to its machine".to_owned(),
            left if left < 2 * DAY_SECONDS => format!("expires in {} hours", left / 3_600),
            left => format!("expires in {} days", left / DAY_SECONDS),
        };
        let facts: Facts<'_> = &[("sites", &names(&sites)), ("first", &sites[0].id), ("expiry", &expiry)];
        Some(edge_causes::CERTIFICATES_EXPIRING.problem(ProblemSubject::site(), facts))
    }

    /// Replaces the problems that more than a few edge sites have with their links by one for each cause.
    pub(in crate::cluster) fn fold(&self, mut problems: Vec<HealthProblem>) -> Vec<HealthProblem> {
        let shared_cause = |problem: &HealthProblem| {
            let site = self.get(problem.subject.peer.as_ref()?)?;
            let cause =
                causes::find(problem.cause.as_ref()?).filter(|cause| cause.ends == Ending::WithCondition)?;
            (problem.is(LINK_STALLED) || problem.is(LINK_REFUSED)).then_some((cause, site.id.as_str()))
        };
        let mut groups = BTreeMap::<&str, BTreeSet<&str>>::new();
        for (cause, site) in problems.iter().filter_map(shared_cause) {
            groups.entry(cause.id).or_default().insert(site);
        }
        groups.retain(|_, sites| sites.len() > NAMED_SITES);
        let mut folded = BTreeSet::new();
        problems.retain_mut(|problem| {
            let Some((cause, site)) = shared_cause(problem) else { return true };
            let Some(sites) = groups.get(cause.id) else { return true };
            let others = some_of(&Vec::from_iter(sites.iter().copied().filter(|other| *other != site)));
            let description = format!("{}; the same applies to {others}", problem.description);
            let all =
                HealthProblem::new(cause.kind, ProblemSubject::site(), description).caused_by(cause.id, 0);
            *problem = all.with_advice(problem.advice.take().unwrap_or_default()).since(problem.since_ms);
            folded.insert(cause.id)
        });
        problems
    }

    /// Returns the sites that are not retired, with the most pressing first. `problems` say which are overdue.
    pub(in crate::cluster) fn listed(
        &self,
        problems: &[HealthProblem],
        is_retired: &dyn Fn(&str) -> bool,
    ) -> Vec<EdgeStatus> {
        let overdue = problems.iter().filter(|problem| problem.has_cause(&causes::links::OVERDUE));
        let overdue: BTreeSet<&String> =
            overdue.filter_map(|problem| problem.subject.peer.as_ref()).collect();
        let mut sites: Vec<EdgeStatus> =
            self.sites.iter().filter(|site| !is_retired(&site.id)).cloned().collect();
        sites
            .iter_mut()
            .filter(|site| overdue.contains(&site.id))
            .for_each(|site| site.state = EdgeState::Overdue);
        sort_edges(&mut sites);
        sites
    }

    /// Updates the totals of the `listed` sites. A site without edge sites has none of these series.
    pub(in crate::cluster) fn show(&self, metrics: &Metrics, listed: &[EdgeStatus]) {
        if self.sites.is_empty() {
            return EdgeSeries::GROUP.retain(metrics, &[]);
        }
        let (series, summary) = (EdgeSeries::new(metrics, []), EdgeSummary::of(listed));
        for state in EdgeState::ALL {
            series.sites.with(state.name()).set(summary.states.get(state).copied().unwrap_or(0));
        }
        series.pending.set(summary.pending);
        let first = self.unsealed().filter_map(|site| site.certificate_expires_ms).min();
        series.certificate_seconds.set(first.map(|time| seconds_left(time, self.now_ms)));
    }
}

impl Links {
    pub(in crate::cluster) fn has_edge_sites(&self) -> bool {
        self.state.lock().roll.peers().any(|(_, peer)| peer.dial == Dial::In)
    }

    /// Returns the edge sites if there are too many to give each its own metrics, and otherwise none.
    pub(in crate::cluster) fn unmeasured_sites(&self) -> BTreeSet<String> {
        let roll = &self.state.lock().roll;
        let sites = roll.peers().filter(|(_, peer)| peer.dial == Dial::In).map(|(id, _)| id.to_string());
        Some(sites.collect::<BTreeSet<_>>()).filter(|sites| sites.len() > MEASURED_SITES).unwrap_or_default()
    }
}
