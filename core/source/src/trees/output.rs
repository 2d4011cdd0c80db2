//! [`QueueOutput`]: passes the batches of a run's copiers to its queue, and their states to the status.

use std::collections::BTreeMap;

use async_trait::async_trait;
use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::logging::redacted;
use tidewire_core::tree::{CopiedBatch, CopyActivity, CopyOutput, Tree};

use crate::{SourceContext, SourceTable};

/// The trees that do not simply follow their logs, each with its activity and its last error.
#[derive(Debug, Default)]
pub(super) struct TreeStates(Mutex<BTreeMap<String, (CopyActivity, Option<String>)>>);

impl TreeStates {
    /// Returns the status of a tree, unless its copy is current.
    pub(super) fn describe(&self, name: String, backlog: u64) -> Option<SourceTable> {
        let (activity, problem) =
            self.0.lock().get(&name).cloned().unwrap_or((CopyActivity::Following, None));
        let state = match activity {
            _ if problem.is_some() => "halted",
            CopyActivity::Following if backlog == 0 => return None,
            CopyActivity::Following => "behind",
            CopyActivity::Waiting => "waiting",
            CopyActivity::Copying => "copying",
            CopyActivity::Comparing => "comparing",
        };
        Some(SourceTable { name, state, estimated_rows: backlog, problem, ..SourceTable::default() })
    }
}

/// The output of one run.
pub(super) struct QueueOutput<'r> {
    ctx: &'r SourceContext,
    states: &'r TreeStates,
}

impl<'r> QueueOutput<'r> {
    pub(super) fn new(ctx: &'r SourceContext, states: &'r TreeStates) -> Self {
        Self { ctx, states }
    }

    pub(super) fn target(&self) -> &Tree {
        self.ctx.tree()
    }

    /// Reports why a tree cannot be copied, until it follows its log again.
    pub(super) fn halt(&self, tree: &str, error: &Error) {
        let state = (CopyActivity::Following, Some(error.to_string()));
        if self.states.0.lock().insert(tree.to_owned(), state).is_none_or(|(_, problem)| problem.is_none()) {
            tracing::warn!(
                tree,
                source = self.ctx.name(),
                error = redacted(error),
                "cannot collect a tree; retrying"
            );
        }
        self.report_problem();
    }

    fn report_problem(&self) {
        let states = self.states.0.lock();
        let mut halted = states.iter().filter_map(|(tree, (_, problem))| Some((tree, problem.as_ref()?)));
        let problem = halted.next().map(|(tree, problem)| match halted.count() {
            0 => format!("cannot collect tree {tree}: {problem}"),
            others => format!("cannot collect {} trees, such as {tree}: {problem}", others + 1),
        });
        self.ctx.reporter().set_problem(problem);
    }
}

impl Drop for QueueOutput<'_> {
    fn drop(&mut self) {
        self.states.0.lock().clear();
    }
}

#[async_trait]
impl CopyOutput for QueueOutput<'_> {
    async fn write(&self, batch: CopiedBatch) {
        // A tree that always has data must not keep the runtime from storing it.
        tokio::task::coop::consume_budget().await;
        self.ctx.queue().wait_for_room().await;
        self.ctx.queue().push_copy(batch);
    }

    async fn flush(&self) {
        self.ctx.queue().flush_queued().await;
    }

    fn show(&self, tree: &str, activity: CopyActivity) {
        if activity != CopyActivity::Following {
            self.states.0.lock().entry(tree.to_owned()).or_insert((activity, None)).0 = activity;
        } else if self.states.0.lock().remove(tree).is_some_and(|(_, problem)| problem.is_some()) {
            self.report_problem();
        }
    }

    fn note_gap(&self, path: &str, count: u64) {
        let items =
            if count == 1 { "1 item, which was".to_owned() } else { format!("{count} items, which were") };
        let text = format!("the stream {path:?} lacks {items} trimmed before this site could collect it");
        self.ctx.queue().push_timeline(text.into());
    }
}
