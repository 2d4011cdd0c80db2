//! [`SinkTopics`]: the topics of a run. It finds or creates them, recognizes them, and encodes their stored state.

pub(crate) mod ends;
pub(crate) mod key_page;
mod listing;
mod opening;
pub(crate) mod placement;
pub(crate) mod recognition;
pub(crate) mod sink_topic;
mod state;

use std::collections::BTreeSet;
use std::ops::{Deref, DerefMut};

use tidewire_connectors_base::format::Encoder;
use tidewire_core::error::SinkError;

use self::listing::KeyListPosition;
use self::sink_topic::SinkTopic;
use super::context::RunContext;
use crate::audit::offsets::OffsetMap;

/// The most topics of one sink. Their states, and their entries in a progress record, must fit into a megabyte.
pub(crate) const MOST_TOPICS: usize = 1_000;

/// Returns the offsets of a topic in which to look for late requests, given the checked offsets in its state.
pub(crate) type OffsetSource =
    Box<dyn Fn(&RunContext, &SinkTopic, Option<Vec<i64>>) -> OffsetMap + Send + Sync>;

/// The topics in the order in which they were added. The parts of a run refer to a topic by its index.
#[derive(Default)]
pub(crate) struct SinkTopics {
    all: Vec<SinkTopic>,
    /// The ID of the brokers' cluster.
    brokers_id: Option<String>,
    listing: KeyListPosition,
    /// The topics of change events whose tables were removed.
    removed: BTreeSet<String>,
    /// Set if late requests are expected.
    pub(super) offset_source: Option<OffsetSource>,
}

impl Deref for SinkTopics {
    type Target = [SinkTopic];

    fn deref(&self) -> &[SinkTopic] {
        &self.all
    }
}

impl DerefMut for SinkTopics {
    fn deref_mut(&mut self) -> &mut [SinkTopic] {
        &mut self.all
    }
}

impl SinkTopics {
    /// Returns the index of a topic, and adds it if necessary. This does not contact the brokers.
    pub(super) fn index_of(&mut self, run: &RunContext, name: &str) -> usize {
        self.all.iter().position(|topic| *topic.tracker.name == *name).unwrap_or_else(|| {
            let (at, identity) = (self.all.len(), run.ctx.log.identity());
            let encoder = Encoder::new(&run.config.format(), &identity, run.ctx.changes.clone());
            let encoder = encoder.with_tombstones().with_tree_header(&identity);
            self.all.push(SinkTopic::new(run.deliveries.add_topic(name), encoder));
            self.all[at].tracker.set_removed(self.removed.contains(name));
            self.track_offsets(run, at, None);
            at
        })
    }

    fn track_offsets(&self, run: &RunContext, at: usize, checked: Option<Vec<i64>>) {
        if let Some(offsets_of) = &self.offset_source {
            self.all[at].tracker.track_offsets(offsets_of(run, &self.all[at], checked));
        }
    }

    /// Marks these topics as removed, even if they are added later, and all others as present.
    pub(crate) fn set_removed(&mut self, names: BTreeSet<String>) {
        for topic in &self.all {
            topic.tracker.set_removed(names.contains(&*topic.tracker.name));
        }
        self.removed = names;
    }

    /// Notes the partition count with which the next messages of a topic are sent.
    pub(crate) async fn place_keys(
        &mut self,
        run: &RunContext,
        at: usize,
        partitions: u32,
    ) -> Result<(), SinkError> {
        self.all[at].place_keys(run, self.brokers_id.as_deref(), partitions).await
    }
}
