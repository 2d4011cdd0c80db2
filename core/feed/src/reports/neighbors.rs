//! [`Neighbors`]: the sites that a site has links with, and the reports that it can therefore wait for. Does no I/O.
//!
//! In a mesh, acknowledgements already tell each site how far the others are. Passing on every report over every link
//! would repeat that, at a cost that grows with the square of the number of sites. Each site therefore attaches its
//! neighbors to its reports, and its peers hold back the reports that only show progress and that nobody is waiting for.
//! A site that attaches nothing, such as an older version, gets all reports at once.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::report::SiteReport;
use crate::id::{ClusterId, OriginTag};
use crate::reports::attachments;
use crate::small_map::SmallMap;

/// The name of the attachment. Each neighbor takes its tag in little-endian order, and one byte that is 1 if it
/// acknowledges.
pub(super) const ATTACHMENT: &str = attachments::NEIGHBORS.name;
/// The longest time for which a site holds back its own progress, in seconds.
const MAX_DELAY_SECONDS: usize = 10;

/// The sites with which one site has an open link.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Neighbors(SmallMap<OriginTag, bool>);

impl Neighbors {
    /// Adds a link. `acknowledges` says whether it is a working connection on which `site` acknowledges this site's pages.
    pub fn add(&mut self, site: &ClusterId, acknowledges: bool) {
        *self.0.entry(site.tag()).or_default() |= acknowledges;
    }

    /// Notes that a site no longer acknowledges. Returns whether it did.
    pub(super) fn lose(&mut self, site: &ClusterId) -> bool {
        self.0.get_mut(&site.tag()).is_some_and(std::mem::take)
    }

    pub(super) fn encode(&self) -> Bytes {
        let entry = |(site, acknowledges): (&OriginTag, &bool)| {
            site.get().to_le_bytes().into_iter().chain([u8::from(*acknowledges)])
        };
        self.0.iter().flat_map(entry).collect()
    }

    fn of(report: &SiteReport) -> Self {
        let bytes = report.attachments.get(ATTACHMENT).map_or(&[][..], |bytes| &bytes[..]);
        let entry = |[tag @ .., acknowledges]: &[u8; 9]| {
            (OriginTag::new(u64::from_le_bytes(*tag)), *acknowledges == 1)
        };
        Self(bytes.as_chunks::<9>().0.iter().map(entry).collect())
    }

    fn is_acknowledged_by(&self, site: &ClusterId) -> bool {
        self.0.get(&site.tag()) == Some(&true)
    }
}

/// What one peer needs to hear about the progress of sites.
#[derive(Debug)]
pub(crate) struct ProgressNeeds<'a> {
    reports: &'a [Arc<SiteReport>],
    /// The peer's newest report.
    pub(crate) report: Option<&'a Arc<SiteReport>>,
    neighbors: Neighbors,
}

impl<'a> ProgressNeeds<'a> {
    /// Finds the needs of `peer` among the newest reports of all sites.
    pub(crate) fn new(peer: &ClusterId, reports: &'a [Arc<SiteReport>]) -> Self {
        let report = reports.iter().find(|report| report.site == *peer);
        Self { reports, report, neighbors: report.map(|report| Neighbors::of(report)).unwrap_or_default() }
    }

    /// Returns whether the peer gets the acknowledgements and reports of `site` from that site itself.
    pub(crate) fn hears(&self, site: &ClusterId) -> bool {
        self.neighbors.is_acknowledged_by(site)
    }

    /// Returns whether `report` shows new writes of a third site that the peer does not hear. A takeover waits for those.
    pub(crate) fn misses_writes(&self, report: &SiteReport, earlier: &SiteReport) -> bool {
        let peer = self.report.map(|theirs| theirs.site.tag());
        report.newest.iter().any(|(origin, hlc)| {
            hlc > earlier.newest.get(origin)
                && Some(origin) != peer
                && self.neighbors.0.get(&origin) != Some(&true)
        })
    }

    /// Returns the time between two reports on the progress of `me`, or `None` if the peer needs each one at once.
    ///
    /// It does if it has to pass them on to a neighbor that does not hear `me`. It also does if it holds only some keys,
    /// because it learns from them which writes its own reports must cover.
    pub(crate) fn interval(&self, me: &ClusterId) -> Option<Duration> {
        let hears_me = |site: &OriginTag| {
            let report = self.reports.iter().find(|report| report.site.tag() == *site);
            *site == me.tag() || report.is_some_and(|report| Neighbors::of(report).is_acknowledged_by(me))
        };
        let can_wait = self.hears(me)
            && self.report.is_some_and(|report| report.copy.interest.is_all())
            && self.neighbors.0.keys().all(hears_me);
        // Reports grow with the number of sites, so this keeps the traffic of a link about the same.
        let seconds = self.neighbors.0.len().saturating_sub(1).min(MAX_DELAY_SECONDS);
        can_wait.then(|| Duration::from_secs(seconds as u64))
    }
}

impl SiteReport {
    /// Returns whether the site that made this report had a working connection on which it sent to `site`.
    pub fn is_connected_to(&self, site: &ClusterId) -> bool {
        Neighbors::of(self).is_acknowledged_by(site)
    }

    /// Returns whether this report differs from an earlier one of its site only in how far that site is.
    pub(crate) fn is_progress_since(&self, earlier: &Self) -> bool {
        self.copy.continues(&earlier.copy) && self.attachments == earlier.attachments
    }
}
