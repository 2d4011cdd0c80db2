//! Gives notice of the sites that do not send what the checks for lost data need.

use tidewire_core::tree::Tree;

use crate::status::{HealthProblem, ProblemSubject, causes};

/// Returns a notice for each tree that evicts without asking all its peers.
pub(super) fn unchecked_sites(trees: &[Tree]) -> Vec<HealthProblem> {
    trees.iter().filter_map(unchecked_eviction).collect()
}

fn unchecked_eviction(tree: &Tree) -> Option<HealthProblem> {
    let peers =
        Some(tree.eviction().peers_unchecked_by_eviction()).filter(|peers| !peers.is_empty())?.join(", ");
    let subject = ProblemSubject::of_tree(&tree.identity().tree);
    Some(causes::trees::EVICTION_UNCHECKED.problem(subject, &[("peers", &peers)]))
}
