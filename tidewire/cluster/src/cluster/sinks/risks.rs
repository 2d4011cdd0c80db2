//! Passes the risks of a sink between its sites, so that health still reports them after a takeover. A risk is a loss that
//! the sink cannot rule out.

use tidewire_core::error::Error;
use tidewire_core::id::SinkName;
use tidewire_core::reports::attachments;
use tidewire_core::sink::{Findings, OwnerStatus};
use tidewire_core::tree::Tree;

use super::Sinks;
use crate::status::{HealthProblem, ProblemSubject, causes};

/// The attachment with a line for each sink that has had a risk. Standbys send it too, because one may be a former owner.
const ATTACHMENT: &str = attachments::RISKS.name;

/// Adopts the risks that the sink's other sites report, and returns the line for this site's report.
pub(super) fn exchange_risks(
    tree: &Tree,
    sink: &SinkName,
    status: &OwnerStatus,
    findings: &Findings,
) -> Option<String> {
    let sites = status.standbys.iter().chain([&status.owner.site]);
    for site in sites.filter(|site| **site != tree.identity().cluster) {
        if let Some(line) = tree.reports().attached_line(site, ATTACHMENT, sink.as_str()) {
            findings.merge_risks(&line);
        }
    }
    findings.risk_line().map(|risks| format!("{sink}\t{risks}\n"))
}

/// Puts the lines of all sinks of a tree into this site's report.
pub(super) fn attach_risks(tree: &Tree, lines: &[String]) -> Result<(), Error> {
    tree.reports().attach_bytes(ATTACHMENT, lines.concat().into())
}

impl Sinks {
    /// Returns a health problem for each sink whose risks or marks could not be stored or shared. Standbys report this too.
    pub(super) fn unsaved_risk_problems(&self) -> Vec<HealthProblem> {
        let (failures, mut problems) = (self.gaps.unsaved_findings.lock().clone(), Vec::new());
        for ((tree, name), failure) in &failures {
            let Ok(handle) = self.handle(tree, name) else { continue };
            let risks = handle.findings().risk_line().map(|_| "possible losses");
            if let Some(what) = risks.or_else(|| handle.findings().closed_times().map(|_| "resolved marks")) {
                let subject = ProblemSubject::of_tree(tree).sink(name);
                problems.push(
                    causes::delivery::UNSAVED_RECORD
                        .problem(subject, &[("what", &what), ("failure", failure)]),
                );
            }
        }
        problems
    }
}
