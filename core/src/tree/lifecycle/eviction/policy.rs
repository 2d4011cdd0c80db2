//! Decides which sites evict, and whether a source or a sink on any site forbids it.

use crate::id::ClusterId;
use crate::reports::{SiteReport, attachments};
use crate::small_map::SmallMap;
use crate::tree::{Tree, TreeHome};

/// The name of the attachment to a site's report.
pub(super) const ATTACHMENT: &str = attachments::EVICTION.name;

/// The settings of one site that concern eviction.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct EvictionTerms {
    /// The value of `evict_above`, or zero.
    #[prost(uint64, tag = "1")]
    pub budget: u64,
    /// The value of `evict_from_sinks`.
    #[prost(bool, tag = "2")]
    pub includes_sinks: bool,
    /// Whether the tree has a source on the site.
    #[prost(bool, tag = "3")]
    pub has_source: bool,
    /// Whether the tree has a sink on the site.
    #[prost(bool, tag = "4")]
    pub has_sink: bool,
}

impl EvictionTerms {
    fn of(report: &SiteReport) -> Self {
        // Release 0.3 reports only its sources, and its sinks that have an owner.
        let lists = |name: &str| report.attachments.get(name).is_some_and(|list| !list.is_empty());
        report.attachment(ATTACHMENT).unwrap_or_else(|| Self {
            has_source: lists(attachments::SOURCES.name),
            has_sink: lists(attachments::SINKS.name),
            ..Self::default()
        })
    }

    /// Returns why eviction under these terms would harm a site with the terms `other`, and the remedy.
    pub fn conflict_with(&self, other: &Self) -> Option<&'static str> {
        if self.budget > 0 && other.has_source {
            Some(
                "the tree has a source, which would never send an evicted key again; remove evict_above or the source",
            )
        } else if self.budget > 0 && other.has_sink && !self.includes_sinks {
            Some(
                "the tree has a sink, which would delete evicted keys; to allow that, set evict_from_sinks = true next to evict_above",
            )
        } else {
            None
        }
    }
}

/// Returns the sites that evict, with their terms. A home evicts alone.
pub(super) fn evicting_sites(tree: &Tree) -> SmallMap<ClusterId, EvictionTerms> {
    let received = tree.0.reports.received();
    let others = received.iter().map(|it| (it.report.site.clone(), EvictionTerms::of(&it.report)));
    let own = (tree.0.identity.cluster.clone(), tree.0.evictor.terms.get());
    let budgets = others.chain([own]).filter(|(_, terms)| terms.budget > 0);
    let home = tree.home();
    let evicts = |site: &ClusterId| match &home {
        TreeHome::None => true,
        TreeHome::Here | TreeHome::Waiting(_) => *site == tree.0.identity.cluster,
        TreeHome::Elsewhere(home) => site == home,
    };
    budgets.filter(|(site, _)| evicts(site)).collect()
}

/// Returns why this site must not evict under `terms`, and remembers the sites that have no objection.
pub(super) fn objection(tree: &Tree, terms: &EvictionTerms) -> Option<String> {
    let (reports, features) = (&tree.0.reports, &tree.0.features);
    // This is stored with the site's features, so that eviction continues after a restart during an outage.
    let allowed = if terms.includes_sinks { "eviction-from-sinks" } else { "eviction" };
    let mut objection = terms.conflict_with(&tree.0.evictor.terms.get()).map(str::to_owned);
    for view in reports.sites() {
        let site = &view.site;
        let was_allowed = features.was_supported(site, allowed);
        let cannot_report =
            || reports.exchanges_reports(site) == Some(false) || reports.unheard_peers().contains(site);
        let found = match &view.report {
            Some(report) => {
                terms.conflict_with(&EvictionTerms::of(report)).map(|why| format!("on {site}, {why}"))
            }
            None if was_allowed || cannot_report() => None,
            None => {
                Some(format!("{site} has not reported whether it has a source or a sink; connect it once"))
            }
        };
        if was_allowed != found.is_none() {
            features.note_support(site, allowed, found.is_none());
        }
        objection = objection.or(found);
    }
    objection
}
