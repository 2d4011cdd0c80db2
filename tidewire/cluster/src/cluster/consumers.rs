//! Connects the consumers of all trees to the site's webhook sender, its health and its traces.

use std::sync::Arc;

use tidewire_core::tree::{
    Consumer, ConsumerState, StreamPosition, StuckStream, Tree, WebhookAllowList, WebhookSender,
    WebhookService,
};

use super::handle::Cluster;
use crate::status::{HealthProblem, ProblemSubject, problem_kinds};
use crate::trace::{DeliveryState, DeliveryTrace};

/// The number of consumers of one tree that health or a trace names.
const NAMED_CONSUMERS: usize = 100;
/// The number of stuck streams of one consumer that health names.
const NAMED_STREAMS: usize = 5;

impl Cluster {
    /// Starts to send the webhooks of all trees, including those that are opened later.
    #[doc(hidden)]
    pub fn send_webhooks(&self, allowed: WebhookAllowList, sender: Arc<dyn WebhookSender>) {
        *self.0.webhooks.lock() = Some(Arc::new(WebhookService::new(allowed, sender, self.0.random.fork())));
        self.trees().iter().for_each(|tree| self.start_webhooks(tree));
    }

    pub(super) fn start_webhooks(&self, tree: &Tree) {
        if let Some(service) = &*self.0.webhooks.lock() {
            tree.serve_webhooks(service.clone());
        }
    }
}

/// Describes the failing webhooks and the stuck streams of a tree. These replace the vaguer problems in `stalled`.
pub(super) fn with_stuck_consumers(tree: &Tree, mut stalled: Vec<HealthProblem>) -> Vec<HealthProblem> {
    let (tree_name, mut problems) = (&tree.identity().tree, Vec::new());
    for (name, streams, webhook) in tree.stuck_consumers(NAMED_CONSUMERS) {
        // A worker that hangs in another stream is a problem of its own.
        let is_backing_off = || {
            let info = tree.consumer(&*name).info().ok().flatten();
            info.is_some_and(|info| matches!(info.state, ConsumerState::BackingOff { .. }))
        };
        stalled.retain(|it| {
            it.subject.consumer.as_ref() != Some(&name) || (webhook.is_none() && !is_backing_off())
        });
        let named = streams.iter().take(NAMED_STREAMS);
        problems.extend(named.map(|stream| stuck_stream(tree, &name, stream, streams.len())));
        if let Some(cause) = webhook {
            let description = format!("the webhook {name} of tree {tree_name} is failing: {cause}");
            let subject = ProblemSubject::of_tree(tree_name).consumer(&name);
            problems.push(HealthProblem::new(problem_kinds::WEBHOOK_FAILING, subject, description).with_advice(
                "check the receiver and streams.webhook_allow; delivery continues by itself once the cause is fixed",
            ));
        }
    }
    let outdated = tree.consumers_with_outdated_home(NAMED_CONSUMERS);
    problems.extend(outdated.iter().map(|(name, home)| outdated_home(tree, name, home)));
    problems.append(&mut stalled);
    problems
}

fn outdated_home(tree: &Tree, name: &str, home: &str) -> HealthProblem {
    let (tree_name, own) = (&tree.identity().tree, &tree.identity().cluster);
    let description = format!(
        "consumer {name} of tree {tree_name} retries forever or is a webhook, but its home {home} runs an older \
         version that supports neither"
    );
    let advice = format!(
        "upgrade {home}, or run `tidewire consumers move {name} --to {own} --tree {tree_name}` there"
    );
    let subject = ProblemSubject::of_tree(tree_name).consumer(name);
    HealthProblem::new(problem_kinds::CONSUMER_FAILING, subject, description).with_advice(advice)
}

fn stuck_stream(tree: &Tree, name: &str, stream: &StuckStream, total: usize) -> HealthProblem {
    let (tree_name, StuckStream { path, failures, error, .. }) = (&tree.identity().tree, stream);
    let quoted = path.replace('\'', r"'\''");
    let skip = format!(
        "`tidewire consumers skip {name} --stream='{quoted}' --tree {tree_name}` (`Consumer::skip_in`)"
    );
    let (kind, cause, advice) = if stream.is_lost {
        let advice = format!(
            "run {skip} to continue after trimmed items, or use `consumers restart` after a rollback"
        );
        (problem_kinds::CONSUMER_POSITION_LOST, "has lost its position".to_owned(), advice)
    } else {
        let advice = format!(
            "fix the cause, and the next retry continues unless the consumer is paused; or run {skip} to skip the item"
        );
        (problem_kinds::CONSUMER_ITEM_FAILING, format!("has failed {failures} times at one item"), advice)
    };
    let among =
        if total > NAMED_STREAMS { format!(" (one of {total} stuck streams)") } else { String::new() };
    let description = format!("consumer {name} of tree {tree_name} {cause} in {path}{among}: {error}");
    let subject = ProblemSubject::of_tree(tree_name).consumer(name).stream(path);
    HealthProblem::new(kind, subject, description).with_advice(advice)
}

/// Returns how far the consumers have come with the stream items that a key stands for.
pub(super) fn trace_consumers(tree: &Tree, key: &[u8]) -> Vec<DeliveryTrace> {
    let traces = tree.items_of_key(key).into_iter().flat_map(|(path, position)| {
        // A consumer that cannot be read has a health problem of its own.
        let names = tree.select_consumers(|_, source| source.has(&path)).unwrap_or_default();
        names.into_iter().filter_map(move |name| trace_consumer(&tree.consumer(name), &path, position))
    });
    traces.take(NAMED_CONSUMERS).collect()
}

fn trace_consumer(consumer: &Consumer, path: &str, item: StreamPosition) -> Option<DeliveryTrace> {
    let (info, progress) = (consumer.info().ok()??, consumer.stream(path).ok()?);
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
