//! Gives notice of the sites that do not send what the checks for lost data need.

use std::collections::BTreeSet;

use tidewire_core::id::ClusterId;
use tidewire_core::tree::Tree;

use crate::status::{HealthProblem, ProblemSubject, causes};

/// Returns a notice for each site of an older release, and for each tree that evicts without asking all its peers.
pub(super) fn unchecked_sites(trees: &[Tree]) -> Vec<HealthProblem> {
    let older: BTreeSet<ClusterId> =
        trees.iter().flat_map(|tree| tree.upgrades().sites_of_older_releases()).collect();
    let older_release = |site| causes::links::OLDER_RELEASE.problem(ProblemSubject::site().peer(site), &[]);
    older.iter().map(older_release).chain(trees.iter().filter_map(unchecked_eviction)).collect()
}

fn unchecked_eviction(tree: &Tree) -> Option<HealthProblem> {
    let peers =
        Some(tree.eviction().peers_unchecked_by_eviction()).filter(|peers| !peers.is_empty())?.join(", ");
    let subject = ProblemSubject::of_tree(&tree.identity().tree);
    Some(causes::trees::EVICTION_UNCHECKED.problem(subject, &[("peers", &peers)]))
}
