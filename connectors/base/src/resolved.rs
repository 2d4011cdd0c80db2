//! [`ResolvedMarks`]: decides when a file or a webhook gets a `resolved` mark, and what the mark may promise.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;
use tidewire_core::feed::Batch;
use tidewire_core::id::{SeedNumber, TreeName};
use tidewire_core::sink::SinkContext;
use tidewire_core::tree::{MarkTracker, Outlook, ResolvedMark};
use tokio::time::Instant;

/// The least time between two marks.
const INTERVAL: Duration = Duration::from_secs(1);

/// Returns the text with which every mark of a tree starts.
pub(crate) fn mark_prefix(tree: &TreeName) -> String {
    format!(r#"{{"tree":"{tree}","resolved":"#)
}

/// The marks of one run of a sink.
pub(crate) struct ResolvedMarks {
    ctx: SinkContext,
    /// The last seed whose snapshot rows the sink has all been given, or `None` while it waits for its first rows.
    seed: Option<SeedNumber>,
    tracker: MarkTracker,
    /// The last mark.
    last: ResolvedMark,
    /// When the log was last asked how far it has come.
    looked_at: Option<Instant>,
}

impl ResolvedMarks {
    pub(crate) fn new(ctx: &SinkContext) -> Self {
        let seed = (!ctx.owes_rows).then_some(ctx.seed);
        Self {
            ctx: ctx.clone(),
            seed,
            tracker: MarkTracker::default(),
            last: ResolvedMark::default(),
            looked_at: None,
        }
    }

    /// Returns the mark to deliver after the changes of `batch`, if one is due. Call it for every batch, in order.
    /// `has_room` is false while the sink cannot take another mark.
    pub(crate) async fn after(&mut self, batch: &Batch, has_room: bool) -> Option<String> {
        Outlook::request_after(batch, self.ctx.log.as_ref());
        if let Some(snapshot) = batch.snapshot() {
            self.seed = snapshot.complete.then_some(snapshot.seed);
        }
        if !has_room || self.seed.is_none() || self.looked_at.is_some_and(|at| at.elapsed() < INTERVAL) {
            return None;
        }
        self.looked_at = Some(Instant::now());
        // A seed raises the frontier with writes that are in no log. Read the frontier first, so that such a seed shows.
        let outlook = Outlook::of(self.ctx.log.as_ref()).await;
        if self.seed != Some(self.ctx.changes.seeded()) {
            return None;
        }
        self.tracker.advance(outlook, batch.end().lsn);
        if let Some(idle) = batch.resolved() {
            self.tracker.raise(self.ctx.cluster.tag(), idle.closed);
        }
        let rejected = match &self.ctx.dead_letters {
            Some(letters) => letters.earliest_writes()?,
            None => BTreeMap::new(),
        };
        let mark = self.tracker.mark(&rejected, |origin| self.ctx.changes.origin_name(origin));
        if mark.promises_nothing() || mark == self.last {
            return None;
        }
        let [resolved, retired] = mark.as_text();
        let retired =
            if retired.is_empty() { String::new() } else { format!(r#","retired":{}"#, json!(retired)) };
        // A mark that a crash could erase is withheld. Health reports that it cannot be stored.
        self.ctx.findings.store_mark(&mark, batch.end().lsn).await.ok()?;
        self.last = mark;
        Some(format!(
            r#"{}{}{retired},"cursor":"{}"}}"#,
            mark_prefix(&self.ctx.tree),
            json!(resolved),
            batch.end()
        ))
    }
}
