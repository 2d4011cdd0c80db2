//! [`Barrier`]: decides when this site has everything that the others wrote before they received one of its writes.

use crate::causal::VersionVector;
use crate::id::{ClusterId, Version};
use crate::reports::SiteView;
use crate::small_map::SmallMap;

/// The wait for all sites to confirm one write of this site. Does no I/O.
#[derive(Debug)]
pub(super) struct Barrier {
    write: Version,
    /// For each site that has the write, the newest writes that it had when it first said so. Later reports are ignored,
    /// because this site would never catch up with those of a busy one.
    confirmed: SmallMap<ClusterId, VersionVector>,
}

impl Barrier {
    pub(super) fn new(write: Version) -> Self {
        Self { write, confirmed: SmallMap::new() }
    }

    /// Returns whether the barrier is passed, given the other sites and the writes that this site has.
    pub(super) fn is_passed(&mut self, sites: &[SiteView], received: &VersionVector) -> bool {
        let mut is_passed = true;
        for view in sites {
            if let Some(report) = &view.report
                && report.copy.holds_until(self.write.origin) >= self.write.hlc
            {
                // A site with only some of the keys has no consumers.
                let newest = || {
                    if report.copy.interest.is_all() {
                        report.newest.clone()
                    } else {
                        VersionVector::default()
                    }
                };
                self.confirmed.entry(view.site.clone()).or_insert_with(newest);
            }
            is_passed &= self.has_passed(&view.site, received);
        }
        is_passed
    }

    /// Returns whether a site has confirmed the write, and this site has received its earlier writes.
    pub(super) fn has_passed(&self, site: &ClusterId, received: &VersionVector) -> bool {
        self.confirmed.get(site).is_some_and(|newest| received.covers(newest))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::id::Hlc;
    use crate::reports::{SiteCopy, SiteReport};

    #[test]
    fn a_site_must_have_the_write_and_its_earlier_writes_must_be_here() {
        let [home, other] = ["a", "b"].map(|name| ClusterId::new(name).expect("a name"));
        let up_to = |site: &ClusterId, hlc| VersionVector::from_iter([(site.tag(), Hlc::new(hlc))]);
        let view = |has: u64, wrote: u64| {
            let copy = SiteCopy { frontier: up_to(&home, has), ..SiteCopy::default() };
            let report = SiteReport {
                site: other.clone(),
                as_of: Hlc::ZERO,
                copy: copy.clone(),
                newest: up_to(&other, wrote),
                attachments: std::collections::BTreeMap::new(),
            };
            SiteView { site: other.clone(), copy: Some(copy), report: Some(Arc::new(report)), linked: true }
        };
        let mut barrier = Barrier::new(Version { hlc: Hlc::new(10), origin: home.tag() });
        let older_version = SiteView { report: None, ..view(10, 0) };
        assert!(!barrier.is_passed(&[older_version], &up_to(&other, 99)));
        assert!(!barrier.is_passed(&[view(9, 5)], &up_to(&other, 5)), "it lacks the write");
        assert!(!barrier.is_passed(&[view(10, 7)], &up_to(&other, 6)), "one of its writes is missing");
        assert!(barrier.is_passed(&[view(12, 20)], &up_to(&other, 7)), "its later writes do not count");
    }
}
