//! [`Cause`]: one reason for a health problem, declared once with its message, its remedy and its explanation.

use std::fmt::{Display, Write};
use std::time::Duration;

use super::{HealthProblem, ProblemKind, ProblemSubject};

/// The stable name of a [`Cause`], such as `kafka.moved_keys`.
pub type CauseId = &'static str;

/// The values of the placeholders in the message and the remedy of a [`Cause`], by name.
pub type Facts<'a> = &'a [(&'a str, &'a dyn Display)];

/// How the report of a [`Cause`] ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ending {
    /// As soon as its condition no longer holds.
    WithCondition,
    /// This long after its last occurrence.
    After(Duration),
    /// When an operator accepts it. A repair may also end it, but a restart does not.
    OnAccept,
}

/// One reason for a [`HealthProblem`]. A kind of problem has one or more causes, and each cause has one remedy.
///
/// The message and the remedy are templates. A placeholder such as `{tree}` stands for a fact of the occurrence, or
/// else for that part of its subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cause {
    /// The name, which never changes.
    pub id: CauseId,
    /// The kind of the problems that it causes.
    pub kind: ProblemKind,
    /// How a report ends.
    pub ends: Ending,
    /// Whether the last backup may have data that the site has lost, so that no new backup may replace it.
    pub protects_backup: bool,
    /// The kinds of problem that follow from this cause. They are left out if their subject includes this one's.
    pub explains: &'static [ProblemKind],
    /// What is wrong.
    pub message: &'static str,
    /// What to do about it. Commands are in backticks.
    pub remedy: &'static str,
    /// Why it happens, and what it means for the data, in Markdown.
    pub explanation: &'static str,
}

impl Cause {
    /// Returns a cause with the defaults that [`causes!`](crate::causes) starts from.
    #[doc(hidden)]
    pub const fn new(id: CauseId, kind: ProblemKind, explanation: &'static str) -> Self {
        let ends = Ending::WithCondition;
        Self { id, kind, ends, protects_backup: false, explains: &[], message: "", remedy: "", explanation }
    }

    /// Returns how long a report outlasts its last occurrence. That is zero unless a timer ends it.
    pub const fn reported_for(&self) -> Duration {
        if let Ending::After(duration) = self.ends { duration } else { Duration::ZERO }
    }

    /// Describes a current condition.
    pub fn problem(&self, subject: ProblemSubject, facts: Facts<'_>) -> HealthProblem {
        self.finding(subject, 0, facts)
    }

    /// Describes a possible loss. Each further occurrence must have another `revision`. That gives it another ID, so that
    /// an operator accepts only what they have seen.
    pub fn finding(&self, subject: ProblemSubject, revision: u64, facts: Facts<'_>) -> HealthProblem {
        let (description, mut advice) = self.render(&subject, facts);
        let problem = HealthProblem::new(self.kind, subject, description).caused_by(self.id, revision);
        if self.ends == Ending::OnAccept {
            _ = write!(advice, "; to end this report, run `tidewire problems accept {}`", problem.id);
        }
        problem.with_advice(advice)
    }

    /// Returns the message and the remedy with their placeholders filled in. One without a value is shown in capitals.
    pub fn render(&self, subject: &ProblemSubject, facts: Facts<'_>) -> (String, String) {
        (fill(self.message, subject, facts), fill(self.remedy, subject, facts))
    }
}

/// Values are not searched for placeholders, because they may contain keys.
fn fill(template: &str, subject: &ProblemSubject, facts: Facts<'_>) -> String {
    let (mut text, mut rest) = (String::new(), template);
    while let Some((before, after)) = rest.split_once('{')
        && let Some((name, after)) = after.split_once('}')
    {
        let fact = facts.iter().find(|(known, _)| *known == name).map(|(_, value)| value.to_string());
        let part = || subject.parts().find(|(known, _)| *known == name).map(|(_, value)| value.to_owned());
        text += before;
        text += &fact.or_else(part).unwrap_or_else(|| name.to_uppercase());
        rest = after;
    }
    text + rest
}

/// Declares each [`Cause`](crate::health::Cause) as a static, and lists them in `ALL`. The doc comment is the explanation.
///
/// ```
/// # use tidewire_core_log::{causes, health::{Ending, ProblemSubject}};
/// causes! {
///     /// Someone else has deleted rows, which the sink does not send again.
///     ROWS_DELETED = "export.rows_deleted", SINK_INCOMPLETE {
///         ends: Ending::OnAccept,
///         message: "the destination of sink {sink} lacks {count} rows",
///         remedy: "run `tidewire sinks resend {sink}`",
///     }
/// }
///
/// let problem = ROWS_DELETED.finding(ProblemSubject::site().sink("export"), 1, &[("count", &3)]);
/// assert_eq!(problem.description, "the destination of sink export lacks 3 rows");
/// assert_eq!(problem.actions[0], "tidewire sinks resend export");
/// ```
#[macro_export]
macro_rules! causes {
    ($($(#[doc = $doc:literal])+ $name:ident = $id:literal, $kind:ident { $($field:ident: $value:expr,)+ })*) => {
        $(
            $(#[doc = $doc])+
            pub static $name: $crate::health::Cause = {
                let kind = $crate::health::problem_kinds::$kind;
                let mut cause = $crate::health::Cause::new($id, kind, concat!($($doc),+).trim_ascii());
                $(cause.$field = $value;)+
                cause
            };
        )*

        /// The causes that this module declares.
        pub static ALL: &[&$crate::health::Cause] = &[$(&$name),*];
    };
}
