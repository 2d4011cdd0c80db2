//! [`EdgeStatus`]: what a hub knows about one of its edge sites, and how a status is cut down to a page of them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Direction, PeerStatus, Status};

/// Whether an edge site is in touch with this hub, with the most pressing state first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum EdgeState {
    /// It has been away for longer than its `expect_every`.
    Overdue,
    /// It is sealed but not retired, so its writes are refused although it may still be selling.
    Sealed,
    /// It is not connected.
    Away,
    /// An operator has paused it here.
    Paused,
    /// It is connected.
    Connected,
}

impl EdgeState {
    /// Every state, in order.
    pub const ALL: &[Self] = &[Self::Overdue, Self::Sealed, Self::Away, Self::Paused, Self::Connected];

    /// Returns the name, as in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Overdue => "overdue",
            Self::Sealed => "sealed",
            Self::Away => "away",
            Self::Paused => "paused",
            Self::Connected => "connected",
        }
    }
}

/// A peer with `dial = "in"`. What it reports about itself is as of its last call.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct EdgeStatus {
    /// Its `cluster.id`.
    pub id: String,
    /// Whether it is in touch.
    pub state: EdgeState,
    /// The release that it runs, unless it has never called.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// When one of its links last carried anything, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_contact_ms: Option<u64>,
    /// The bytes of this site's logs that it lacks.
    pub unsent_bytes: u64,
    /// The shared trees that it may read.
    pub reads: Vec<String>,
    /// When the certificate that it last presented expires, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_expires_ms: Option<u64>,
    /// The problems that it reports, without notices.
    pub problems: Vec<EdgeProblem>,
    /// The number of the settings that this hub has for it, or 0.
    pub settings_number: u64,
    /// The changes that it has not applied yet: `settings`, `certificate`, or both.
    pub pending: Vec<String>,
    /// Why it cannot apply them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
    /// Whether it has a refusal, a problem, an expiring certificate, or a link that does not work although it is connected.
    pub needs_attention: bool,
}

impl EdgeStatus {
    /// Describes an edge site by nothing but its state and its links.
    pub(crate) fn of_links(id: String, state: EdgeState, links: &[PeerStatus]) -> Self {
        // A link without records to send can still lag by the bytes of other origins, which it will pass over.
        let waiting = links.iter().filter(|link| link.direction == Direction::Send && link.lag.entries > 0);
        Self {
            id,
            state,
            release: None,
            last_contact_ms: links.iter().filter_map(|link| link.last_ack).max(),
            unsent_bytes: waiting.map(|link| link.lag.bytes).sum(),
            reads: Vec::new(),
            certificate_expires_ms: None,
            problems: Vec::new(),
            settings_number: 0,
            pending: Vec::new(),
            refusal: None,
            needs_attention: false,
        }
    }
}

/// Sorts edge sites with the most pressing first. Absent ones are in the order of their backlogs, and then of their absences.
pub(crate) fn sort_edges(sites: &mut [EdgeStatus]) {
    sites.sort_by_cached_key(|site| {
        let is_absent = site.state != EdgeState::Connected;
        let absence = is_absent.then_some((Reverse(site.unsent_bytes), site.last_contact_ms));
        let pressure = (site.state.min(EdgeState::Away), Reverse(site.needs_attention), site.state);
        (pressure, absence, site.id.clone())
    });
}

/// Returns the links with one peer. `links` must be sorted by peer.
pub(crate) fn links_with<'a>(links: &'a [PeerStatus], peer: &str) -> &'a [PeerStatus] {
    let rest = &links[links.partition_point(|link| link.id.as_str() < peer)..];
    &rest[..rest.partition_point(|link| link.id == peer)]
}

/// A problem that an edge site reports about itself.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct EdgeProblem {
    /// The ID of its cause, or `unknown` if this site does not know that one.
    pub cause: String,
    /// The beginning of its description.
    pub description: String,
}

