//! [`FindingSource`]: one interface for everything that records possible losses.

use std::hash::{DefaultHasher, Hash, Hasher};

use futures::future::BoxFuture;
use tidewire_core::error::Error;
use tidewire_core::tree::Tree;

use super::handle::Cluster;
use crate::status::HealthProblem;

/// Keeps the evidence of possible losses, which health reports until they are repaired or accepted.
pub(super) trait FindingSource: Sync {
    /// Describes the open findings, each with an ID of its own.
    fn list(&self, cluster: &Cluster) -> Vec<HealthProblem>;

    /// Durably ends one of the listed findings. Returns `false` if it has ended or occurred again since.
    fn accept<'a>(&'a self, cluster: &'a Cluster, problem: &'a HealthProblem) -> Accepting<'a>;
}

/// The result of [`FindingSource::accept`].
pub(super) type Accepting<'a> = BoxFuture<'a, Result<bool, Error>>;

/// Returns the revision of a finding that does not count its occurrences, but whose evidence changes with each.
pub(super) fn revision_of(evidence: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    evidence.hash(&mut hasher);
    hasher.finish()
}

/// Returns the tree that a problem is about, if it is open.
pub(super) fn tree_of(cluster: &Cluster, problem: &HealthProblem) -> Option<Tree> {
    cluster.find_tree(problem.subject.tree.as_deref()?)
}
