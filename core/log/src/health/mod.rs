//! [`HealthProblem`]: something that needs an operator's attention, as reported by the component that has it.
//!
//! A site collects the problems of its components, and derives its health and its readiness from them. Programs
//! recognize a problem by its kind and its subject. Its wording is meant for people, and may change.

mod cause;
pub mod problem_kinds;
mod register;

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::cause::{Cause, CauseId, Ending, Facts};
pub use self::register::{Finding, FindingId, FindingRegister};
pub use crate::causes;

/// How a problem affects the health of a site. Ordered from least to most severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ProblemSeverity {
    /// The problem does not change the site's health, and is not among its health reasons.
    Notice,
    /// The site is serving, but something needs attention.
    Degraded,
    /// The site cannot accept writes.
    Failing,
}

/// A class of problems with a stable name, and the effect that they have. Each kind is declared once, as a constant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct ProblemKind {
    /// The name in `snake_case`, which never changes.
    pub name: &'static str,
    /// The effect on the site's health.
    pub severity: ProblemSeverity,
    /// Whether such a problem keeps the site from being ready.
    pub blocks_readiness: bool,
}

impl ProblemKind {
    /// Declares a kind. It keeps the site from being ready only if it is [`Failing`](ProblemSeverity::Failing).
    pub const fn new(name: &'static str, severity: ProblemSeverity) -> Self {
        Self { name, severity, blocks_readiness: matches!(severity, ProblemSeverity::Failing) }
    }

    /// Makes this kind keep the site from being ready, whatever its severity.
    #[must_use]
    pub const fn blocking_readiness(self) -> Self {
        Self { blocks_readiness: true, ..self }
    }
}

