//! Gives notice of the sites that do not send what the checks for lost data need.

use std::collections::BTreeSet;

use tidewire_core::id::ClusterId;
use tidewire_core::tree::Tree;

use crate::status::problem_kinds::LOSS_CHECK_UNAVAILABLE;
use crate::status::{HealthProblem, ProblemSubject};

/// Returns a notice for each site of an older release, and for each tree that evicts without asking all its peers.
pub(super) fn unchecked_sites(trees: &[Tree]) -> Vec<HealthProblem> {
    let older: BTreeSet<ClusterId> = trees.iter().flat_map(Tree::sites_of_older_releases).collect();
    older.iter().map(older_release).chain(trees.iter().filter_map(unchecked_eviction)).collect()
}

fn older_release(site: &ClusterId) -> HealthProblem {
    let description =
        format!("site {site} runs release 0.3 or earlier, which lacks several checks for lost data");
    HealthProblem::new(LOSS_CHECK_UNAVAILABLE, ProblemSubject::site().peer(site), description)
        .with_advice("upgrade all its nodes")
}

fn unchecked_eviction(tree: &Tree) -> Option<HealthProblem> {
    let (name, peers) = (&tree.identity().tree, tree.peers_unchecked_by_eviction());
    if peers.is_empty() {
        return None;
    }
    let description = format!(
        "tree {name} has evict_above, but cannot learn whether a sink or source on {} would lose the evicted keys",
        peers.join(", ")
    );
    let problem = HealthProblem::new(LOSS_CHECK_UNAVAILABLE, ProblemSubject::of_tree(name), description);
    Some(
        problem
            .with_advice("check those sites yourself, or add a mailbox for receipts, which ends this notice"),
    )
}
