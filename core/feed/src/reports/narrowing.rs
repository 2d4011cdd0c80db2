//! [`Narrowing`]: the attachment with which a site announces a narrower interest, and confirms those of other sites.

use super::report::SiteReport;
use crate::record::Interest;
use crate::reports::attachments;

pub(super) const ATTACHMENT: &str = attachments::INTEREST.name;

/// The attachment. It is absent while no site is narrowing its interest.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct Narrowing {
    /// The prefixes that the site is about to be limited to.
    #[prost(string, repeated, tag = "1")]
    pub(super) prefixes: Vec<String>,
    /// Identifies that announcement.
    #[prost(fixed64, optional, tag = "2")]
    pub(super) id: Option<u64>,
    /// The announcements of other sites that have arrived.
    #[prost(fixed64, repeated, tag = "3")]
    pub(super) seen: Vec<u64>,
}

impl Narrowing {
    pub(super) fn of(report: &SiteReport) -> Option<Self> {
        report.attachment(ATTACHMENT)
    }
}

impl SiteReport {
    /// Returns the keys that the site will keep of those that it has, or `None` if its announcement cannot be read.
    pub fn announced_interest(&self) -> Option<Interest> {
        if !self.attachments.contains_key(ATTACHMENT) {
            return Some(Interest::all());
        }
        let prefixes = Narrowing::of(self)?.prefixes;
        if prefixes.is_empty() { Some(Interest::all()) } else { Interest::new(prefixes).ok() }
    }
}
