//! Counts the passes of the collector, by outcome and by what stopped them.

use super::report::GcReport;
use super::retention::Holder;
use crate::tree::Tree;

const OUTCOMES: [&str; 3] = ["trimmed", "unchanged", "failed"];
const REASONS: [&str; 5] = ["none", "snapshot", "age", "dead_letters", "consumer"];

/// Shows every series as zero: a rate does not see the first step of a series that begins with it.
pub(super) fn show_zeros(tree: &Tree) {
    let (metrics, name) = (tree.gc_metrics(), &tree.identity().tree);
    OUTCOMES.iter().for_each(|outcome| drop(metrics.passes(name, outcome)));
    REASONS.iter().for_each(|reason| drop(metrics.stops(name, reason)));
}

/// Counts a pass; one that failed has no report.
pub(super) fn count_pass(tree: &Tree, report: Option<&GcReport>) {
    let (metrics, name) = (tree.gc_metrics(), &tree.identity().tree);
    let ([trimmed, unchanged, failed], [none, snapshot, age, dead_letters, consumer]) = (OUTCOMES, REASONS);
    let Some(report) = report else {
        metrics.passes(name, failed).inc();
        return;
    };
    metrics.passes(name, if report.trimmed_records > 0 { trimmed } else { unchanged }).inc();
    let reason = match report.holder {
        Holder::Nobody => none,
        Holder::Checkpoint => snapshot,
        Holder::Age => age,
        Holder::DeadLetters => dead_letters,
        Holder::Consumer(_) => consumer,
    };
    metrics.stops(name, reason).inc();
}
