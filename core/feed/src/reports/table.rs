//! [`ReportTable`]: decides which sites count, and computes the stable frontier and the replicas of a write. Does no
//! I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::policy::ReportPolicy;
use super::report::{SiteCopy, SiteReport, SiteView};
use super::site_entry::SiteEntry;
use crate::causal::VersionVector;
use crate::id::{ClusterId, Hlc, OriginTag};
use crate::limits::MAX_KNOWN_CLUSTERS;
use crate::record::Interest;
use crate::small_map::SmallMap;

/// The stable frontier of one origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StableOrigin {
    /// The HLC up to which every site has the origin's writes.
    pub hlc: Hlc,
    /// The other site that is furthest behind, or `None` if none is behind this site.
    pub slowest: Option<ClusterId>,
}

/// Another site that counts.
struct CountedSite<'a> {
    name: &'a ClusterId,
    copy: Option<&'a SiteCopy>,
}

impl CountedSite<'_> {
    /// A site has all of its own writes. Without a report, it counts as having no others.
    fn holds_until(&self, origin: OriginTag) -> Hlc {
        if self.name.tag() == origin {
            return Hlc::MAX;
        }
        self.copy.map_or(Hlc::ZERO, |copy| copy.holds_until(origin))
    }

    /// A site with fewer keys acknowledges writes that it does not store.
    fn may_hold(&self, interest: &Interest) -> bool {
        self.copy.is_none_or(|copy| copy.interest.includes(interest))
    }
}

/// The knowledge of one site about the other copies of a tree.
#[derive(Debug)]
pub(super) struct ReportTable {
    me: ClusterId,
    /// `None` if the owner of the tree declares no peers. Every link is then trusted.
    policy: Option<ReportPolicy>,
    /// The sites that have written to the tree.
    origins: BTreeSet<ClusterId>,
    /// The sites that have been heard of, in this run or an earlier one.
    pub(super) entries: SmallMap<ClusterId, SiteEntry>,
    /// Whether each peer exchanges reports, according to its last handshake.
    pub(super) capable: SmallMap<ClusterId, bool>,
}

impl ReportTable {
    pub(super) fn new(me: ClusterId) -> Self {
        Self {
            me,
            policy: None,
            origins: BTreeSet::new(),
            entries: SmallMap::new(),
            capable: SmallMap::new(),
        }
    }

    pub(super) fn unheard_peers(&self) -> BTreeSet<ClusterId> {
        self.policy.as_ref().map(|policy| policy.unheard.clone()).unwrap_or_default()
    }

    /// Replaces the policy, and forgets the sites that it seals or removes. Returns whether it changed.
    pub(super) fn declare(&mut self, policy: ReportPolicy) -> bool {
        // The other trees need not hear of each new edge site.
        if let Some(known) = &mut self.policy {
            known.edge_sites = policy.edge_sites.clone();
        }
        if self.policy.as_ref() == Some(&policy) {
            return false;
        }
        let before = self.policy.take().unwrap_or_default();
        let is_removed = |site: &ClusterId| before.expects(site) && !policy.expects(site);
        self.entries.retain(|site, _| !policy.sealed.contains(site) && !is_removed(site));
        self.capable.retain(|peer, _| policy.peers.contains_key(peer));
        self.policy = Some(policy);
        true
    }

    pub(super) fn add_origin(&mut self, origin: &ClusterId) -> bool {
        self.origins.insert(origin.clone())
    }

    /// Returns whether reports are exchanged with a peer.
    pub(super) fn admits(&self, peer: &ClusterId) -> bool {
        self.policy.as_ref().is_none_or(|policy| policy.peers.get(peer).is_some_and(|role| role.may_read))
    }

    /// Returns whether `peer` may deliver the report of `site`.
    pub(super) fn accepts(&self, peer: &ClusterId, site: &ClusterId) -> bool {
        let may_relay = |policy: &ReportPolicy| policy.peers.get(peer).is_some_and(|role| role.may_relay);
        self.admits(peer) && (peer == site || self.policy.as_ref().is_none_or(may_relay))
    }

    /// Returns the entry of a site, and creates it unless the site is sealed or the table is full. There is always room
    /// for the configured peers.
    pub(super) fn entry(&mut self, site: &ClusterId) -> Option<&mut SiteEntry> {
        let policy = self.policy.as_ref();
        let has_room = self.entries.len() + 1 < MAX_KNOWN_CLUSTERS
            || self.entries.contains_key(site)
            || policy.is_some_and(|policy| policy.expects(site));
        let is_sealed = policy.is_some_and(|policy| policy.sealed.contains(site));
        if *site == self.me || is_sealed || !has_room {
            return None;
        }
        Some(self.entries.entry(site.clone()).or_default())
    }

