//! The links between all sites of a tree. Each site attaches the states of its own links to its reports, and combines
//! those of the others.
//!
//! A working link is reported without its lag, and a reason is not updated if only its figures change. An attachment
//! therefore changes rarely, and idle sites stay silent.

use std::collections::BTreeSet;

use tidewire_core::id::{ClusterId, Version};
use tidewire_core::reports::{Neighbors, Presence, SiteReport, attachments};
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::wire::{LinkReport, LinkReports};
use tidewire_core::tree::Tree;

use super::links::Links;
use super::registry::PeerRegistry;
use crate::status::{Direction, PeerState, PeerStatus, SiteLink};
use crate::trace::{SiteTrace, SiteTraceState};

/// The name of the attachment.
const ATTACHMENT: &str = attachments::LINKS.name;
/// The maximum number of links in one report, and the maximum length of a reason in bytes. The other fields of a
/// link take about 128 bytes.
const MAX_LINKS: usize = attachments::LINKS.budget / (MAX_REASON_BYTES + 128);
const MAX_REASON_BYTES: usize = 400;

const WORKING: &str = "working";
/// The state of a link that waits for an edge site to connect, which is no fault. Only its hub can tell.
const AWAY: &str = "away";
/// The states in which a link is open, so that reports can travel over it.
const OPEN: [&str; 2] = [WORKING, PeerState::Waiting.name()];
const CLOSED: [&str; 5] = [
    AWAY,
    PeerState::Connecting.name(),
    PeerState::Paused.name(),
    PeerState::Refused.name(),
    PeerState::FellOff.name(),
];

/// The links that each site has described, by the name of the site or tree.
pub(in crate::cluster) type LinkLists = SmallMap<String, Vec<LinkReport>>;

/// This site's own links, by the name of their tree.
pub(in crate::cluster) type LinksByTree<'a> = SmallMap<&'a str, Vec<&'a PeerStatus>>;

pub(in crate::cluster) fn links_by_tree(links: &[PeerStatus]) -> LinksByTree<'_> {
    let mut by_tree = LinksByTree::new();
    for link in links {
        by_tree.entry(link.tree.as_str()).or_default().push(link);
    }
    by_tree
}

impl Links {
    /// Attaches the states of this site's links to the reports of each tree.
    pub(in crate::cluster) fn report_links(&self, links: &[PeerStatus]) {
        let (now, by_tree) = (self.context.clock.wall_millis(), links_by_tree(links));
        let (before, mut reported) = (self.state.lock().reported_links.clone(), LinkLists::new());
        for tree in self.trees.all() {
            let name = tree.identity().tree.as_str();
            let earlier = before.get(name).map_or(&[][..], Vec::as_slice);
            let own = by_tree.get(name).into_iter().flatten();
            let described = own.map(|link| describe(&self.state.lock().roll, link, earlier, now));
            let mut message = LinkReports { links: described.collect() };
            message.links.sort_by_key(|link| (link.state == AWAY, link.state == WORKING));
            message.links.truncate(MAX_LINKS);
            tree.reports().set_neighbors(neighbors(by_tree.get(name).map_or(&[][..], Vec::as_slice)));
            if let Err(error) = tree.reports().attach(ATTACHMENT, &message) {
                tracing::debug!(tree = name, %error, "cannot report the states of links");
            }
            reported.insert(name.to_owned(), message.links);
        }
        self.state.lock().reported_links = reported;
    }

    /// Returns the links of a tree between other sites, except those that wait for an edge site. `links` are this
    /// site's own.
    pub(in crate::cluster) fn remote_links(&self, tree: &Tree, links: &LinksByTree<'_>) -> Vec<SiteLink> {
        let mut all = self.site_links(tree, links);
        let own = self.context.id().as_str();
        all.retain(|link| link.from != own && link.to != own && link.state != AWAY);
        all
    }

    /// Returns all known links of a tree, except those of sealed sites.
    fn site_links(&self, tree: &Tree, links: &LinksByTree<'_>) -> Vec<SiteLink> {
        let (name, received) = (tree.identity().tree.as_str(), tree.reports().received());
        let mut lists: LinkLists =
            received.iter().filter_map(|received| links_in(&received.report)).collect();
        let state = self.state.lock();
        let earlier = state.reported_links.get(name).map_or(&[][..], Vec::as_slice);
        let own = links.get(name).into_iter().flatten();
        let own = own.map(|link| {
            let described = describe(&state.roll, link, earlier, 0);
            LinkReport { reason: reason_of(link, &described.state), ..described }
        });
        lists.insert(self.context.id().to_string(), own.collect());
        let mut all = combine(self.context.id().as_str(), &lists);
        all.retain(|link| {
            !state.roll.sealed().any(|site| link.from == site.as_str() || link.to == site.as_str())
        });
        all
    }