/// The totals of all edge sites, in a status that has only a page of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct EdgeSummary {
    /// The number of edge sites.
    pub total: usize,
    /// How many of them match the search.
    pub matching: usize,
    /// How many are in each state.
    pub states: BTreeMap<EdgeState, usize>,
    /// How many have pending changes.
    pub pending: usize,
    /// How many [need attention](EdgeStatus::needs_attention).
    pub with_problems: usize,
    /// The size of the logs of the trees that were left out.
    pub log_bytes: u64,
}

impl EdgeSummary {
    /// Counts edge sites.
    pub fn of(edges: &[EdgeStatus]) -> Self {
        let mut summary = Self { total: edges.len(), matching: edges.len(), ..Self::default() };
        for edge in edges {
            *summary.states.entry(edge.state).or_default() += 1;
            summary.pending += usize::from(!edge.pending.is_empty());
            summary.with_problems += usize::from(edge.needs_attention);
        }
        summary
    }
}

impl Status {
    /// Keeps only the edge sites that have a link in this status, and of those only the state and what the links show.
    #[cfg(feature = "server")]
    pub(super) fn restrict_edges_to_links(&mut self) {
        let restricted = self.edges.drain(..).filter_map(|edge| {
            let links = links_with(&self.peers, &edge.id);
            (!links.is_empty()).then(|| EdgeStatus::of_links(edge.id, edge.state, links))
        });
        self.edges = restricted.collect();
        sort_edges(&mut self.edges);
    }

    /// Keeps `limit` of the edge sites whose names contain `search`, after skipping `offset`. An exact match comes first.
    /// The other edge sites lose their links, settings and own trees.
    #[doc(hidden)]
    pub fn keep_page_of_edges(&mut self, search: &str, offset: usize, limit: usize) {
        if self.edges.is_empty() {
            return;
        }
        let mut summary = EdgeSummary::of(&self.edges);
        let retired = self.retirements.iter().map(|retirement| &retirement.id);
        let dials_in = |id: &&String| {
            let member = self.members.binary_search_by(|member| member.id.cmp(id)).ok();
            let peer = member.and_then(|index| self.members[index].peer.as_ref());
            peer.is_some_and(|peer| peer.dial == crate::config::Dial::In) && id.as_str() != search
        };
        let names = self.edges.iter().map(|edge| &edge.id).chain(retired.filter(dials_in));
        let mut hidden: BTreeSet<String> = names.cloned().collect();
        self.edges.retain(|edge| edge.id.contains(search));
        self.edges.sort_by_key(|edge| edge.id != search);
        summary.matching = self.edges.len();
        self.edges = self.edges.drain(..).skip(offset).take(limit).collect();
        self.edges.iter().for_each(|edge| _ = hidden.remove(&edge.id));

        let left_out = self.trees.iter().filter(|tree| hidden.contains(&tree.name));
        summary.log_bytes = left_out.map(|tree| tree.log.physical_bytes).sum();
        self.edge_summary = Some(summary);
        self.retain_trees(&|tree| !hidden.contains(tree));
        self.peers.retain(|link| !hidden.contains(&link.id) && !hidden.contains(&link.tree));
        self.members.retain(|member| !hidden.contains(&member.id));
        self.joined_peers.retain(|peer| !hidden.contains(peer));
        for tree in &mut self.trees {
            tree.sites_without_report.retain(|site| !hidden.contains(site));
            tree.remote_links.retain(|link| !hidden.contains(&link.from) && !hidden.contains(&link.to));
            tree.comparisons.retain(|comparison| !hidden.contains(&comparison.peer));
        }
        for source in &mut self.sources {
            source.tables.retain(|table| !hidden.contains(&table.name) || table.state != "current");
            source.tables.truncate(if hidden.is_empty() { usize::MAX } else { MAX_SOURCE_TABLES });
        }
    }
}

/// The most trees or tables that a source lists in a page.
const MAX_SOURCE_TABLES: usize = 200;
