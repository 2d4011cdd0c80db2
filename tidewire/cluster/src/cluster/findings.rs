//! [`FindingSource`]: one interface for everything that records possible losses.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use futures::future::BoxFuture;
use tidewire_core::error::Error;

use crate::status::HealthProblem;

/// Keeps the evidence of possible losses, which health reports until they are repaired or accepted.
pub(super) trait FindingSource: Send + Sync {
    /// Describes the open findings, each with an ID of its own.
    fn list(&self) -> Vec<HealthProblem>;

    /// Durably ends one of the listed findings. Returns `false` if it has ended or occurred again since.
    fn accept<'a>(&'a self, problem: &'a HealthProblem) -> Accepting<'a>;
}

/// The result of [`FindingSource::accept`].
pub(super) type Accepting<'a> = BoxFuture<'a, Result<bool, Error>>;

/// Returns the revision of a finding that does not count its occurrences, but whose evidence changes with each.
pub(super) fn revision_of(evidence: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    evidence.hash(&mut hasher);
    hasher.finish()
}

/// Returns the current problems of the site, for a part that has to decide by them.
pub(super) type ProblemReader = Arc<dyn Fn() -> Vec<HealthProblem> + Send + Sync>;
