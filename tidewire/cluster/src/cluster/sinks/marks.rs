//! Stores what the resolved marks of sinks have promised, and passes it from owners to their standbys. A late write is
//! then also noticed after a restart or a takeover. The risks that sinks report are stored and passed on with them.

use std::time::Duration;

use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, Lsn};
use tidewire_core::meta::MetaChange;
use tidewire_core::sink::{Findings, SinkRole, stored_promise_key};
use tidewire_core::tree::Tree;
use tokio::time::Instant;

use super::{SinkKey, Sinks};

/// The attachment to a site's report. Each line has the name of a sink that the site owns, a tab and its closed times.
const ATTACHMENT: &str = "marks";
/// The attachment with a line for each sink that has had a risk. Standbys send it too, because one may be a former owner.
const RISKS_ATTACHMENT: &str = "risks";
/// The longest time between two reports about an idle tree.
const LONGEST_PAUSE: Duration = Duration::from_hours(1);

/// Doubles the pause between reports while a tree is idle. Its marks still advance, and each report costs mail.
pub(super) struct ReportPace {
    /// The end of the log and the number of reported sinks.
    state: (Lsn, usize),
    idle_since: Instant,
    due: Instant,
}

/// Returns the rest of the line that begins with `start`, from an attachment to the report of `site`.
fn reported_line(tree: &Tree, site: &ClusterId, attachment: &str, start: &str) -> Option<String> {
    let report = tree.reports().site(site)?.report?;
    let text = String::from_utf8_lossy(report.attachments.get(attachment)?);
    text.lines().find_map(|line| line.strip_prefix(start)).map(str::to_owned)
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

    /// Applies `change` to the findings of a sink, and stores what is new about its marks.
    pub(super) async fn update_marks(
        &self,
        (tree, name): &SinkKey,
        change: impl FnOnce(&Findings),
    ) -> Result<(), Error> {
        let _one = self.gaps.storing_marks.lock().await;
        let Ok(handle) = self.handle(tree, name) else { return Ok(()) };
        let (findings, key) = (handle.findings(), stored_promise_key(tree, name));
        if !findings.is_loaded() {
            findings.load(&self.meta.get(&key).await?.unwrap_or_default());
        }
        change(findings);
        if let Some(text) = findings.unstored() {
            self.meta.commit(vec![MetaChange::put(key, text.clone())]).await?;
            findings.note_stored(text);
        }
        Ok(())
    }

    /// Stores the marks of a tree's sinks, and exchanges them with the other sites. The next call repeats what has failed.
    pub(super) async fn share_marks(&self, tree: &Tree) {
        let is_of_tree = |place: &&SinkKey| place.0 == tree.identity().tree;
        let places: Vec<SinkKey> = self.running.lock().keys().filter(is_of_tree).cloned().collect();
        let (mut lines, mut risks) = (Vec::<String>::new(), Vec::<String>::new());
        for place in places {
            let status = self.handle(&place.0, &place.1).ok().and_then(|handle| handle.ownership());
            let start = format!("{}\t", place.1);
            let exchange = |findings: &Findings| {
                let Some(status) = status else { return };
                if status.role != SinkRole::Standby {
                    lines.extend(findings.closed_times().map(|times| format!("{start}{times}\n")));
                } else if let Some(line) = reported_line(tree, &status.owner.site, ATTACHMENT, &start) {
                    findings.inherit(&line);
                }
                let sites = status.standbys.iter().chain([&status.owner.site]);
                for site in sites.filter(|site| **site != tree.identity().cluster) {
                    if let Some(line) = reported_line(tree, site, RISKS_ATTACHMENT, &start) {
                        findings.merge_risk(&line);
                    }
                }
                risks.extend(findings.risk_line().map(|risk| format!("{start}{risk}\n")));
            };
            if let Err(error) = self.update_marks(&place, exchange).await {
                tracing::debug!(tree = %place.0, sink = %place.1, %error, "cannot store the marks of a sink");
            }
        }
        if let Err(error) = tree.reports().attach_bytes(RISKS_ATTACHMENT, risks.concat().into()) {
            tracing::debug!(tree = %tree.identity().tree, %error, "cannot report the risks of sinks");
        }
        if self.is_report_due(tree, lines.len())
            && let Err(error) = tree.reports().attach_bytes(ATTACHMENT, lines.concat().into())
        {
            tracing::debug!(tree = %tree.identity().tree, %error, "cannot report the marks of sinks");
        }
    }
}
