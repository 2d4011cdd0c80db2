//! The attachment `deadlines`, which is the same in every report.
//!
//! Release 0.6 reads it. Without it, that release takes the site for 0.3, shows a notice, and does not merge deadlines.

use super::features::Upgrades;
use crate::error::Error;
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
}
