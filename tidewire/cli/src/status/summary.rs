//! Shortens the status of a site with many trees to totals and the trees that need attention.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value;
use tidewire_cluster::status::{HealthProblem, PeerStatus, Status, TreeStatus};
use tidewire_core::small_map::SmallMap;

use super::has_open_batches;
use crate::table::{bytes_for_people, counted};

/// The number of trees up to which the status is complete.
pub(super) const MANY_TREES: usize = 20;
/// The number of trees that a summary lists.
const LISTED_TREES: usize = 10;
/// The number of problems of each kind that a summary lists.
const LISTED_PROBLEMS: usize = 3;

/// Removes most trees from a status and its JSON, and returns the lines that stand for them.
pub(super) fn shorten(status: &mut Status, raw: &mut Value) -> String {
    let problems = Vec::<HealthProblem>::deserialize(&raw["problems"]).unwrap_or_default();
    shorten_reasons(&mut status.health.reasons, &problems);
    let mut counts = SmallMap::<&str, usize>::new();
    for tree in problems.iter().filter_map(|problem| problem.subject.tree.as_deref()) {
        *counts.entry(tree).or_default() += 1;
    }
    let urgency = |tree: &TreeStatus| {
        counts.get(tree.name.as_str()).unwrap_or(&0) + usize::from(has_pending_work(tree))
    };
    let trees = &mut status.trees;
    let totals = format!(
        "{} trees  entries {}  logs on disk {}  needing attention {}\n\
         These {LISTED_TREES} need attention or are the largest. `tidewire status --full` lists all.\n",
        trees.len(),
        trees.iter().map(|tree| tree.entries).sum::<u64>(),
        bytes_for_people(trees.iter().map(|tree| tree.log.physical_bytes).sum()),
        trees.iter().filter(|tree| urgency(tree) > 0).count(),
    );
    trees.sort_by_key(|tree| Reverse((urgency(tree), tree.entries)));
    trees.truncate(LISTED_TREES);
    let is_listed = |name: &str| trees.iter().any(|tree| tree.name == name);
    if let Some(Value::Array(homes)) = raw.get_mut("homes") {
        homes.retain(|home| home["tree"].as_str().is_some_and(is_listed));
    }
    for field in ["values", "evicting_sites", "awaited_upgrades"] {
        if let Some(Value::Object(by_tree)) = raw.get_mut(field) {
            by_tree.retain(|tree, _| is_listed(tree));
        }
    }
    totals
}

fn has_pending_work(tree: &TreeStatus) -> bool {
    has_open_batches(tree)
        || !tree.waiting.is_empty()
        || !tree.log.falls_off.is_empty()
        || !tree.consumers_without_worker.is_empty()
        || tree.dead_letters.values().any(|count| *count > 0)
}

/// Keeps the first reasons of each kind, so that a problem that every tree has does not bury the others.
pub(super) fn shorten_reasons(reasons: &mut Vec<String>, problems: &[HealthProblem]) {
    let (mut counts, mut hidden) = (SmallMap::<_, usize>::new(), BTreeSet::new());
    for problem in problems.iter().filter(|problem| problem.subject.tree.is_some()) {
        let count = counts.entry((&problem.kind, &problem.subject.peer)).or_default();
        *count += 1;
        if *count > LISTED_PROBLEMS {
            hidden.insert(problem.to_string());
        }
    }
    let all = reasons.len();
    reasons.retain(|reason| !hidden.contains(reason));
    if reasons.len() < all {
        reasons.push(format!("and {} more of the same kinds", all - reasons.len()));
    }
}

/// Joins the links that have the same peer, direction and state. The result has the reason of the first one.
pub(super) fn joined_links(links: &[PeerStatus]) -> Vec<PeerStatus> {
    let mut joined: Vec<(PeerStatus, u64)> = Vec::new();
    for link in links {
        let alike = joined.iter_mut().find(|(first, _)| {
            first.id == link.id && first.direction == link.direction && first.state == link.state
        });
        let Some((first, count)) = alike else {
            joined.push((link.clone(), 1));
            continue;
        };
        *count += 1;
        first.tree = counted(*count, "tree");
        first.lag.entries += link.lag.entries;
        first.lag.bytes += link.lag.bytes;
        first.lag.seconds = first.lag.seconds.max(link.lag.seconds);
        // Each tree numbers its own bundles.
        if first.mailbox.take().is_some() {
            first.transport = Some("mailbox".to_owned());
        }
    }
    joined.into_iter().map(|(link, _)| link).collect()
}
