//! Decides how far a site may free memory without waiting for the sites that are not the home.
//!
//! A *passive* site writes no key unless it is the home, and a new home first collects all earlier writes and passes
//! the horizon of every site. No write of a passive site can therefore be older than a tombstone that was removed.

use std::collections::BTreeSet;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{Hlc, OriginTag};
use tidewire_core::reports::{SiteReport, attachments};
use tidewire_core::tree::{HomeHorizon, TreeHome};

use super::survey::HomeSurvey;
use crate::cluster::site_tree::home::messages::{SiteTime, StoredHome};
use crate::cluster::site_tree::home::wait::{OtherSite, SiteVoice};

impl HomeSurvey<'_> {
    /// Updates the stored facts about each site from its report. Those of a silent site stay, also across restarts.
    pub(super) fn with_site_facts(self, mut stored: StoredHome, others: &[OtherSite]) -> StoredHome {
        let applied = self.applied();
        for site in others.iter().filter(|site| !matches!(site.voice, SiteVoice::Unheard)) {
            let origin = site.name.tag();
            // Until it has a record, a site may not know that the tree has a home.
            let is_passive = site.bulletin().is_some_and(|it| it.leaves_cleanup && it.record.is_some());
            if !is_passive || applied.get(origin) >= site.last_write {
                set_listed(&mut stored.passive, origin, is_passive);
            }
        }
        for received in self.tree.reports().received() {
            let has_work = has_owned_work(&received.report, &stored);
            set_listed(&mut stored.with_owned_work, received.report.site.tag(), has_work);
        }
        stored
    }

    /// Returns the last write of each passive site, for the bulletin of a started home.
    pub(super) fn passive_writes(self, stored: &StoredHome) -> Vec<SiteTime> {
        if self.tree.home() != TreeHome::Here || !self.tree.home_sets_horizon() {
            return Vec::new();
        }
        let last = self.tree.stability().last_received();
        let write = |&origin: &u64| SiteTime { hlc: last.get(OriginTag::new(origin)).get(), origin };
        stored.passive.iter().map(write).collect()
    }

    pub(super) fn horizon(self, stored: &StoredHome, others: &[OtherSite]) -> HomeHorizon {
        let home = self.tree.home();
        let mut aware: BTreeSet<OriginTag> = stored.passive.iter().copied().map(OriginTag::new).collect();
        let (until, passive) = match &home {
            TreeHome::None => return HomeHorizon::default(),
            TreeHome::Here => (Some(Hlc::MAX), Some(aware.clone())),
            TreeHome::Waiting(_) | TreeHome::Elsewhere(_) => self.reported_horizon(stored, others).unzip(),
        };
        let passive = passive.unwrap_or_default();
        let reporting = others.iter().filter(|site| site.bulletin().is_some_and(|it| it.record.is_some()));
        aware.extend(reporting.map(|site| site.name.tag()).chain([self.homes.context.id().tag()]));
        aware.extend(&passive);
        let has_owned_work = self.tree.reports().own_report().is_some_and(|own| has_owned_work(&own, stored))
            || others.iter().any(|site| stored.with_owned_work.contains(&site.name.tag().get()));
        HomeHorizon { home, until, passive, aware, has_owned_work }
    }

    /// Returns the time of the current home's report if it had started, and the passive sites whose writes are all here.
    fn reported_horizon(
        self,
        stored: &StoredHome,
        others: &[OtherSite],
    ) -> Option<(Hlc, BTreeSet<OriginTag>)> {
        let record = stored.record.as_ref()?;
        let home = others.iter().find(|site| site.is_writer && site.name.as_str() == record.home)?;
        let (theirs, applied) = (home.bulletin()?, self.applied());
        let has_started =
            theirs.leaves_cleanup && theirs.record == stored.record && theirs.waiting.is_empty();
        let writes = theirs.passive.iter().map(|last| (OriginTag::new(last.origin), Hlc::new(last.hlc)));
        let arrived = writes.filter(|(origin, hlc)| applied.get(*origin) >= *hlc).map(|(origin, _)| origin);
        has_started.then(|| (home.reported_at, arrived.collect()))
    }

    /// Moves the clock of a starting home past the horizons in the answers, so that none of its writes is stale.
    pub(super) async fn pass_horizons(self, others: &[OtherSite]) -> Result<(), Error> {
        let clock = &self.homes.context.clock;
        for site in others {
            let reaped = Hlc::new(site.bulletin().map_or(0, |theirs| theirs.reaped));
            if reaped > clock.last() && clock.excess_skew(reaped).is_some() {
                let message = format!("the clock of {} is too far ahead; synchronize the clocks", site.name);
                return Err(Error::new(ErrorKind::Unavailable, message));
            }
            clock.observe(reaped);
        }
        // This stores the reading, so that it outlasts a crash.
        clock.ready().await.map(drop)
    }
}

fn set_listed(sites: &mut Vec<u64>, site: OriginTag, is_listed: bool) {
    sites.retain(|other| *other != site.get());
    sites.extend(is_listed.then_some(site.get()));
    sites.sort_unstable();
}

/// Returns whether a site has a sink or source with an owner, or a source that stores its position away from the home.
fn has_owned_work(report: &SiteReport, stored: &StoredHome) -> bool {
    let is_home = stored.record.as_ref().is_some_and(|record| record.home == report.site.as_str());
    // In the list of sources, a tab separates a name from its owner.
    report.attachments.get(attachments::SOURCES.name).is_some_and(|list| !is_home || list.contains(&b'\t'))
        || report.attachments.contains_key(attachments::SINKS.name)
}
