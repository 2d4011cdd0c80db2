//! [`ProgressWriter`]: builds the next record for the progress topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidewire_core::causal::VersionVector;
use tidewire_core::error::Error;
use tidewire_core::feed::{Batch, Cursor, SnapshotPosition};
use tidewire_core::id::{Hlc, OriginTag, Version};
use tidewire_core::sink::SinkContext;
use tidewire_core::tree::{Change, Standing};

use super::newest_write::NewestWrite;
use super::record::ProgressRecord;
use crate::kafka::config::KafkaConfig;
use crate::kafka::topic;
use crate::kafka::topic::state::TopicState;

/// Follows what is handed to the client.
pub(in crate::kafka) struct ProgressWriter {
    /// The progress topic.
    pub(in crate::kafka) topic: Arc<str>,
    /// Everything before it was handed over; or is durable, if the sink delivers at least once.
    reached: Cursor,
    /// Which rows of the state were handed over.
    snapshot: Option<SnapshotPosition>,
    /// No record has said that yet.
    is_new: bool,
    /// Rows are still to come, so nothing is resolved.
    owes_rows: bool,
    /// Below what was handed over.
    newest: Option<NewestWrite>,
    /// Where the messages of the sink end in the partitions.
    ends: BTreeMap<i32, i64>,
    /// These are all partitions that have any.
    knows_ends: bool,
    /// Up to which clock reading each origin was complete at a position that is reached.
    frontier: VersionVector,
    /// The same, as the last record of an earlier run says it.
    before: BTreeMap<String, String>,
    /// Holds once its end is reached.
    ahead: Option<Standing>,
    /// Of the records that the topic refuses, the earliest of each origin; and how many there were at that time.
    refused: (BTreeMap<OriginTag, Hlc>, u64),
}

impl ProgressWriter {
    /// None for a sink that writes no position, nor has it before.
    pub(in crate::kafka) fn new(config: &KafkaConfig, ctx: &SinkContext) -> Option<Self> {
        let template = config.progress_topic.as_deref();
        let was_committed = TopicState::is_committed(ctx.state.as_deref());
        let is_wanted = config.is_exactly_once() || template.is_some() || was_committed;
        let names = [ctx.cluster.as_str(), ctx.tree.as_str(), &ctx.sink];
        is_wanted.then(|| Self {
            topic: topic::name::of_progress(template, names).into(),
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

    /// Goes on behind the last record of the same beginning. `is_whole`: no messages came after it, as they do from a sink
    /// that delivers at least once.
    pub(in crate::kafka) fn follow(&mut self, record: &ProgressRecord, from: Cursor, is_whole: bool) {
        self.reached = from;
        (self.snapshot, self.newest) = (record.snapshot(), record.newest);
        self.knows_ends = is_whole && record.ends.is_some();
        self.ends = record.ends.clone().unwrap_or_default();
        self.before.clone_from(&record.resolved);
    }

    /// Whether the ends of all partitions are known, of an earlier record or from the brokers.
    pub(in crate::kafka) fn knows_ends(&self) -> bool {
        self.knows_ends
    }

    /// Takes over where all partitions end: there may be messages that no record has counted.
    pub(in crate::kafka) fn begin_at(&mut self, ends: impl IntoIterator<Item = (i32, i64)>) {
        self.ends = ends.into_iter().filter(|(_, end)| *end > 0).collect();
        self.knows_ends = true;
    }

    /// Which rows of the state the topic has.
    pub(in crate::kafka) fn snapshot(&self) -> Option<SnapshotPosition> {
        self.snapshot.clone()
    }

    /// Everything before a position was handed over.
    pub(in crate::kafka) fn reach(&mut self, position: Cursor) {
        self.reached = position;
    }

    /// Changes are about to be handed over.
    pub(in crate::kafka) fn pass(&mut self, own: OriginTag, changes: &[Change]) {
        self.newest = NewestWrite::of(own, changes).or(self.newest);
    }

    /// Rows of the state were handed over. If the sink delivers at least once, only all of them count.
    pub(in crate::kafka) fn hand_over(&mut self, batch: &Batch, exactly_once: bool) {
        if let Some(snapshot) = batch.snapshot().filter(|snapshot| exactly_once || snapshot.complete) {
            self.owes_rows &= !snapshot.complete;
            (self.snapshot, self.is_new) = (Some(snapshot.clone()), true);
        }
    }

    /// Whether a record is due though no message was sent.
    pub(in crate::kafka) fn is_new(&self) -> bool {
        self.is_new
    }

    /// The sink delivers at least once, and this is durable.
    pub(super) fn owe(&mut self, durable: Cursor) {
        if durable != self.reached {
            (self.reached, self.is_new) = (durable, true);
        }
    }

    /// Looks again at the records that the topic refuses, if there are others than before.
    ///
    /// # Errors
    /// When they cannot be read.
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

    /// The record that follows, and in how many partitions the messages before it lie. `ends`: where those of this run end;
    /// `standing`: what holds at the end of the log now.
    pub(in crate::kafka) fn next(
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
            // While writes go on, what held at the end of the log holds here a little later.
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

    /// Up to where everything is there.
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