    /// Returns whether each site has the write of `key` with this version, which this site has.
    pub(in crate::cluster) fn trace_sites(
        &self,
        tree: &Tree,
        key: &[u8],
        version: Version,
    ) -> Vec<SiteTrace> {
        let own = self.status();
        let (links, origin) = (self.site_links(tree, &links_by_tree(&own)), tree.origin_name(version.origin));
        let links_to = |site: &str| {
            let incoming = links.iter().filter(|link| link.to == site);
            let (direct, others): (Vec<SiteLink>, Vec<SiteLink>) = incoming
                .cloned()
                .partition(|link| link.from == self.context.id().as_str() || link.from == origin);
            // A site behind a relay has no direct link.
            if direct.is_empty() { others } else { direct }
        };
        let mut sites = vec![SiteTrace {
            site: self.context.id().to_string(),
            state: SiteTraceState::Has,
            links: Vec::new(),
        }];
        for view in tree.reports().sites() {
            let (state, links) = match view.presence(key, version) {
                Presence::Has => (SiteTraceState::Has, Vec::new()),
                Presence::NotHeld => (SiteTraceState::NotHeld, Vec::new()),
                Presence::Lacks => (SiteTraceState::Lacks, links_to(view.site.as_str())),
                Presence::Unknown => (SiteTraceState::Unknown, links_to(view.site.as_str())),
            };
            sites.push(SiteTrace { site: view.site.to_string(), state, links });
        }
        if self.state.lock().roll.sealed().any(|site| site.tag() == version.origin) {
            sites.push(SiteTrace { site: origin, state: SiteTraceState::Sealed, links: Vec::new() });
        }
        sites
    }
}

/// Returns the sites with which reports are exchanged. A mailbox is too slow to replace the reports of other peers.
fn neighbors(links: &[&PeerStatus]) -> Neighbors {
    let mut neighbors = Neighbors::default();
    // A peer sends its reports only to a site that may read the tree.
    let incoming =
        links.iter().filter(|link| link.direction == Direction::Receive && link.state.is_connected());
    let read: BTreeSet<&String> = incoming.map(|link| &link.id).collect();
    for link in links {
        let is_open = link.state.is_connected() || link.mailbox.is_some();
        if is_open && let Ok(peer) = ClusterId::new(&link.id) {
            let is_sending = link.state.is_flowing() && link.direction != Direction::Receive;
            neighbors.add(&peer, is_sending && link.mailbox.is_none() && read.contains(&link.id));
        }
    }
    neighbors
}

fn state_of(roll: &PeerRegistry, link: &PeerStatus) -> &'static str {
    match link.state {
        state if state.is_flowing() => WORKING,
        PeerState::Connecting if ClusterId::new(&link.id).is_ok_and(|id| roll.is_edge_site(&id)) => AWAY,
        state => state.name(),
    }
}

fn reason_of(link: &PeerStatus, state: &str) -> String {
    link.reason.clone().filter(|_| ![WORKING, AWAY].contains(&state)).unwrap_or_default()
}

/// Describes a link for a report. The time and the reason stay as they were `earlier` unless they have really changed.
fn describe(roll: &PeerRegistry, link: &PeerStatus, earlier: &[LinkReport], now_ms: u64) -> LinkReport {
    let incoming = link.direction == Direction::Receive;
    let state = state_of(roll, link);
    let same = earlier
        .iter()
        .find(|other| other.peer == link.id && other.incoming == incoming && other.state == state);
    let reason = shortened(reason_of(link, state));
    let words = |text: &str| text.replace(|character: char| character.is_ascii_digit(), "");
    LinkReport {
        peer: link.id.clone(),
        incoming,
        state: state.to_owned(),
        reason: same
            .filter(|same| words(&same.reason) == words(&reason))
            .map_or(reason, |same| same.reason.clone()),
        since_ms: same.map_or(now_ms, |same| same.since_ms),
    }
}

fn shortened(mut reason: String) -> String {
    if reason.len() > MAX_REASON_BYTES {
        let end = (0..=MAX_REASON_BYTES - "...".len()).rev().find(|end| reason.is_char_boundary(*end));
        reason.truncate(end.unwrap_or(0));
        reason.push_str("...");
    }
    reason
}

