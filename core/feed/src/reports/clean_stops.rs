//! [`CleanStops`]: the owners of sinks that have shut down cleanly, and are not known to have run since. Does no I/O.
//!
//! An owner marks its last report once its sinks have stopped. They cannot have delivered a write that this report does not
//! list, so a successor that has all those writes need not doubt the destination. A successor may take over much later, so
//! this knowledge outlasts the report, which a seal or a restart discards.

use std::collections::BTreeMap;

use super::attachments;
use super::report::SiteReport;
use crate::causal::{VersionVector, Watermarks};
use crate::id::{ClusterId, Hlc, OriginTag};

pub(super) const ATTACHMENT: &str = attachments::SINK_STATES.name;
/// The key of the line that marks a last report. No sink can have this name.
pub(super) const STOPPED: &str = "/stopped";

/// The latest known run of each site that has ever announced a clean stop.
#[derive(Clone, PartialEq, prost::Message)]
pub struct CleanStops {
    #[prost(btree_map = "string, message", tag = "1")]
    runs: BTreeMap<String, LatestRun>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct LatestRun {
    /// When the site opened the tree. Reports of earlier runs are ignored, because a relay may still pass them on.
    #[prost(fixed64, tag = "1")]
    run: u64,
    #[prost(bool, tag = "2")]
    has_stopped: bool,
    /// The newest write that the site had when it stopped, by origin.
    #[prost(btree_map = "fixed64, fixed64", tag = "3")]
    newest: BTreeMap<u64, u64>,
}

impl SiteReport {
    /// Returns whether the site made this report during a shutdown, after its sinks had stopped.
    pub(super) fn is_last(&self) -> bool {
        self.attachments.get(ATTACHMENT).is_some_and(|text| {
            text.split(|byte| *byte == b'\n').any(|line| line.starts_with(STOPPED.as_bytes()))
        })
    }
}

impl CleanStops {
    /// Notes a report. `is_direct` says whether it came from its site, and not through a relay.
    pub(super) fn note_report(&mut self, report: &SiteReport, is_direct: bool) {
        self.note_run(&report.site, report.copy.run, is_direct);
        let (site, run) = (report.site.as_str(), report.copy.run.get());
        if report.is_last() && self.runs.get(site).is_none_or(|known| known.run == run) {
            let newest = report.newest.iter().map(|(origin, hlc)| (origin.get(), hlc.get())).collect();
            self.runs.insert(site.to_owned(), LatestRun { run, has_stopped: true, newest });
        }
    }

    /// Notes a sign of life, which voids the stop of another run.
    pub(super) fn note_run(&mut self, site: &ClusterId, run: Hlc, is_direct: bool) {
        let Some(known) = self.runs.get_mut(site.as_str()) else { return };
        // A later run has a lower number if the site was downgraded, or restored while its clock was behind.
        if run.get() > known.run || is_direct && known.has_stopped && run.get() != known.run {
            *known = LatestRun { run: run.get().max(known.run.saturating_add(1)), ..LatestRun::default() };
        }
    }

    /// Returns whether `site` has stopped cleanly, and a copy with this progress has every write that it had then.
    pub(crate) fn has_left_nothing(
        &self,
        site: &ClusterId,
        frontier: &VersionVector,
        held: &Watermarks,
    ) -> bool {
        let Some(stop) = self.runs.get(site.as_str()).filter(|known| known.has_stopped) else { return false };
        let newest: VersionVector =
            stop.newest.iter().map(|(origin, hlc)| (OriginTag::new(*origin), Hlc::new(*hlc))).collect();
        let mut here = VersionVector::default();
        for (origin, marks) in held.iter() {
            marks.iter().for_each(|(_, mark)| _ = here.raise(origin, mark.hlc));
        }
        // A later write shows that the site has run again, even if no report of that run is left.
        let has_run_again = here.get(site.tag()) > newest.get(site.tag());
        here.join(frontier);
        !has_run_again && here.covers(&newest)
    }
}
