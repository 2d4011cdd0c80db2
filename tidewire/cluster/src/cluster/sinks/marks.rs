//! Passes what the resolved marks of sinks have promised from owners to their standbys. A late write is then also noticed
//! after a takeover.

use std::time::Duration;

use tidewire_core::error::Error;
use tidewire_core::id::{Lsn, SinkName};
use tidewire_core::reports::attachments;
use tidewire_core::sink::{Findings, OwnerStatus, SinkRole};
use tidewire_core::tree::Tree;
use tokio::time::Instant;

use super::Sinks;

/// The attachment to a site's report. Each line has the name of a sink that the site owns, a tab and its closed times.
const ATTACHMENT: &str = attachments::MARKS.name;
/// The longest time between two reports about an idle tree.
const LONGEST_PAUSE: Duration = Duration::from_hours(1);

/// Doubles the pause between reports while a tree with mailboxes is idle. Its marks still advance, and each report costs mail.
pub(super) struct ReportPace {
    /// The end of the log and the number of reported sinks.
    state: (Lsn, usize),
    idle_since: Instant,
    due: Instant,
}

/// On the owner of a sink, returns the line for this site's report. On a standby, adopts the owner's line.
pub(super) fn exchange_marks(
    tree: &Tree,
    sink: &SinkName,
    status: &OwnerStatus,
    findings: &Findings,
) -> Option<String> {
    if status.role != SinkRole::Standby {
        return findings.closed_times().map(|times| format!("{sink}\t{times}\n"));
    }
    if let Some(line) = tree.reports().attached_line(&status.owner.site, ATTACHMENT, sink.as_str()) {
        findings.inherit(&line);
    }
    None
}

impl Sinks {
    fn is_report_due(&self, tree: &Tree, sinks: usize) -> bool {
        let (name, state, now) = (&tree.identity().tree, (tree.bounds().next, sinks), Instant::now());
        let mut paces = self.gaps.report_paces.lock();
        let earlier = paces.remove(name).filter(|pace| pace.state == state);
        let mut pace = earlier.unwrap_or(ReportPace { state, idle_since: now, due: now });
        let is_due = now >= pace.due;
        if is_due {
            pace.due = now + LONGEST_PAUSE.min(now - pace.idle_since);
        }
        if sinks > 0 {
            paces.insert(name.clone(), pace);
        }
        is_due
    }

    /// Puts the lines of all sinks of a tree into this site's report, if that is due or has failed before.
    pub(super) fn attach_marks(&self, tree: &Tree, lines: &[String]) -> Result<(), Error> {
        if !self.is_report_due(tree, lines.len()) && self.links.uses_mailboxes(tree) {
            return Ok(());
        }
        tree.reports().attach_bytes(ATTACHMENT, lines.concat().into()).inspect_err(|_| {
            self.gaps.report_paces.lock().remove(&tree.identity().tree);
        })
    }
}