/// Returns the name of a report's site and its valid links, or `None` if it describes none.
fn links_in(report: &SiteReport) -> Option<(String, Vec<LinkReport>)> {
    let message = report.attachment::<LinkReports>(ATTACHMENT)?;
    Some((report.site.to_string(), valid_links(report.site.as_str(), message.links)))
}

fn valid_links(site: &str, links: Vec<LinkReport>) -> Vec<LinkReport> {
    let is_known = |state: &str| OPEN.contains(&state) || CLOSED.contains(&state);
    let is_valid =
        |link: &LinkReport| link.peer != site && ClusterId::new(&link.peer).is_ok() && is_known(&link.state);
    let links = links.into_iter().take(MAX_LINKS).filter(is_valid);
    links.map(|link| LinkReport { reason: shortened(link.reason), ..link }).collect()
}

/// Combines the descriptions of both ends into one entry per link.
///
/// A site that has died leaves a last report in which all its links work. So an end that `own` can still reach takes
/// precedence, then an end that reports a problem, and then the sender, which usually knows the cause.
fn combine(own: &str, lists: &LinkLists) -> Vec<SiteLink> {
    let (reachable, mut links) = (reachable_from(own, lists), SmallMap::<(&str, &str), SiteLink>::new());
    let rank = |link: &SiteLink| (link.stale, link.state == WORKING, link.reported_by != link.from);
    for (site, link) in
        lists.iter().flat_map(|(site, list)| list.iter().map(move |link| (site.as_str(), link)))
    {
        let (from, to) = if link.incoming { (link.peer.as_str(), site) } else { (site, link.peer.as_str()) };
        // A site lists an incoming link for every peer that may send, even if that peer is set not to.
        let sends = |list: &Vec<LinkReport>| list.iter().any(|other| !other.incoming && other.peer == to);
        if !OPEN.contains(&link.state.as_str()) && lists.get(from).is_some_and(|list| !sends(list)) {
            continue;
        }
        let described = SiteLink {
            from: from.to_owned(),
            to: to.to_owned(),
            state: link.state.clone(),
            reason: (!link.reason.is_empty()).then(|| link.reason.clone()),
            since_ms: (link.since_ms > 0).then_some(link.since_ms),
            reported_by: site.to_owned(),
            stale: !reachable.contains(site),
        };
        if links.get(&(from, to)).is_none_or(|known| rank(&described) < rank(known)) {
            links.insert((from, to), described);
        }
    }
    links.into_values().collect()
}

/// Returns the sites that are connected to `own` by open links, directly or through other sites.
fn reachable_from<'a>(own: &'a str, lists: &'a LinkLists) -> BTreeSet<&'a str> {
    let (mut reached, mut next) = (BTreeSet::from([own]), vec![own]);
    while let Some(site) = next.pop() {
        let open = lists.get(site).into_iter().flatten().filter(|link| OPEN.contains(&link.state.as_str()));
        next.extend(open.map(|link| link.peer.as_str()).filter(|peer| reached.insert(*peer)));
    }
    reached
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(peer: &str, state: &str) -> LinkReport {
        LinkReport { peer: peer.to_owned(), state: state.to_owned(), ..LinkReport::default() }
    }

    #[test]
    fn invalid_links_of_a_report_are_dropped_and_the_rest_is_bounded() {
        let long = LinkReport { reason: "\u{e4}".repeat(MAX_REASON_BYTES), ..link("c", "refused") };
        let mut links = vec![link("b", WORKING), link("Not a name", WORKING), link("c", "on fire"), long];
        links.extend(vec![link("d", WORKING); 2 * MAX_LINKS]);
        let valid = valid_links("b", links);
        assert_eq!((valid.len(), valid[0].state.as_str()), (MAX_LINKS - 3, "refused"));
        assert!(valid[0].reason.len() <= MAX_REASON_BYTES && valid[0].reason.ends_with("\u{e4}..."));
    }

    #[test]
    fn a_link_that_its_sender_does_not_have_is_not_shown_as_broken() {
        let incoming = |peer, state| LinkReport { incoming: true, ..link(peer, state) };
        let lists = LinkLists::from([
            ("a".to_owned(), vec![link("b", WORKING), incoming("b", "connecting")]),
            ("b".to_owned(), vec![incoming("a", WORKING)]),
        ]);
        let shown: Vec<_> = combine("a", &lists).into_iter().map(|link| (link.from, link.state)).collect();
        assert_eq!(shown, [("a".to_owned(), WORKING.to_owned())]);
    }
}
