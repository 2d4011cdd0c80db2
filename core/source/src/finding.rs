//! [`SourceFinding`]: a possible loss or a notice that follows from what a source has stored.

use std::collections::BTreeMap;

use tidewire_core::health::{Cause, Facts, Finding, HealthProblem, ProblemSubject};

use crate::runner::SourceShared;

/// A cause with its facts. The evidence commits with the position, so it outlasts restarts and takeovers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceFinding {
    /// Its message starts with `source {source} ({tree}):`.
    pub cause: &'static Cause,
    facts: BTreeMap<String, String>,
    occurrence: u64,
}

impl SourceFinding {
    /// Creates a finding. Its ID changes whenever its facts do.
    pub fn new(cause: &'static Cause, facts: Facts<'_>) -> Self {
        Self {
            cause,
            occurrence: 0,
            facts: facts.iter().map(|(name, value)| ((*name).to_owned(), value.to_string())).collect(),
        }
    }

    /// Sets a number that differs each time the loss occurs, so that an earlier ID does not accept a later loss.
    #[must_use]
    pub fn with_occurrence(self, occurrence: u64) -> Self {
        Self { occurrence, ..self }
    }

    pub(crate) fn problem(&self, source: &SourceShared) -> HealthProblem {
        let mut finding = Finding::default();
        finding.revision = self.occurrence;
        for (name, value) in &self.facts {
            finding.subject.extend([value.as_str(), "\n"]);
            finding.facts.insert(name.clone(), source.complete_advice(value));
        }
        let subject = ProblemSubject::of_tree(&source.host.tree().identity().tree).source(&source.name);
        finding.problem(Some(self.cause), self.cause.kind, subject)
    }
}
