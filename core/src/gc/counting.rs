//! Counts garbage collection passes, by outcome and by the reason that they could not trim further.

use super::report::GcReport;
use super::retention::Holder;
use crate::tree::Tree;

const OUTCOMES: [&str; 3] = ["trimmed", "unchanged", "failed"];
const REASONS: [&str; 5] = ["none", "snapshot", "age", "dead_letters", "consumer"];

/// Initializes every series to zero. Otherwise a rate would miss the first increment of a series.
pub(super) fn show_zeros(tree: &Tree) {
    let metrics = tree.gc_metrics();
    OUTCOMES.iter().for_each(|outcome| drop(metrics.passes.with(outcome)));
    REASONS.iter().for_each(|reason| drop(metrics.stops.with(reason)));
}

/// Counts one pass. `report` is `None` if the pass failed.
pub(super) fn count_pass(tree: &Tree, report: Option<&GcReport>) {
    let metrics = tree.gc_metrics();
    let ([trimmed, unchanged, failed], [none, snapshot, age, dead_letters, consumer]) = (OUTCOMES, REASONS);
    let Some(report) = report else {
        metrics.passes.with(failed).inc();
        return;
    };
    metrics.passes.with(if report.trimmed_records > 0 { trimmed } else { unchanged }).inc();
    let reason = match report.holder {
        Holder::Nobody => none,
        Holder::Checkpoint => snapshot,
        Holder::Age => age,
        Holder::DeadLetters => dead_letters,
        Holder::Consumer(_) => consumer,
    };
    metrics.stops.with(reason).inc();
}
