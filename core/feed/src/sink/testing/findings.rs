//! Summaries of a sink's [`Findings`] for assertions.

use crate::health::{Cause, HealthProblem, ProblemSeverity};
use crate::sink::Findings;
use crate::sink::causes::OTHER_LOSS;

impl Findings {
    /// Returns the joined descriptions and the joined advice of all possible losses, if there are any.
    pub fn gap(&self) -> Option<(String, String)> {
        let losses = self.problems(&[]).into_iter().filter(|problem| problem.has_cause(&OTHER_LOSS));
        let texts = losses.map(|problem| (problem.description, problem.advice.unwrap_or_default()));
        texts.reduce(|all, next| (all.0 + "; " + &next.0, all.1 + "; " + &next.1))
    }

    /// Returns the standing and the stored notices.
    pub fn notices(&self) -> Vec<HealthProblem> {
        let all = self.problems(&[]).into_iter().chain(self.standing_notices());
        all.filter(|problem| problem.severity == ProblemSeverity::Notice).collect()
    }

    /// Returns whether anything with this cause is reported.
    pub fn reports(&self, cause: &Cause) -> bool {
        self.problems(&[cause]).iter().chain(&self.standing_notices()).any(|problem| problem.has_cause(cause))
    }
}