/// Declares each part of a subject once, as a field and as the method that sets it.
macro_rules! problem_subject {
    ($($(#[$doc:meta])* $part:ident,)*) => {
        /// What a problem is about. Only the parts that apply are set, and none is set for the site as a whole.
        #[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
        #[non_exhaustive]
        pub struct ProblemSubject {
            $(
                $(#[$doc])*
                #[serde(default, skip_serializing_if = "Option::is_none")]
                pub $part: Option<String>,
            )*
        }

        impl ProblemSubject {
            $(
                #[doc = concat!("Sets the field `", stringify!($part), "`.")]
                #[must_use]
                pub fn $part(self, name: impl fmt::Display) -> Self {
                    Self { $part: Some(name.to_string()), ..self }
                }
            )*

            /// Returns the name and the value of each part that is set.
            pub fn parts(&self) -> impl Iterator<Item = (&'static str, &str)> {
                [$(self.$part.as_deref().map(|value| (stringify!($part), value))),*].into_iter().flatten()
            }

            /// Returns whether every part that is set in `other` has the same value here.
            pub fn includes(&self, other: &Self) -> bool {
                $((other.$part.is_none() || self.$part == other.$part))&&*
            }
        }
    };
}

problem_subject! {
    /// The name of a tree.
    tree,
    /// The id of another site.
    peer,
    /// The direction of the link with the peer, as seen from this site: `send` or `receive`.
    direction,
    /// The id of the site whose writes are affected.
    origin,
    /// The name of a sink.
    sink,
    /// The name of a source.
    source,
    /// The name of a consumer.
    consumer,
    /// The path of a stream.
    stream,
    /// The name of a node of this site.
    node,
    /// The name of anything else, such as a store, a certificate or a task.
    component,
}

impl ProblemSubject {
    /// Returns the subject that stands for the whole site. The other methods narrow it down.
    pub fn site() -> Self {
        Self::default()
    }

    /// Returns the subject that stands for a tree.
    pub fn of_tree(name: impl fmt::Display) -> Self {
        Self::site().tree(name)
    }
}

/// Something that needs an operator's attention. It is displayed as its health reason: the description, then the advice.
///
/// # Examples
///
/// ```
/// # use tidewire_core_log::health::{HealthProblem, ProblemKind, ProblemSeverity, ProblemSubject};
/// const EXPORT_FAILING: ProblemKind = ProblemKind::new("export_failing", ProblemSeverity::Degraded);
///
/// let problem = HealthProblem::new(EXPORT_FAILING, ProblemSubject::of_tree("orders"), "the disk is full")
///     .with_advice("free some space");
/// assert!(problem.is(EXPORT_FAILING));
/// assert_eq!(problem.to_string(), "the disk is full; free some space");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct HealthProblem {
    /// The name of the problem's [`ProblemKind`]. Later versions add kinds.
    pub kind: String,
    /// What `tidewire problems accept` takes. A further occurrence of a loss has another ID. Empty from older releases.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// The ID of the problem's [`Cause`]. `None` from older releases, and for the kinds that a program declares.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// What the problem is about.
    pub subject: ProblemSubject,
    /// The effect on the site's health. It is that of the kind, unless the work that a notice describes is stuck.
    pub severity: ProblemSeverity,
    /// Whether the problem keeps the site from being ready.
    pub blocks_readiness: bool,
    /// When the problem began or was first seen, in milliseconds since the Unix epoch. Zero until it is
    /// [`dated`](Self::dated), which a site does before it reports a problem.
    pub since_ms: u64,
    /// What is wrong, where, and why.
    pub description: String,
    /// What to do about it. `None` if there is nothing to do, or if the cause in the description already says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// The commands that the advice names, in its order. Words in capitals are for the operator to fill in.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<String>,
    /// How long the problem had lasted when it was described. Components measure durations, and most have no wall clock.
    #[serde(skip)]
    lasted: Duration,
}

impl HealthProblem {
    /// Describes a problem, which has the severity of its kind.
    pub fn new(kind: ProblemKind, subject: ProblemSubject, description: impl Into<String>) -> Self {
        Self {
            kind: kind.name.to_owned(),
            id: problem_id(kind.name, &subject, 0),
            cause: None,
            actions: Vec::new(),
            subject,
            severity: kind.severity,
            blocks_readiness: kind.blocks_readiness,
            since_ms: 0,
            description: description.into(),
            advice: None,
            lasted: Duration::ZERO,
        }
    }

    /// Adds what to do about the problem.
    #[must_use]
    pub fn with_advice(self, advice: impl Into<String>) -> Self {
        let advice = advice.into();
        let quoted = advice.split('`').skip(1).step_by(2);
        let actions = quoted.filter(|text| text.starts_with("tidewire ")).map(str::to_owned).collect();
        Self { advice: Some(advice), actions, ..self }
    }

    /// Names the cause, which this version need not know, and derives the ID from it, the subject and the revision.
    #[must_use]
    pub fn caused_by(self, cause: &str, revision: u64) -> Self {
        Self { id: problem_id(cause, &self.subject, revision), cause: Some(cause.to_owned()), ..self }
    }

    /// Returns whether the problem has this cause.
    pub fn has_cause(&self, cause: &Cause) -> bool {
        self.cause.as_deref() == Some(cause.id)
    }

    /// Records how long the problem has lasted so far, if the component knows that.
    #[must_use]
    pub fn lasting(self, lasted: Duration) -> Self {
        Self { lasted, ..self }
    }

    /// Records when the problem began, if the component knows that as a time of the wall clock.
    #[must_use]
    pub fn since(self, since_ms: u64) -> Self {
        Self { since_ms, ..self }
    }

    /// Sets the start time, unless it is set, to `now_ms` minus the time that the problem has [lasted](Self::lasting).
    #[must_use]
    pub fn dated(self, now_ms: u64) -> Self {
        let lasted_ms = u64::try_from(self.lasted.as_millis()).unwrap_or(u64::MAX);
        let since_ms = if self.since_ms == 0 { now_ms.saturating_sub(lasted_ms) } else { self.since_ms };
        Self { since_ms, lasted: Duration::ZERO, ..self }
    }

    /// Returns whether the problem is of this kind.
    pub fn is(&self, kind: ProblemKind) -> bool {
        self.kind == kind.name
    }

    /// Returns whether the problem is of this kind, and its subject [includes](ProblemSubject::includes) `subject`.
    pub fn is_about(&self, kind: ProblemKind, subject: &ProblemSubject) -> bool {
        self.is(kind) && self.subject.includes(subject)
    }
}

/// Ten hexadecimal digits, which are the same after a restart and on every node.
fn problem_id(cause: &str, subject: &ProblemSubject, revision: u64) -> String {
    let parts = subject.parts().flat_map(|(name, value)| [name, value]);
    let identity = parts.chain([cause]).collect::<Vec<_>>().join("\n");
    format!("{:010x}", xxhash_rust::xxh3::xxh3_64_with_seed(identity.as_bytes(), revision) >> 24)
}

impl fmt::Display for HealthProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.description)?;
        self.advice.as_ref().map_or(Ok(()), |advice| write!(f, "; {advice}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOW: ProblemKind = ProblemKind::new("slow", ProblemSeverity::Degraded);
    const BROKEN: ProblemKind = ProblemKind::new("broken", ProblemSeverity::Failing);

    fn problem(kind: ProblemKind) -> HealthProblem {
        HealthProblem::new(kind, ProblemSubject::of_tree("orders").peer("us"), "it is stuck")
    }

    #[test]
    fn a_problem_blocks_readiness_if_it_is_failing_or_its_kind_says_so() {
        let blocks = [SLOW, SLOW.blocking_readiness(), BROKEN].map(|kind| problem(kind).blocks_readiness);
        assert_eq!(blocks, [false, true, true]);
    }

    #[test]
    fn a_problem_is_dated_once_and_from_what_its_component_knows() {
        assert_eq!(problem(SLOW).dated(9_000).since_ms, 9_000);
        assert_eq!(problem(SLOW).since(500).dated(9_000).since_ms, 500);
        let lasting = problem(SLOW).lasting(Duration::from_secs(2));
        assert_eq!(lasting.dated(9_000).dated(20_000), problem(SLOW).since(7_000));
    }

    #[test]
    fn a_problem_is_selected_by_its_kind_and_any_parts_of_its_subject() {
        let (problem, site) = (problem(SLOW), ProblemSubject::site);
        assert!(problem.is_about(SLOW, &site()) && problem.is_about(SLOW, &site().peer("us")));
        assert!(!problem.is_about(BROKEN, &site()));
        assert!(!problem.is_about(SLOW, &site().peer("eu")) && !problem.is_about(SLOW, &site().sink("us")));
    }
}
