//! [`ProgressWriter`]: builds the next record for the progress topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidewire_connectors_base::internal::NewestWrite;
use tidewire_core::causal::VersionVector;
use tidewire_core::error::Error;
use tidewire_core::feed::{Batch, Cursor, SnapshotPosition};
use tidewire_core::id::{Hlc, OriginTag, Version};
use tidewire_core::sink::SinkContext;
use tidewire_core::tree::{Change, Standing};

use super::record::ProgressRecord;
use crate::config::KafkaConfig;
use crate::topic;
use crate::topic::state::TopicState;

/// Tracks the messages that are passed to the client, to build progress records from them.
pub(crate) struct ProgressWriter {
    /// The progress topic.
    pub(crate) topic: Arc<str>,
    /// Everything before it was handed over; or is durable, if the sink delivers at least once.
    reached: Cursor,
    /// How far the snapshot rows have been passed to the client.
    snapshot: Option<SnapshotPosition>,
    /// The position has changed since the last record.
    is_new: bool,
    /// Rows are still to come, so nothing is resolved.
    owes_rows: bool,
    /// The newest local write that was passed to the client.
    newest: Option<NewestWrite>,
    /// Where the messages of the sink end in the partitions.
    ends: BTreeMap<i32, i64>,
    /// `ends` covers every partition that has messages.
    knows_ends: bool,
    /// For each origin, the timestamp up to which its writes were complete at a position that has been reached.
    frontier: VersionVector,
    /// The resolved timestamps in the last record of an earlier run.
    before: BTreeMap<String, String>,
    /// A later frontier, which applies once its log position is reached.
    ahead: Option<Standing>,
    /// The earliest dead letter of each origin, and the number of dead letters when they were last read.
    refused: (BTreeMap<OriginTag, Hlc>, u64),
}

impl ProgressWriter {
    /// Returns `None` if the sink does not use a progress topic and did not before.
    pub(crate) fn new(config: &KafkaConfig, ctx: &SinkContext) -> Option<Self> {
        let template = config.progress_topic.as_deref();
        let was_committed = TopicState::is_committed(ctx.state.as_deref());
        let is_wanted = config.is_exactly_once() || template.is_some() || was_committed;
        let names = [ctx.cluster.as_str(), ctx.tree.as_str(), &ctx.sink];
        let topic = match &ctx.tenure {
            Some(tenure) => topic::name::of_shared_progress(template, tenure.ownership(), names[1], names[2]),
            None => topic::name::of_progress(template, names),
        };
        is_wanted.then(|| Self {
            topic: topic.into(),
            reached: ctx.checkpoint,
            snapshot: None,
            is_new: false,
            owes_rows: ctx.owes_rows,
            newest: None,
            ends: BTreeMap::new(),
            knows_ends: false,
            frontier: VersionVector::default(),
            before: BTreeMap::new(),
            ahead: None,
            refused: (BTreeMap::new(), 0),
        })
    }

    /// Resumes after the last record of the same sink instance. `is_whole` means that no messages followed that record,
    /// which at-least-once delivery cannot promise.
    pub(crate) fn follow(&mut self, record: &ProgressRecord, from: Cursor, is_whole: bool) {
        self.reached = from;
        (self.snapshot, self.newest) = (record.snapshot(), record.newest);
        self.knows_ends = is_whole && record.ends.is_some();
        self.ends = record.ends.clone().unwrap_or_default();
        self.before.clone_from(&record.resolved);
    }

    /// Whether the ends of all partitions are known, of an earlier record or from the brokers.
    pub(crate) fn knows_ends(&self) -> bool {
        self.knows_ends
    }

    /// Sets the end offsets of all partitions, which may include messages that no record has counted.
    pub(crate) fn begin_at(&mut self, ends: impl IntoIterator<Item = (i32, i64)>) {
        self.ends = ends.into_iter().filter(|(_, end)| *end > 0).collect();
        self.knows_ends = true;
    }

