//! The lines of a report in which sinks of change events tell their sources what they have delivered.

use std::fmt;
use std::sync::Arc;

use super::attachments;
use super::board::ReportBoard;
use super::report::SiteReport;
use crate::id::{ClusterId, SinkName};
use crate::limits::MAX_ATTACHMENT_BYTES;

/// The attachment with the lines. Older versions ignore a line whose key they do not look for.
const ATTACHMENT: &str = attachments::SINK_STATES.name;
/// The text that follows the name of the sink in the key of a line.
const KEY_SUFFIX: &str = "/blocks";
/// The word that follows the progress of a sink that may repeat events. Older versions ignore it.
pub(crate) const AT_LEAST_ONCE: &str = "at_least_once";

/// The words for the fields of [`EventNeeds`], which end a line. Older versions ignore them.
const EXACT: &str = "exact";
const TABLES: &str = "tables";

/// What a sink of change events asks of its source. A sink of release 0.6 asks for nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventNeeds {
    /// Whether it has the format `exact`.
    pub is_exact: bool,
    /// Whether its receivers keep tables. Those of an outbox need each row once and in order instead.
    pub keeps_tables: bool,
}

impl fmt::Display for EventNeeds {
    /// Writes each word after a space.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = [self.is_exact.then_some(EXACT), self.keeps_tables.then_some(TABLES)];
        words.into_iter().flatten().try_for_each(|word| write!(f, " {word}"))
    }
}

/// The last commit of a sink of change events on one site.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryReport {
    /// The name of the sink.
    pub sink: String,
    /// The site that reports it.
    pub site: ClusterId,
    /// The epoch in which that site owned the sink.
    pub epoch: u64,
    /// The sink's `BlockProgress` as text.
    pub progress: String,
    /// Whether the sink's site stores the progress, because its destination cannot.
    pub is_at_least_once: bool,
    /// Changes every few seconds while such a destination responds, but needs long for one block.
    pub heartbeat: u64,
    /// What the sink asks of the source.
    pub needs: EventNeeds,
}

/// Returns the name of the sink and the rest, if this is such a line.
fn split_line(line: &str) -> Option<(&str, &str)> {
    let (key, rest) = line.split_once('\t')?;
    Some((key.strip_suffix(KEY_SUFFIX)?, rest))
}

/// Returns a report for a peer that may read only some keys. The position of a copy contains the key of a row.
pub(super) fn without_deliveries(report: &Arc<SiteReport>) -> Arc<SiteReport> {
    let text =
        String::from_utf8_lossy(report.attachments.get(ATTACHMENT).map_or(&[][..], |bytes| &bytes[..]));
    let mut report = report.clone();
    if text.lines().any(|line| split_line(line).is_some()) {
        let others: Vec<&str> = text.lines().filter(|line| split_line(line).is_none()).collect();
        Arc::make_mut(&mut report).attachments.insert(ATTACHMENT.to_owned(), others.join("\n").into());
    }
    report
}

impl ReportBoard {
    /// Reports the progress of a sink that this site owns in `epoch`. Returns false if the report has no room for it.
    pub fn report_delivery(&self, sink: &SinkName, source: &str, epoch: u64, progress: &str) -> bool {
        let line = format!("{source} {epoch} {progress}");
        self.attach_line(ATTACHMENT, &format!("{sink}{KEY_SUFFIX}"), Some(&line), MAX_ATTACHMENT_BYTES)
    }

    pub(crate) fn withdraw_delivery(&self, sink: &SinkName) {
        self.attach_line(ATTACHMENT, &format!("{sink}{KEY_SUFFIX}"), None, MAX_ATTACHMENT_BYTES);
    }

    /// Returns the reports of all sites about the sinks of `source`. That of this site is always current.
    pub fn deliveries(&self, source: &str) -> Vec<DeliveryReport> {
        let mut found = Vec::new();
        for (site, attachment) in self.attachment_of_each_site(ATTACHMENT) {
            let parse = |line: &str| {
                let (sink, rest) = split_line(line)?;
                let mut words = rest.strip_prefix(source)?.strip_prefix(' ')?.split(' ');
                let (epoch, progress) = (words.next()?.parse().ok()?, words.next()?.to_owned());
                let has = |word| words.clone().any(|given| given == word);
                Some(DeliveryReport {
                    sink: sink.to_owned(),
                    site: site.clone(),
                    epoch,
                    progress,
                    is_at_least_once: has(AT_LEAST_ONCE),
                    heartbeat: words.clone().find_map(|count| count.parse().ok()).unwrap_or_default(),
                    needs: EventNeeds { is_exact: has(EXACT), keeps_tables: has(TABLES) },
                })
            };
            found.extend(String::from_utf8_lossy(&attachment).lines().filter_map(parse));
        }
        found
    }
}
