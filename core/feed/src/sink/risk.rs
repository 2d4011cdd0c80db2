//! [`SinkRisks`]: the losses that a sink cannot rule out. All sites that have the sink store them, so that the reports
//! outlast restarts and takeovers.

use crate::small_map::SmallMap;

/// Starts the kind of a record that is only a notice.
pub(super) const NOTICE: &str = "notice:";

/// Of two records the greater one applies, so a site that missed `sinks accept` cannot bring the report back.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct RiskRecord {
    /// How often a report has begun or ended.
    revision: u64,
    /// The cause and the remedy.
    report: Option<(String, String)>,
}

impl RiskRecord {
    fn set(&mut self, report: Option<(String, String)>) {
        *self = Self { revision: self.revision.saturating_add(1), report };
    }
}

/// One record for each kind of risk that the sink has had.
#[derive(Debug, Default)]
pub(super) struct SinkRisks(SmallMap<String, RiskRecord>);

impl SinkRisks {
    /// Returns the cause and the remedy of each current risk.
    pub(super) fn reports(&self) -> impl Iterator<Item = &(String, String)> {
        self.0
            .iter()
            .filter(|(kind, _)| !kind.starts_with(NOTICE))
            .filter_map(|(_, record)| record.report.as_ref())
    }

    /// Returns the kind, the cause and the advice of each current notice.
    pub(super) fn notices(&self) -> impl Iterator<Item = (String, (String, String))> {
        self.0.iter().filter_map(|(kind, record)| {
            Some((kind.strip_prefix(NOTICE)?.to_owned(), record.report.clone()?))
        })
    }

    /// Returns whether [`merge`](Self::merge) understands all of a line.
    pub(super) fn is_intact(line: &str) -> bool {
        let fields: Vec<&str> = line.split_terminator('\t').collect();
        fields.chunks(4).all(|record| record.get(3).is_some_and(|revision| revision.parse::<u64>().is_ok()))
    }

    /// Begins a report. One that has already begun keeps its text.
    pub(super) fn note(&mut self, kind: &str, describe: impl FnOnce() -> (String, String)) {
        if self.0.get(kind).is_none_or(|record| record.report.is_none()) {
            self.0.entry(kind.to_owned()).or_default().set(Some(describe()));
        }
    }

    /// Ends one report.
    pub(super) fn end(&mut self, kind: &str) {
        if let Some(record) = self.0.get_mut(kind).filter(|record| record.report.is_some()) {
            record.set(None);
        }
    }

    /// Ends all reports.
    pub(super) fn dismiss(&mut self) {
        for record in self.0.values_mut().filter(|record| record.report.is_some()) {
            record.set(None);
        }
    }

    /// Returns the records as one line, or `None` if there has never been a report.
    pub(super) fn encode(&self) -> Option<String> {
        let mut records = Vec::new();
        for (kind, record) in &self.0 {
            let (cause, remedy) = record.report.clone().unwrap_or_default();
            records.push(format!("{kind}\t{cause}\t{remedy}\t{}", record.revision));
        }
        (!records.is_empty()).then(|| records.join("\t"))
    }

    /// Adopts each encoded record that is greater than the known one of its kind.
    pub(super) fn merge(&mut self, line: &str) {
        let fields: Vec<&str> = line.split('\t').collect();
        for &[kind, cause, remedy, revision] in fields.as_chunks::<4>().0 {
            let Ok(revision) = revision.parse::<u64>() else { continue };
            let report = (!cause.is_empty()).then(|| (cause.to_owned(), remedy.to_owned()));
            let (known, other) =
                (self.0.entry(kind.to_owned()).or_default(), RiskRecord { revision, report });
            if other > *known {
                *known = other;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn causes(risks: &SinkRisks) -> Vec<&str> {
        risks.reports().map(|(cause, _)| cause.as_str()).collect()
    }

    #[test]
    fn each_kind_of_risk_is_described_once_and_merged_separately() {
        let (mut owner, mut successor, mut described) = (SinkRisks::default(), SinkRisks::default(), 0);
        for _ in 0..2 {
            owner.note("a", || {
                described += 1;
                ("first".to_owned(), "reset".to_owned())
            });
        }
        assert_eq!(described, 1);
        successor.merge(&owner.encode().unwrap());
        successor.dismiss();
        owner.note("b", || ("second".to_owned(), "reset".to_owned()));
        assert_eq!(causes(&owner), ["first", "second"]);

        // The operator has accepted only the risk that the successor knew.
        successor.merge(&owner.encode().unwrap());
        owner.merge(&successor.encode().unwrap());
        assert_eq!(causes(&successor), ["second"]);
        assert_eq!(causes(&owner), ["second"]);
    }
}
