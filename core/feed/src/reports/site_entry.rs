//! [`SiteEntry`]: combines the acknowledgements and the reports of one other site. Does no I/O.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::report::{ReceivedReport, SiteCopy, SiteReport};
use crate::causal::VersionVector;
use crate::id::ClusterId;

/// What is known about one other site.
#[derive(Debug, Default)]
pub(super) struct SiteEntry {
    /// The best knowledge of the site's copy.
    pub(super) copy: Option<SiteCopy>,
    pub(super) received: Option<ReceivedReport>,
    /// The open session to the site. Its acknowledgements take precedence over reports.
    pub(super) session: Option<u64>,
    /// Whether a report has arrived during the open session.
    reported_meanwhile: bool,
}

impl SiteEntry {
    /// Starts a session. The Welcome replaces everything known before, because the site may have been restored.
    pub(super) fn welcome(&mut self, session: u64, copy: SiteCopy) {
        (self.copy, self.session, self.reported_meanwhile) = (Some(copy), Some(session), false);
    }

    /// Raises the frontier by an acknowledgement. Returns `false` if the session is not the open one.
    pub(super) fn acknowledge(&mut self, session: u64, frontier: &VersionVector) -> bool {
        let copy = self.copy.as_mut().filter(|_| self.session == Some(session));
        copy.map(|copy| copy.frontier.join(frontier)).is_some()
    }

    /// Ends a session. Reports count again from here on.
    pub(super) fn close(&mut self, session: u64) {
        if self.session == Some(session) {
            self.session = None;
            if std::mem::take(&mut self.reported_meanwhile) {
                self.use_report();
            }
        }
    }

    /// Takes a report that `peer` delivered. Returns whether the report or its delivery by this peer is new.
    pub(super) fn receive(&mut self, report: Arc<SiteReport>, peer: &ClusterId) -> bool {
        match &mut self.received {
            Some(known) if known.report.as_of > report.as_of => return false,
            Some(known) if known.report.as_of == report.as_of => return known.via.insert(peer.clone()),
            _ => {}
        }
        self.received = Some(ReceivedReport { report, via: BTreeSet::from([peer.clone()]) });
        if self.session.is_some() {
            self.reported_meanwhile = true;
        } else {
            self.use_report();
        }
        true
    }

    fn use_report(&mut self) {
        let Some(ReceivedReport { report, .. }) = &self.received else { return };
        match &mut self.copy {
            // The last acknowledgement may be newer than the report.
            Some(copy) if copy.continues(&report.copy) => copy.frontier.join(&report.copy.frontier),
            // A relay delivered a report from before the run that sent the Welcome.
            Some(copy) if report.as_of < copy.run => {}
            _ => self.copy = Some(report.copy.clone()),
        }
    }
}
