//! [`ResolvedMarks`]: decides when a file or a webhook gets a `resolved` mark, and what the mark may promise.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;
use tidewire_core::causal::VersionVector;
use tidewire_core::feed::Batch;
use tidewire_core::id::{Hlc, SeedNumber, TreeName};
use tidewire_core::sink::SinkContext;
use tidewire_core::tree::Standing;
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
    /// For each origin, the timestamp up to which the sink has been given all writes.
    frontier: VersionVector,
    /// A later frontier, which applies once its log position is reached.
    ahead: Option<Standing>,
    /// The timestamps in the last mark, and when it was made.
    last: Option<(VersionVector, Instant)>,
}

impl ResolvedMarks {
    pub(crate) fn new(ctx: &SinkContext) -> Self {
        let seed = (!ctx.owes_rows).then_some(ctx.seed);
        Self { ctx: ctx.clone(), seed, frontier: VersionVector::default(), ahead: None, last: None }
    }

    /// Returns the mark to deliver after the changes of `batch`, if one is due. Call it for every batch, in order.
    /// `has_room` is false while the sink cannot take another mark.
    pub(crate) fn after(&mut self, batch: &Batch, has_room: bool) -> Option<String> {
        if let Some(snapshot) = batch.snapshot() {
            self.seed = snapshot.complete.then_some(snapshot.seed);
        }
        if !has_room || self.last.as_ref().is_some_and(|(_, at)| at.elapsed() < INTERVAL) {
            return None;
        }
        // A seed raises the frontier with writes that are in no log. Read the frontier first, so that such a seed shows.
        let standing = self.ctx.log.standing();
        if self.seed != Some(self.ctx.changes.seeded()) {
            return None;
        }
        self.advance(batch, standing);
        let resolved = self.below_dead_letters()?;
        if resolved.is_empty() || self.last.as_ref().is_some_and(|(last, _)| last.covers(&resolved)) {
            return None;
        }
        let by_name: BTreeMap<String, String> = resolved
            .iter()
            .map(|(origin, hlc)| (self.ctx.changes.origin_name(origin), hlc.to_string()))
            .collect();
        self.last = Some((resolved, Instant::now()));
        Some(format!(r#"{}{},"cursor":"{}"}}"#, mark_prefix(&self.ctx.tree), json!(by_name), batch.end()))
    }

    fn advance(&mut self, batch: &Batch, standing: Standing) {
        let reached = batch.end().lsn;
        if let Some(ahead) = self.ahead.take_if(|ahead| ahead.end.lsn <= reached) {
            self.frontier.join(&ahead.progress.frontier);
        }
        if standing.end.lsn <= reached {
            self.frontier.join(&standing.progress.frontier);
        } else {
            // Under continuous writes the sink never is at the end of the log, but it does reach an earlier end.
            self.ahead.get_or_insert(standing);
        }
        if let Some(idle) = batch.resolved() {
            self.frontier.raise(self.ctx.cluster.tag(), idle.closed);
        }
    }

    /// Returns the frontier, lowered to just before each origin's first dead letter. `None` if one is unreadable.
    fn below_dead_letters(&self) -> Option<VersionVector> {
        let rejected = match &self.ctx.dead_letters {
            Some(letters) => letters.earliest_writes()?,
            None => BTreeMap::new(),
        };
        let lowered = self.frontier.iter().map(|(origin, hlc)| {
            let limit =
                rejected.get(&origin).map_or(Hlc::MAX, |first| Hlc::new(first.get().saturating_sub(1)));
            (origin, hlc.min(limit))
        });
        Some(lowered.filter(|(_, hlc)| *hlc > Hlc::ZERO).collect())
    }
}
