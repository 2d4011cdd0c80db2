//! Describes the consumers of a tree for the site's health and its traces.

use tidewire_core::id::ClusterId;
use tidewire_core::tree::{Consumer, ConsumerState, StreamPosition, StuckStream, Tree};

use crate::status::causes::streams as causes;
use crate::status::{Facts, HealthProblem, ProblemSubject};
use crate::trace::{DeliveryState, DeliveryTrace};

/// The number of consumers of one tree that health or a trace names.
const NAMED_CONSUMERS: usize = 100;
/// The number of stuck streams of one consumer that health names.
const NAMED_STREAMS: usize = 5;

/// Describes the failing webhooks and the stuck streams of a tree. These replace the vaguer problems in `stalled`.
pub(super) fn with_stuck_consumers(tree: &Tree, mut stalled: Vec<HealthProblem>) -> Vec<HealthProblem> {
    let (tree_name, mut problems) = (&tree.identity().tree, Vec::new());
    for (name, streams, webhook) in tree.consumer_admin().stuck_consumers(NAMED_CONSUMERS) {
        // A worker that hangs in another stream is a problem of its own.
        let is_backing_off = || {
            let info = tree.consumer(&*name).local_info().ok().flatten();
            info.is_some_and(|info| matches!(info.state, ConsumerState::BackingOff { .. }))
        };
        stalled.retain(|it| {
            it.subject.consumer.as_ref() != Some(&name) || (webhook.is_none() && !is_backing_off())
        });
        let named = streams.iter().take(NAMED_STREAMS);
        problems.extend(named.map(|stream| stuck_stream(tree, &name, stream, streams.len())));
        if let Some(error) = webhook {
            let subject = ProblemSubject::of_tree(tree_name).consumer(&name);
            problems.push(causes::WEBHOOK_FAILING.problem(subject, &[("error", &error)]));
        }
    }
    problems.append(&mut stalled);
    problems
}

/// Returns whether this site has lost its link with a consumer's home, which commands for the consumer need.
fn is_down(tree: &Tree, home: &str) -> bool {
    ClusterId::new(home).ok().and_then(|home| tree.reports().site(&home)).is_some_and(|view| !view.linked)
}

pub(super) fn paused_consumers(tree: &Tree) -> Vec<HealthProblem> {
    let describe = |(name, reason): (String, String)| {
        let home =
            tree.consumer(&*name).local_info().ok().flatten().map(|info| info.home).unwrap_or_default();
        let cause =
            if is_down(tree, &home) { &causes::PAUSED_WITHOUT_HOME } else { &causes::CONSUMER_PAUSED };
        let subject = ProblemSubject::of_tree(&tree.identity().tree).consumer(name);
        cause.problem(subject, &[("reason", &reason), ("home", &home)])
    };
    tree.paused_consumers().into_iter().map(describe).collect()
}

fn stuck_stream(tree: &Tree, name: &str, stream: &StuckStream, total: usize) -> HealthProblem {
    let (tree_name, StuckStream { path, failures, error, .. }) = (&tree.identity().tree, stream);
    let quoted = path.replace('\'', r"'\''");
    let cause = if stream.is_lost { &causes::POSITION_LOST } else { &causes::ITEM_FAILING };
    let among =
        if total > NAMED_STREAMS { format!(" (one of {total} stuck streams)") } else { String::new() };
    let facts: Facts<'_> = &[("count", &failures), ("among", &among), ("error", &error), ("path", &quoted)];
    cause.problem(ProblemSubject::of_tree(tree_name).consumer(name).stream(path), facts)
}

/// Returns how far the consumers have come with the stream items that a key stands for.
pub(super) fn trace_consumers(tree: &Tree, key: &[u8]) -> Vec<DeliveryTrace> {
    let traces = tree.consumer_admin().items_of_key(key).into_iter().flat_map(|(path, position)| {
        // A consumer that cannot be read has a health problem of its own.
        let names = tree.consumer_admin().select_consumers(|_, source| source.has(&path)).unwrap_or_default();
        names.into_iter().filter_map(move |name| trace_consumer(&tree.consumer(name), &path, position))
    });
    traces.take(NAMED_CONSUMERS).collect()
}

fn trace_consumer(consumer: &Consumer, path: &str, item: StreamPosition) -> Option<DeliveryTrace> {
    let (info, progress) = (consumer.local_info().ok()??, consumer.stream(path).ok()?);
    let stuck = info.stuck_streams.into_iter().find(|stream| stream.path == path);
    // The number of a position that was rolled back says nothing about the items of a later epoch.
    let has_passed =
        progress.acknowledged.is_some_and(|done| done.number >= item.number && done.epoch >= item.epoch);
    let (state, reason) = match (has_passed, info.state, stuck) {
        (true, ..) => match consumer.skip_reason(path, item) {
            Some(reason) => (DeliveryState::SetAside, Some(format!("skipped: {reason}"))),
            None => (DeliveryState::Passed, None),
        },
        (_, ConsumerState::Paused(reason), _) => (DeliveryState::Pending, Some(format!("paused: {reason}"))),
        (_, _, Some(StuckStream { error, .. })) | (_, ConsumerState::BackingOff { error, .. }, _) => {
            (DeliveryState::Pending, Some(error))
        }
        _ => (DeliveryState::Pending, None),
    };
    Some(DeliveryTrace { name: info.name, state, reason, owner: None })
}
