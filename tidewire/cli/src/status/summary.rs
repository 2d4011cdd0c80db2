//! Shortens a status to totals, and the links and trees that need attention.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use tidewire_cluster::status::{HealthProblem, PeerState, PeerStatus, Status, TreeStatus};
use tidewire_cluster::terminal::on_one_line;
use tidewire_core::small_map::SmallMap;

use super::{has_open_batches, peers_table};
use crate::table::{bytes_for_people, counted};

/// The number of trees up to which the status is complete.
pub(super) const MANY_TREES: usize = 20;
/// The number of trees that a summary lists.
const LISTED_TREES: usize = 10;
/// The number of problems of each kind that a summary lists.
const LISTED_PROBLEMS: usize = 3;
/// The number of trees that a row of joined links names.
const NAMED_TREES: usize = 3;
/// A shorter lag is normal under load.
pub(super) const NOTABLE_LAG_SECONDS: u64 = 5;

/// Removes most trees from a status, and returns the lines that stand for them.
pub(super) fn shorten(status: &mut Status) -> String {
    let problems = &status.problems;
    shorten_reasons(&mut status.health.reasons, problems);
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
    let listed: BTreeSet<String> = trees.iter().take(LISTED_TREES).map(|tree| tree.name.clone()).collect();
    status.retain_trees(&|tree| listed.contains(tree));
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

/// Whether a link needs no row of its own.
pub(super) fn keeps_up(link: &PeerStatus) -> bool {
    let is_close = link.state == PeerState::Streaming && link.lag.seconds < NOTABLE_LAG_SECONDS as f64;
    (is_close || link.state == PeerState::CaughtUp) && link.mailbox.is_none() && link.reason.is_none()
}

/// Returns a table of the links that are broken, lag or use a mailbox, and one line for all others.
pub(super) fn links(links: &[PeerStatus], has_many_trees: bool) -> String {
    let (healthy, notable): (Vec<_>, Vec<_>) = links.iter().partition(|link| keeps_up(link));
    let table =
        (!notable.is_empty()).then(|| peers_table(&joined_links(&notable, has_many_trees)).to_string());
    let line = (!healthy.is_empty()).then(|| {
        let peers: BTreeSet<&str> = healthy.iter().map(|link| link.id.as_str()).collect();
        let is_idle = healthy.iter().all(|link| link.state == PeerState::CaughtUp);
        format!(
            "{} {} with {} (--full lists every link)\n",
            counted(healthy.len() as u64, "link"),
            if is_idle { "caught up" } else { "keeping up" },
            on_one_line(&Vec::from_iter(peers).join(", "))
        )
    });
    table.into_iter().chain(line).collect()
}

/// Joins the links that differ only in their tree and lag. With many trees, their reasons and bundles may differ too, and
/// the result has the first reason.
fn joined_links(links: &[&PeerStatus], has_many_trees: bool) -> Vec<PeerStatus> {
    let mut joined: Vec<(PeerStatus, usize)> = Vec::new();
    for &link in links {
        let alike = joined.iter_mut().find(|(first, _)| {
            (&first.id, first.direction, first.state) == (&link.id, link.direction, link.state)
                && (has_many_trees || first.reason == link.reason && link.mailbox.is_none())
        });
        let Some((first, count)) = alike else {
            joined.push((link.clone(), 1));
            continue;
        };
        *count += 1;
        first.tree = if *count > NAMED_TREES {
            format!("{count} trees")
        } else {
            format!("{}, {}", first.tree, link.tree)
        };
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
