//! [`SinkRisks`]: the losses that a sink cannot rule out, in a register. All sites that have the sink store them, so that
//! the reports outlast restarts and takeovers.
//!
//! Older releases know no causes, and show the text that they receive. A finding therefore has its message and its remedy
//! as facts, and its *kind*, under which all releases store and exchange it, as its subject.

use super::causes::{FULL_REPORT, MISSED_DELETES, OTHER_LOSS, OTHER_NOTICE, SHARED_ROW};
use crate::health::{
    Cause, Facts, Finding, FindingId, FindingRegister, HealthProblem, ProblemSeverity, ProblemSubject,
};

/// Starts the kind of a record that is only a notice.
const NOTICE: &str = "notice:";
/// Starts the kind of [`FULL_REPORT`].
const UNSHARED_BY: &str = "unshared_by_";
/// Takes the place of the remedy in a risk that was accepted singly. Unlike `sinks accept`, that leaves the evidence in
/// the sink's state.
const ACCEPTED: &str = "accepted";
/// A revision above this is a time in milliseconds. A lower one only counts how often a report has begun or ended.
const EARLIEST_TIME: u64 = 1_000_000_000_000;

/// Returns the kind for a cause. `part` distinguishes several findings of one cause, and is usually empty.
pub(super) fn kind_of(cause: &Cause, part: &str) -> String {
    if cause.id == FULL_REPORT.id {
        return format!("{UNSHARED_BY}{part}");
    }
    let notice = if cause.kind.severity == ProblemSeverity::Notice { NOTICE } else { "" };
    format!("{notice}{}{}{part}", name_of(cause), if part.is_empty() { "" } else { ":" })
}

/// Returns the ID of a cause without the type of sink.
pub(super) fn name_of(cause: &Cause) -> &'static str {
    cause.id.split_once('.').map_or(cause.id, |(_, name)| name)
}

fn id_of(kind: &str) -> FindingId<'_> {
    let name = kind.trim_start_matches(NOTICE).split(':').next().unwrap_or_default();
    (if name.starts_with(UNSHARED_BY) { name_of(&FULL_REPORT) } else { name }, kind)
}

fn fact<'a>(finding: &'a Finding, name: &str) -> &'a str {
    finding.facts.get(name).map_or("", String::as_str)
}

/// Returns the message, without the sink that it starts with, and the remedy.
pub(super) fn text_of(cause: &Cause, sink: &ProblemSubject, facts: Facts<'_>) -> (String, String) {
    let (message, remedy) = cause.render(sink, facts);
    (message.split_once(") ").map_or(&*message, |(_, rest)| rest).replace(char::is_control, " "), remedy)
}

/// Describes a risk. One whose cause is not in the catalogue is shown with its stored remedy.
pub(super) fn problem_of(finding: &Finding, sink: &ProblemSubject, catalogue: &[&Cause]) -> HealthProblem {
    let other = if finding.subject.starts_with(NOTICE) { &OTHER_NOTICE } else { &OTHER_LOSS };
    let known = catalogue.iter().find(|cause| {
        name_of(cause) == finding.cause && cause.kind == other.kind && cause.message.starts_with("sink ")
    });
    let mut cause = *known.copied().unwrap_or(other);
    cause.message = other.message;
    let problem = finding.problem(Some(&cause), cause.kind, sink.clone());
    if finding.since_ms == 0 && finding.revision > EARLIEST_TIME {
        problem.since(finding.revision)
    } else {
        problem
    }
}

/// One finding for each kind of risk that the sink has had.
#[derive(Debug, Default)]
pub(super) struct SinkRisks(pub(super) FindingRegister);

impl SinkRisks {
    /// Returns whether [`merge`](Self::merge) understands all of a line.
    pub(super) fn is_intact(line: &str) -> bool {
        let fields: Vec<&str> = line.split_terminator('\t').collect();
        fields.chunks(4).all(|record| record.get(3).is_some_and(|revision| revision.parse::<u64>().is_ok()))
    }

    /// Records an occurrence, and returns whether there is something to store. A report that has begun keeps its text.
    pub(super) fn raise(&mut self, kind: &str, now_ms: u64, (message, remedy): (String, String)) -> bool {
        self.0.raise(id_of(kind), None, now_ms, &[("message", &message), ("remedy", &remedy)])
    }

    /// Like [`raise`](Self::raise), unless the risk is reported or was accepted singly.
    pub(super) fn recall(&mut self, kind: &str, describe: impl FnOnce() -> (String, String)) -> bool {
        let is_known = self.standing().any(|finding| finding.subject == kind);
        !is_known && self.raise(kind, 0, describe())
    }

    /// Returns the risks that are reported or were accepted singly.
    fn standing(&self) -> impl Iterator<Item = &Finding> {
        self.0.all().filter(|finding| finding.is_open || fact(finding, "remedy") == ACCEPTED)
    }

    /// Ends one report, unless the risk has occurred again since it was listed.
    pub(super) fn accept(&mut self, seen: &Finding) {
        if self.0.accept(seen.id(), seen.revision) {
            self.adopt(&seen.subject, "", ACCEPTED, seen.revision.saturating_add(1));
        }
    }