    /// Returns the newest report of each other site.
    pub(super) fn reports(&self) -> impl Iterator<Item = &Arc<SiteReport>> {
        self.entries.values().filter_map(|entry| Some(&entry.received.as_ref()?.report))
    }

    /// Returns the other sites that count, sorted by name.
    fn counted(&self) -> Vec<CountedSite<'_>> {
        let policy = self.policy.as_ref();
        let expected = policy
            .into_iter()
            .flat_map(|policy| policy.peers.keys().filter(move |peer| policy.expects(peer)));
        let mut names: Vec<&ClusterId> = expected.chain(&self.origins).chain(self.entries.keys()).collect();
        names.sort_unstable();
        names.dedup();
        names.retain(|name| **name != self.me && !policy.is_some_and(|policy| policy.excludes(name)));
        let copy = |name: &ClusterId| self.entries.get(name).and_then(|entry| entry.copy.as_ref());
        names.into_iter().map(|name| CountedSite { name, copy: copy(name) }).collect()
    }

    pub(super) fn views(&self) -> Vec<SiteView> {
        let view = |site: CountedSite<'_>| {
            let entry = self.entries.get(site.name);
            SiteView {
                site: site.name.clone(),
                copy: site.copy.cloned(),
                report: entry.and_then(|entry| entry.received.as_ref()).map(|known| known.report.clone()),
                linked: entry.is_some_and(|entry| entry.session.is_some()),
            }
        };
        self.counted().into_iter().map(view).collect()
    }

    /// Returns the sites that are known only from reports.
    pub(super) fn learned(&self) -> BTreeSet<ClusterId> {
        let is_configured = |site: &ClusterId| {
            self.policy.as_ref().is_some_and(|policy| policy.expects(site) || policy.excludes(site))
        };
        self.entries.keys().filter(|site| !is_configured(site)).cloned().collect()
    }

    /// Returns the stable frontier of each origin in `own`, which is this site's frontier.
    pub(super) fn stable(&self, own: &VersionVector) -> BTreeMap<OriginTag, StableOrigin> {
        let mut stable = minimum(&self.counted(), own);
        if self.policy.as_ref().is_some_and(|policy| policy.starting) {
            stable.values_mut().for_each(|origin| origin.hlc = Hlc::ZERO);
        }
        stable
    }

    /// Like [`stable`](Self::stable), but only for the sites that this site's log may have to supply.
    pub(super) fn supplied(&self, own: &VersionVector) -> BTreeMap<OriginTag, StableOrigin> {
        let mut sites = self.counted();
        if let Some(policy) = &self.policy {
            sites.retain(|site| policy.keeps_log_for(site.name, self.capable.contains_key(site.name)));
        }
        let of_origin = |(origin, here): (OriginTag, Hlc)| {
            let receivers = sites.iter().filter(|site| self.may_receive(site, origin));
            (origin, minimum_of_origin(receivers, origin, here))
        };
        own.iter().map(of_origin).collect()
    }

    /// Returns whether a site can be expected to get the writes of `origin`.
    ///
    /// Some sites never get them, such as the spokes of a hub that does not forward, and some never say so, such as an
    /// older version behind a relay. A log that waited for them would grow forever. So a site must have shown that it
    /// hears from the origin, unless it is a peer that cannot be asked at the moment.
    fn may_receive(&self, site: &CountedSite<'_>, origin: OriginTag) -> bool {
        let is_linked = self.entries.get(site.name).is_some_and(|entry| entry.session.is_some());
        site.copy.is_some_and(|copy| copy.frontier.get(origin) > Hlc::ZERO)
            || !is_linked && self.policy.as_ref().is_none_or(|policy| policy.may_send_to(site.name))
    }

    /// Returns the other sites that may hold all keys of `interest`, each with the HLC up to which it has the writes of
    /// `origin`.
    pub(super) fn replicas(&self, origin: OriginTag, interest: &Interest) -> Vec<(&ClusterId, Hlc)> {
        let holders = self.counted().into_iter().filter(|site| site.may_hold(interest));
        holders.map(|site| (site.name, site.holds_until(origin))).collect()
    }
}

/// Returns the pointwise minimum of `own` and the frontiers of `sites`.
fn minimum(sites: &[CountedSite<'_>], own: &VersionVector) -> BTreeMap<OriginTag, StableOrigin> {
    own.iter().map(|(origin, here)| (origin, minimum_of_origin(sites.iter(), origin, here))).collect()
}

fn minimum_of_origin<'a, 'b: 'a>(
    sites: impl Iterator<Item = &'a CountedSite<'b>>,
    origin: OriginTag,
    here: Hlc,
) -> StableOrigin {
    match sites.map(|site| (site.holds_until(origin), site.name)).min() {
        Some((hlc, name)) if hlc < here => StableOrigin { hlc, slowest: Some(name.clone()) },
        _ => StableOrigin { hlc: here, slowest: None },
    }
}
