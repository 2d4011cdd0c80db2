//! Selects the health problems of a site by kind and subject. No test recognizes a problem by its wording.

use tidewire_cluster::Cluster;
use tidewire_cluster::status::{HealthProblem, ProblemKind, ProblemSubject, problem_kinds};

use crate::site::TREE;

/// Matches the problems that have one of several kinds, and a subject with certain parts.
#[derive(Clone)]
pub struct ProblemFilter {
    kinds: Vec<ProblemKind>,
    subject: ProblemSubject,
}

impl ProblemFilter {
    /// Matches the problems of these kinds, whatever they are about.
    pub fn any_of(kinds: &[ProblemKind]) -> Self {
        Self { kinds: kinds.to_vec(), subject: ProblemSubject::site() }
    }

    /// Matches the problems of one kind whose subject includes `subject`.
    pub fn of(kind: ProblemKind, subject: ProblemSubject) -> Self {
        Self::from(kind).about(subject)
    }

    /// Matches only problems whose subject includes `subject`.
    #[must_use]
    pub fn about(self, subject: ProblemSubject) -> Self {
        Self { subject, ..self }
    }

    /// Matches a refused or stalled link of the simulation's tree with this peer, in either direction.
    pub fn link(peer: &str) -> Self {
        Self::any_of(&[problem_kinds::LINK_REFUSED, problem_kinds::LINK_STALLED])
            .about(ProblemSubject::of_tree(TREE).peer(peer))
    }

    /// Matches every problem with the delivery of this sink of the simulation's tree.
    pub fn sink(name: &str) -> Self {
        let kinds = [
            problem_kinds::SINK_FAILING,
            problem_kinds::SINK_HALTED,
            problem_kinds::SINK_STALLED,
            problem_kinds::SINK_UNRESPONSIVE,
            problem_kinds::SINK_WAITING,
            problem_kinds::SINK_OWNER_UNREACHABLE,
            problem_kinds::SINK_LACKS_REPLICAS,
            problem_kinds::SINK_DEAD_LETTERS,
        ];
        Self::any_of(&kinds).about(ProblemSubject::of_tree(TREE).sink(name))
    }

    /// Matches every problem with this consumer of the simulation's tree.
    pub fn consumer(name: &str) -> Self {
        let kinds = [
            problem_kinds::CONSUMER_PAUSED,
            problem_kinds::CONSUMER_STALLED,
            problem_kinds::CONSUMER_FAILING,
            problem_kinds::CONSUMER_HOME_SEALED,
            problem_kinds::CONSUMER_ITEM_FAILING,
            problem_kinds::CONSUMER_POSITION_LOST,
            problem_kinds::WEBHOOK_FAILING,
        ];
        Self::any_of(&kinds).about(ProblemSubject::of_tree(TREE).consumer(name))
    }

    /// Returns whether the filter selects this problem.
    pub fn matches(&self, problem: &HealthProblem) -> bool {
        self.kinds.iter().any(|kind| problem.is_about(*kind, &self.subject))
    }
}

impl From<ProblemKind> for ProblemFilter {
    fn from(kind: ProblemKind) -> Self {
        Self::any_of(&[kind])
    }
}

impl std::fmt::Debug for ProblemFilter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names: Vec<&str> = self.kinds.iter().map(|kind| kind.name).collect();
        write!(f, "{} about {:?}", names.join(" or "), self.subject)
    }
}

/// Questions about the current problems of a site.
pub trait ProblemQueries {
    /// Returns the problems that match.
    fn problems_like(&self, filter: impl Into<ProblemFilter>) -> Vec<HealthProblem>;

    /// Returns whether any problem matches.
    fn has_problem(&self, filter: impl Into<ProblemFilter>) -> bool {
        !self.problems_like(filter).is_empty()
    }

    /// Returns the text of the problems that match, one on each line, for a test of their causes or their advice.
    fn problem_text(&self, filter: impl Into<ProblemFilter>) -> String {
        self.problems_like(filter).iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
    }

    /// Fails unless a problem matches and its text contains all `parts`.
    #[track_caller]
    fn demand_problem(&self, filter: impl Into<ProblemFilter>, parts: &[&str]);
}

impl ProblemQueries for Cluster {
    fn problems_like(&self, filter: impl Into<ProblemFilter>) -> Vec<HealthProblem> {
        let filter = filter.into();
        self.problems().into_iter().filter(|problem| filter.matches(problem)).collect()
    }

    fn demand_problem(&self, filter: impl Into<ProblemFilter>, parts: &[&str]) {
        let (filter, problems) = (filter.into(), self.problems());
        let mut texts = problems.iter().filter(|problem| filter.matches(problem)).map(ToString::to_string);
        assert!(
            texts.any(|text| parts.iter().all(|part| text.contains(part))),
            "site {} has no problem {filter:?} that says {parts:?}: {problems:#?}",
            self.id()
        );
    }
}