    /// Ends the risks of the selected kinds, whose evidence is gone.
    pub(super) fn resolve(&mut self, is_selected: impl Fn(&str) -> bool) {
        let ended: Vec<_> =
            self.standing().filter(|finding| is_selected(&finding.subject)).cloned().collect();
        for finding in ended {
            self.adopt(&finding.subject, "", "", finding.revision.saturating_add(1));
        }
    }

    /// Returns the records as one line, or `None` if there has never been a report.
    pub(super) fn encode(&self) -> Option<String> {
        line_of(self.0.all())
    }

    /// Like [`encode`](Self::encode), for other sites. Missed deletes concern this site's log, and a shared row names a
    /// key that a peer may have no right to read.
    pub(super) fn share(&mut self) -> Option<String> {
        // An operator may see these revisions on another site.
        self.0.list();
        let local = [&MISSED_DELETES, &SHARED_ROW].map(name_of);
        line_of(self.0.all().filter(|finding| !local.contains(&finding.cause.as_str())))
    }

    /// Adopts each encoded record that is newer than the known one of its kind.
    pub(super) fn merge(&mut self, line: &str) {
        let fields: Vec<&str> = line.split('\t').collect();
        for &[kind, message, remedy, revision] in fields.as_chunks::<4>().0 {
            let Ok(revision) = revision.parse::<u64>() else { continue };
            self.adopt(kind, message, remedy, revision);
        }
    }

    fn adopt(&mut self, kind: &str, message: &str, remedy: &str, revision: u64) {
        let mut finding = Finding::default();
        (finding.cause, finding.subject) = (id_of(kind).0.to_owned(), kind.to_owned());
        (finding.revision, finding.is_open) = (revision, !message.is_empty());
        finding.facts = [("message".into(), message.into()), ("remedy".into(), remedy.into())].into();
        self.0.merge([&finding]);
    }
}

fn line_of<'a>(findings: impl Iterator<Item = &'a Finding>) -> Option<String> {
    let record = |finding: &Finding| {
        let (message, remedy) = (fact(finding, "message"), fact(finding, "remedy"));
        format!("{}\t{message}\t{remedy}\t{}", finding.subject, finding.revision)
    };
    findings.map(record).reduce(|line, record| line + "\t" + &record)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sink::causes::{ALL, RESTORED};

    fn text(message: &str) -> (String, String) {
        (message.to_owned(), "reset".to_owned())
    }

    fn messages(risks: &mut SinkRisks) -> Vec<String> {
        risks.0.list().iter().map(|finding| fact(finding, "message").to_owned()).collect()
    }

    #[test]
    fn each_kind_of_risk_is_described_once_and_merged_separately() {
        let (mut owner, mut successor) = (SinkRisks::default(), SinkRisks::default());
        owner.recall("a", || text("first"));
        owner.recall("a", || panic!("described again"));
        successor.merge(&owner.share().unwrap());
        successor.resolve(|_| true);
        owner.recall("b", || text("second"));
        assert_eq!(messages(&mut owner), ["first", "second"]);

        // The operator has accepted only the risk that the successor knew.
        successor.merge(&owner.share().unwrap());
        owner.merge(&successor.share().unwrap());
        assert_eq!(messages(&mut successor), ["second"]);
        assert_eq!(messages(&mut owner), ["second"]);
    }

    #[test]
    fn old_evidence_does_not_reopen_an_accepted_risk_until_the_sink_is_reset() {
        let (mut owner, mut successor) = (SinkRisks::default(), SinkRisks::default());
        owner.recall("a", || text("first"));
        let seen = owner.0.list().remove(0);
        owner.accept(&seen);
        // An older release passes an ended record on without its remedy.
        for line in ["a\t\t\t2", &owner.share().unwrap(), "a\t\t\t2"] {
            successor.merge(line);
        }
        assert!(!successor.recall("a", || text("first")));
        assert!(owner.raise("a", 0, text("again")));
        successor.resolve(|_| true);
        assert!(successor.recall("a", || text("again")));
    }

    #[test]
    fn the_records_of_other_releases_keep_their_form_and_get_their_causes() {
        let line = "unshared_by_a\tm\tr\t1\tnew\tm\tr\t3\tnotice:new:x\tm\tr\t1\tnotice:restored\tm\tr\t1";
        let (mut risks, sink) = (SinkRisks::default(), ProblemSubject::of_tree("t").sink("out"));
        risks.merge(line);
        assert_eq!(risks.share().unwrap(), line);
        for (finding, cause) in risks.0.all().zip([&FULL_REPORT, &OTHER_LOSS, &OTHER_NOTICE, &RESTORED]) {
            let problem = problem_of(finding, &sink, ALL);
            assert!(problem.has_cause(cause) && problem.description == "sink out (t) m", "{problem:?}");
        }
        assert_eq!(
            [kind_of(&FULL_REPORT, "a"), kind_of(&RESTORED, "")],
            ["unshared_by_a", "notice:restored"]
        );
    }

    #[test]
    fn the_key_of_a_shared_row_stays_on_its_site() {
        let mut risks = SinkRisks::default();
        risks.raise(&kind_of(&SHARED_ROW, ""), 0, text("secret"));
        assert!(risks.encode().is_some() && risks.share().is_none());
    }
}
