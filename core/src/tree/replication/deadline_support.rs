//! The attachment `deadlines`, which is the same in every report.
//!
//! Release 0.6 reads it. Without it, that release takes the site for 0.3, shows a notice, and does not merge deadlines.

use super::features::Upgrades;
use crate::error::Error;
use crate::id::ClusterId;
use crate::reports::attachments;

const ATTACHMENT: &str = attachments::DEADLINES.name;

/// The attachment. Release 0.6 also sends the fields 2 and 3, which name what it is waiting for.
#[derive(Clone, PartialEq, prost::Message)]
struct SupportReport {
    /// Whether the site supports the feature `deadlines`.
    #[prost(bool, tag = "1")]
    is_supported: bool,
    /// Whether the site runs release 0.5 or later.
    #[prost(bool, tag = "4")]
    has_release_0_5: bool,
}

impl Upgrades<'_> {
    /// Adds the attachment to this site's reports. Call it before the tree has peers.
    ///
    /// # Errors
    /// Returns `TooLarge` if the report has no room for it.
    pub fn announce_deadline_support(self) -> Result<(), Error> {
        self.reports.attach(ATTACHMENT, &SupportReport { is_supported: true, has_release_0_5: true })
    }

    /// Returns whether a site is newer than release 0.3, or `None` if it has not reported.
    pub fn is_site_upgraded(self, site: &ClusterId) -> Option<bool> {
        if *site == self.identity.cluster {
            return Some(true);
        }
        let report = self.reports.site(site)?.report?;
        Some(report.attachment::<SupportReport>(ATTACHMENT).is_some_and(|support| support.is_supported))
    }

    /// Returns whether no site has reported a release before 0.5.
    pub fn do_all_sites_have_release_0_5(self) -> bool {
        self.reports.sites().into_iter().filter_map(|view| view.report).all(|report| {
            report.attachment::<SupportReport>(ATTACHMENT).is_some_and(|support| support.has_release_0_5)
        })
    }
}
