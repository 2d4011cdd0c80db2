//! [`RiskRecord`]: a loss that a sink cannot rule out. All sites that have the sink store it, so that the report outlasts
//! restarts and takeovers.

/// Of two records the greater one applies, so a site that missed `sinks accept` cannot bring the report back.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RiskRecord {
    /// How often a report has begun or ended.
    revision: u64,
    /// The cause and the remedy.
    report: Option<(String, String)>,
}

impl RiskRecord {
    pub(super) fn report(&self) -> Option<(String, String)> {
        self.report.clone()
    }

    /// Begins or ends the report. One that has already begun keeps its text.
    pub(super) fn set(&mut self, report: Option<(String, String)>) {
        if self.report.is_some() != report.is_some() {
            *self = Self { revision: self.revision.saturating_add(1), report };
        }
    }

    /// Returns the record as one line, or `None` if there has never been a report.
    pub(super) fn encode(&self) -> Option<String> {
        match &self.report {
            Some((cause, remedy)) => Some(format!("{}\t{cause}\t{remedy}", self.revision)),
            None => (self.revision > 0).then(|| self.revision.to_string()),
        }
    }

    /// Adopts an encoded record if it is greater.
    pub(super) fn merge(&mut self, line: &str) {
        let (revision, text) = line.split_once('\t').unwrap_or((line, ""));
        let Ok(revision) = revision.parse::<u64>() else { return };
        let report = text.split_once('\t').map(|(cause, remedy)| (cause.to_owned(), remedy.to_owned()));
        let other = Self { revision, report };
        if other > *self {
            *self = other;
        }
    }
}
