//! [`Ownership`]: decides who owns a source and which position counts, from the records of all sites. Does no I/O.
//!
//! A takeover from A to B takes three writes. B claims a higher epoch. A sees the claim, stops, and marks its record as
//! released. B then activates its epoch: it copies A's position, and notes how many batches A had written. If A does
//! not answer, B activates without it. Any further batch of A is *late*, because B reads the same changes again.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use tidewire_core::id::ClusterId;
use tidewire_core::ownership::{FIRST_EPOCH, OwnerRank};
use tidewire_core::small_map::SmallMap;

use crate::record::SiteRecord;

/// The site that runs a source. Of two owners the greater one wins: the higher epoch, and then the higher name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceOwner {
    /// 1 for the owner named in the settings, and higher after each takeover.
    pub epoch: u32,
    /// The name of the site.
    pub site: ClusterId,
}

impl SourceOwner {
    pub(crate) fn rank(&self) -> OwnerRank<'_> {
        OwnerRank::new(self.epoch.into(), &self.site)
    }
}

impl Ord for SourceOwner {
    fn cmp(&self, other: &Self) -> Ordering {
        self.rank().cmp(&other.rank())
    }
}

impl PartialOrd for SourceOwner {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Everything that one site knows about the owners of a source.
#[derive(Clone, Debug)]
pub(crate) struct Ownership {
    pub(crate) here: ClusterId,
    /// The `owner` setting.
    pub(crate) configured: Option<ClusterId>,
    pub(crate) records: SmallMap<ClusterId, SiteRecord>,
    /// The other sites that report having the source, with the highest claim that each has stored. A report can arrive
    /// long before the record itself.
    pub(crate) heard: SmallMap<ClusterId, Option<SourceOwner>>,
}

impl Ownership {
    pub(crate) fn own_record(&self) -> Option<&SiteRecord> {
        self.records.get(&self.here)
    }

    /// Returns the highest claim among the records.
    pub(crate) fn stored_owner(&self) -> Option<SourceOwner> {
        let claims = self.records.iter().filter(|(_, record)| record.claimed > 0);
        claims.map(|(site, record)| SourceOwner { epoch: record.claimed, site: site.clone() }).max()
    }

    /// Returns the current owner, or `None` if each site runs the source on its own.
    pub(crate) fn owner(&self) -> Option<SourceOwner> {
        let claimed = self.heard.values().flatten().cloned().chain(self.stored_owner()).max();
        claimed.or_else(|| Some(SourceOwner { epoch: FIRST_EPOCH, site: self.configured.clone()? }))
    }

    /// Returns the epoch in which this site should run the source, or `None` on a standby.
    pub(crate) fn own_epoch(&self) -> Option<u32> {
        self.owner().map_or(Some(0), |owner| (owner.site == self.here).then_some(owner.epoch))
    }

    /// Returns whether this site is the owner and has activated its epoch.
    pub(crate) fn is_active(&self) -> bool {
        let is_current = |own: &SiteRecord| own.active.is_some() && own.active == self.own_epoch();
        self.own_record().is_some_and(|own| is_current(own) && !own.is_released)
    }

    /// Returns the records that concern this site. Without an owner, that is only its own.
    pub(crate) fn shared_records(&self) -> impl Iterator<Item = (&ClusterId, &SiteRecord)> {
        let has_owner = self.owner().is_some();
        self.records.iter().filter(move |(site, _)| has_owner || **site == self.here)
    }

    /// Returns the record whose position counts.
    pub(crate) fn current(&self) -> Option<(&ClusterId, &SiteRecord)> {
        let active = self.shared_records().filter(|(_, record)| record.active.is_some());
        // If several sites ran the source before it had an owner, this site continues its own position.
        active.max_by_key(|(site, record)| {
            (record.active, record.active == Some(0) && **site == self.here, *site)
        })
    }

    /// Returns a site with batches that the current position does not account for.
    pub(crate) fn late_site(&self) -> Option<&ClusterId> {
        let (holder, current) = self.current().filter(|(_, record)| record.active > Some(0))?;
        let accounted = |site: &ClusterId| current.inherited.get(&tag_of(site)).copied().unwrap_or(0);
        let mut others = self.records.iter().filter(|(site, _)| *site != holder);
        others.find(|(site, record)| record.batches > accounted(site)).map(|(site, _)| site)
    }

    /// Returns the other sites that may still be running the source.
    pub(crate) fn unreleased_sites(&self) -> BTreeSet<ClusterId> {
        let since = self.current().and_then(|(_, record)| record.active).unwrap_or(0);
        let running =
            self.shared_records().filter(|(_, record)| !record.is_released && record.claimed >= since);
        let mut sites: BTreeSet<ClusterId> = running.map(|(site, _)| site.clone()).collect();
        let has_arrived = |claim: &SourceOwner| {
            self.records.get(&claim.site).is_some_and(|record| record.claimed >= claim.epoch)
        };
        let announced = self.heard.values().flatten().filter(|claim| !has_arrived(claim));
        sites.extend(announced.map(|claim| claim.site.clone()));
        // The first owner may have started without this site having heard of it.
        sites.extend(self.configured.clone().filter(|first| since == 0 && !self.records.contains_key(first)));
        sites.remove(&self.here);
        sites
    }

    /// Returns this site's record with a claim to `epoch`.
    pub(crate) fn claim(&self, epoch: u32) -> SiteRecord {
        SiteRecord { claimed: epoch, is_released: false, ..self.own_record().cloned().unwrap_or_default() }
    }

    /// Returns this site's record after it has taken over the current position in `epoch`.
    pub(crate) fn activation(&self, epoch: u32) -> SiteRecord {
        let current = self.current().map(|(_, record)| record);
        let others = self.shared_records().filter(|(site, _)| **site != self.here);
        SiteRecord {
            active: Some(epoch),
            is_partial: current.is_some_and(|record| record.is_partial),
            position: current.and_then(|record| record.position.clone()),
            inherited: others.map(|(site, record)| (tag_of(site), record.batches)).collect(),
            ..self.claim(epoch)
        }
    }

    /// Returns this site's record after a reset in `epoch`.
    pub(crate) fn reset(&self, epoch: u32) -> SiteRecord {
        let record = self.activation(epoch);
        // A successor that has not seen the reset resumes from the old position, so the reset must count as late.
        SiteRecord { position: None, is_partial: false, batches: record.batches + 1, ..record }
    }
}

fn tag_of(site: &ClusterId) -> u64 {
    site.tag().get()
}
