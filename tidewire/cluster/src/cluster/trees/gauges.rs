//! Reports the saturation and the dead letters of a tree, even if the link that normally updates their gauges is gone.

use std::collections::BTreeMap;

use tidewire_core::metrics::Metrics;
use tidewire_core::tree::{ApplyTarget, Tree};

use crate::cluster::context::SiteContext;
use crate::metrics::TreeSeries;
use crate::record_text::records;
use crate::status::{Facts, HealthProblem, ProblemSubject, causes};

/// Counts the dead letters of a tree by the name of their origin.
pub(in crate::cluster) fn dead_letters_by_origin(tree: &Tree) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for letter in tree.dead_letters() {
        *counts.entry(tree.origin_name(letter.origin)).or_default() += 1;
    }
    counts
}

/// Like [`dead_letters_by_origin`], but also lists the other sites whose writes the tree has, with a count of zero.
fn all_origins(tree: &Tree) -> BTreeMap<String, u64> {
    let mut counts = dead_letters_by_origin(tree);
    for (origin, _) in tree.frontier().iter().filter(|(origin, _)| *origin != tree.identity().origin()) {
        counts.entry(tree.origin_name(origin)).or_default();
    }
    counts
}

/// Updates the gauges of a tree's write buffer.
pub(in crate::cluster) fn show_saturation(metrics: &Metrics, tree: &Tree) {
    let saturation = tree.saturation();
    let series = TreeSeries::new(metrics, [tree.identity().tree.as_str()]);
    series.saturation.set(saturation.percent);
    series.waiting_writers.set(saturation.waiting_writers);
}

/// Updates the gauges of a tree's dead letters, including those from origins without a link.
pub(in crate::cluster) fn show_dead_letters(metrics: &Metrics, tree: &Tree) {
    let series = TreeSeries::new(metrics, [tree.identity().tree.as_str()]);
    for (origin, count) in all_origins(tree) {
        series.dead_letters.with(&origin).set(count);
    }
}

/// Describes the dead letters of a tree, if it has any.
pub(in crate::cluster) fn tree_letters_problem(context: &SiteContext, tree: &Tree) -> Option<HealthProblem> {
    let (name, letters) = (&tree.identity().tree, tree.dead_letters());
    let oldest = letters.iter().min_by_key(|letter| letter.first_seen_ms)?;
    let (cause, stream) = match letters.iter().find_map(Tree::stream_of_letter) {
        Some(path) => (&causes::links::STREAM_LETTERS, path),
        None if oldest.hlc <= tree.progress().reaped => (&causes::links::STALE_LETTERS, ""),
        None => (&causes::links::DEAD_LETTERS, ""),
    };
    let seconds = context.clock.wall_millis().saturating_sub(oldest.first_seen_ms) / 1_000;
    let (records, reason) = (records(letters.len() as u64), &oldest.reason);
    let facts: Facts<'_> =
        &[("records", &records), ("seconds", &seconds), ("reason", &reason), ("stream", &stream)];
    Some(cause.problem(ProblemSubject::of_tree(name), facts).since(oldest.first_seen_ms))
}