    /// Returns how far the delivery of snapshot rows has progressed.
    pub(crate) fn snapshot(&self) -> Option<SnapshotPosition> {
        self.snapshot.clone()
    }

    /// Everything before a position was handed over.
    pub(crate) fn reach(&mut self, position: Cursor) {
        self.reached = position;
    }

    /// Changes are about to be handed over.
    pub(crate) fn pass(&mut self, own: OriginTag, changes: &[Change]) {
        self.newest = NewestWrite::of(own, changes).or(self.newest);
    }

    /// Records that snapshot rows were passed to the client. With at-least-once delivery, only a complete snapshot
    /// counts.
    pub(crate) fn hand_over(&mut self, batch: &Batch, exactly_once: bool) {
        if let Some(snapshot) = batch.snapshot().filter(|snapshot| exactly_once || snapshot.complete) {
            self.owes_rows &= !snapshot.complete;
            (self.snapshot, self.is_new) = (Some(snapshot.clone()), true);
        }
    }

    /// Whether a record is due though no message was sent.
    pub(crate) fn is_new(&self) -> bool {
        self.is_new
    }

    /// The sink delivers at least once, and this is durable.
    pub(super) fn owe(&mut self, durable: Cursor) {
        if durable != self.reached {
            (self.reached, self.is_new) = (durable, true);
        }
    }

    /// Rereads the dead letters if their number has changed.
    ///
    /// # Errors
    /// Fails if they cannot be read.
    pub(super) async fn look_at_refused(&mut self, ctx: &SinkContext) -> Result<(), Error> {
        let Some(letters) = ctx.dead_letters.as_ref().filter(|letters| letters.count() != self.refused.1)
        else {
            return Ok(());
        };
        let count = letters.count();
        let mut earliest = BTreeMap::new();
        for letter in letters.list().await? {
            let Version { hlc, origin } = letter.version;
            let earlier = earliest.entry(origin).or_insert(hlc);
            *earlier = hlc.min(*earlier);
        }
        self.refused = (earliest, count);
        Ok(())
    }

    /// Returns the next record, and the number of partitions that have grown since the last one. `ends` holds the end
    /// offsets of this run's messages, and `standing` is the current state at the end of the log.
    pub(crate) fn next(
        &mut self,
        ctx: &SinkContext,
        ends: Vec<(i32, i64)>,
        standing: Standing,
    ) -> (ProgressRecord, usize) {
        let moved =
            ends.into_iter().filter(|(partition, end)| self.ends.insert(*partition, *end) != Some(*end));
        let touched = moved.count();
        let reached = self.reached.lsn;
        if standing.end.lsn <= reached {
            (self.frontier, self.ahead) = (standing.progress.frontier, None);
        } else {
            // Under continuous writes, a frontier taken at the end of the log applies once the sink reaches that
            // position.
            if let Some(ahead) = self.ahead.take_if(|ahead| ahead.end.lsn <= reached) {
                self.frontier = ahead.progress.frontier;
            }
            self.ahead.get_or_insert(standing);
        }
        self.is_new = false;
        let resolved = self.resolved(ctx);
        let mut record =
            ProgressRecord::new(ctx, self.reached, self.ends.clone(), resolved, self.snapshot.as_ref());
        // A consumer that reads up to some of the ends would miss what lies in other partitions.
        record.ends.take_if(|_| !self.knows_ends);
        (record.with_newest(self.newest), touched)
    }

    /// Returns the timestamp up to which each origin's writes are all in the topic.
    fn resolved(&self, ctx: &SinkContext) -> BTreeMap<String, String> {
        if self.owes_rows {
            return BTreeMap::new();
        }
        let below_refused = |(origin, hlc): (OriginTag, Hlc)| {
            let hlc = self.refused.0.get(&origin).map_or(hlc, |refused| hlc.min(Hlc::new(refused.get() - 1)));
            (ctx.changes.origin_name(origin), hlc.to_string())
        };
        // What an earlier run promised holds on.
        self.before.clone().into_iter().chain(self.frontier.iter().map(below_refused)).collect()
    }
}
