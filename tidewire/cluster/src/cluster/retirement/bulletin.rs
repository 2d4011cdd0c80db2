//! [`Bulletin`]: what a site says about retirements in its report on one tree.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_core::id::{ClusterId, Hlc};
use tidewire_core::limits::{MAX_KNOWN_CLUSTERS, MAX_PEERS};
use tidewire_core::reports::attachments;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::wire;

use super::notice::Notice;
use crate::retirement::RetirementStage;

/// The name under which a bulletin is attached to a report.
pub(super) const ATTACHMENT: &str = attachments::RETIRE.name;
/// The longest description of a failed handover that a bulletin carries.
const MAX_PROBLEM_CHARS: usize = 400;
/// Added to the name of a lost site in the extra standing that carries [`SurvivorPosition::needed_up_to`]. Older releases ignore
/// that standing, because the name is invalid.
const NEEDED: &str = "/needed";

/// The position of one survivor toward one lost site, in one tree.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SurvivorPosition {
    /// The number of the lost site's writes that the survivor has.
    pub(super) writes: u64,
    /// The time of the last one in milliseconds since 1970, or 0.
    pub(super) last_write_ms: u64,
    /// How far the survivor has applied the site's writes, if it has retired that site or was asked about it.
    pub(super) applied_up_to: Hlc,
    /// How far the tree needs them to complete the batches that a seed has brought, or zero if it has come that far.
    pub(super) needed_up_to: Hlc,
    /// The wrapping sum of `applied_up_to` over all of the survivor's trees. Each tree has its own reports, and this shows
    /// whether two of them describe the same state.
    pub(super) all_trees: u64,
    pub(super) stage: RetirementStage,
    /// Whether the survivor has a working link to the lost site. Set only in answer to an inquiry.
    pub(super) linked: bool,
    pub(super) sealed_earlier: bool,
    /// Whether it has heard the notice only from peers that lack the right to deliver it.
    pub(super) declines: bool,
    /// Whether its settings keep the lost site's writes out of the tree.
    pub(super) excludes_writes: bool,
    /// Whether no surviving peer may forward writes to it.
    pub(super) refuses_forwarded: bool,
    /// On the heir: why the handover fails, or empty.
    pub(super) problem: String,
}

/// A request to all survivors to report their standing toward some sites, before a notice is issued.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Inquiry {
    /// A random number that answers repeat, which shows that they are fresh.
    pub(super) id: u64,
    pub(super) sites: BTreeSet<ClusterId>,
}

/// One site's notices and standings. It is empty, and costs nothing, until a site is retired for the first time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Bulletin {
    /// The notices that the site has accepted. It refuses links from the sites that they retire.
    pub(super) notices: Vec<Notice>,
    pub(super) standings: SmallMap<ClusterId, SurvivorPosition>,
    pub(super) inquiry: Option<Inquiry>,
    /// The inquiries that `standings` answers.
    pub(super) answered: BTreeSet<u64>,
    /// Whether another site has notices, and would ignore those after the first 256, as release 0.6 does.
    pub(super) cuts_notices: bool,
}

impl Bulletin {
    pub(super) fn to_wire(&self) -> wire::RetirementBulletin {
        let standing = |(site, standing): (&ClusterId, &SurvivorPosition)| wire::RetirementStanding {
            site: site.to_string(),
            writes: standing.writes,
            last_write_ms: standing.last_write_ms,
            applied_up_to: standing.applied_up_to.get(),
            all_trees: standing.all_trees,
            sealed: standing.stage >= RetirementStage::Sealed,
            complete: standing.stage == RetirementStage::Complete,
            linked: standing.linked,
            sealed_earlier: standing.sealed_earlier,
            declines: standing.declines,
            excludes_writes: standing.excludes_writes,
            refuses_forwarded: standing.refuses_forwarded,
            problem: standing.problem.chars().take(MAX_PROBLEM_CHARS).collect(),
        };
        let needed = self.standings.iter().filter(|(_, standing)| standing.needed_up_to > Hlc::ZERO);
        let needed = needed.map(|(site, standing)| wire::RetirementStanding {
            site: format!("{site}{NEEDED}"),
            applied_up_to: standing.needed_up_to.get(),
            ..wire::RetirementStanding::default()
        });
        let inquired = self.inquiry.iter().flat_map(|inquiry| &inquiry.sites);
        wire::RetirementBulletin {
            notices: self.notices.iter().map(Notice::to_wire).collect(),
            standings: self.standings.iter().map(standing).chain(needed).collect(),
            inquiry: self.inquiry.as_ref().map_or(0, |inquiry| inquiry.id),
            inquired: inquired.map(ToString::to_string).collect(),
            answered: self.answered.iter().copied().collect(),
            reads_all_notices: !self.notices.is_empty(),
        }
    }

    /// Reads another site's bulletin. Invalid entries, and those beyond the number of possible sites, are left out.
    pub(super) fn from_wire(bulletin: &wire::RetirementBulletin) -> Self {
        let needed: BTreeMap<&str, u64> = (bulletin.standings.iter())
            .filter_map(|standing| Some((standing.site.strip_suffix(NEEDED)?, standing.applied_up_to)))
            .collect();
        let standing = |standing: &wire::RetirementStanding| {
            let stage = match (standing.sealed, standing.complete) {
                (true, true) => RetirementStage::Complete,
                (true, false) => RetirementStage::Sealed,
                (false, _) => RetirementStage::Announced,
            };
            let read = SurvivorPosition {
                writes: standing.writes,
                last_write_ms: standing.last_write_ms,
                applied_up_to: Hlc::new(standing.applied_up_to),
                needed_up_to: Hlc::new(needed.get(standing.site.as_str()).copied().unwrap_or(0)),
                all_trees: standing.all_trees,
                stage,
                linked: standing.linked,
                sealed_earlier: standing.sealed_earlier,
                declines: standing.declines,
                excludes_writes: standing.excludes_writes,
                refuses_forwarded: standing.refuses_forwarded,
                problem: standing.problem.chars().take(MAX_PROBLEM_CHARS).collect(),
            };
            Some((ClusterId::new(&standing.site).ok()?, read))
        };
        let inquired = bulletin.inquired.iter().take(MAX_KNOWN_CLUSTERS);
        let sites = inquired.filter_map(|site| ClusterId::new(site).ok()).collect();
        Self {
            notices: bulletin.notices.iter().take(MAX_PEERS).filter_map(Notice::from_wire).collect(),
            standings: bulletin.standings.iter().take(2 * MAX_PEERS).filter_map(standing).collect(),
            inquiry: (bulletin.inquiry != 0).then_some(Inquiry { id: bulletin.inquiry, sites }),
            answered: bulletin.answered.iter().take(MAX_KNOWN_CLUSTERS).copied().collect(),
            cuts_notices: !bulletin.reads_all_notices && !bulletin.notices.is_empty(),
        }
    }
}
