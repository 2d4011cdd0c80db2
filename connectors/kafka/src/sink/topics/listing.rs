//! Lists the keys in a sink's topics, so that the pump can delete those that the tree does not have.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::id::Version;

use super::SinkTopics;
use super::key_page::{KeyPage, Listing};
use super::sink_topic::SinkTopic;
use crate::audit::awaited_ends::AwaitedEnds;
use crate::audit::risks::TopicRisk;
use crate::client::faults;
use crate::client::reader::TopicReader;
use crate::client::sharing::caller::{CallerHandle, READER_LOOKUPS};
use crate::partitioner::partition_of;
use crate::sink::context::RunContext;

/// Bytes of keys that are listed at once.
const KEYS_BYTES: usize = 32 << 20;

/// Where the listing resumes.
#[derive(Debug, Default)]
pub(crate) struct KeyListPosition {
    kind: Listing,
    topic: usize,
    /// The end offsets of its partitions when the listing was first attempted.
    ends: Option<Vec<i64>>,
    /// The end offsets of the topics after it.
    later_ends: VecDeque<Vec<i64>>,
    partition: usize,
    first: Option<Bytes>,
}

impl SinkTopics {
    /// Returns some of the keys that the topics hold for this tree, partition by partition. `anew` begins a listing.
    pub(crate) async fn keys(
        &mut self,
        run: &RunContext,
        anew: Option<Listing>,
        awaited: &mut BTreeMap<Arc<str>, AwaitedEnds>,
    ) -> Result<Vec<(Bytes, Version)>, SinkError> {
        if let Some(kind) = anew {
            self.listing = KeyListPosition { kind, ..KeyListPosition::default() };
        }
        while self.listing.topic < self.all.len() {
            let at = self.listing.topic;
            let Some(ends) = &self.listing.ends else {
                if self.listing.later_ends.is_empty() {
                    self.listing.later_ends = self.ends_to_list(run, at).await?.into();
                }
                let ends = self.listing.later_ends.pop_front().unwrap_or_default();
                self.listing.ends = Some(awaited.entry(self.all[at].name()).or_default().limit(ends));
                continue;
            };
            let Some(&end) = ends.get(self.listing.partition) else {
                let later_ends = std::mem::take(&mut self.listing.later_ends);
                let kind = self.listing.kind;
                self.listing =
                    KeyListPosition { kind, topic: at + 1, later_ends, ..KeyListPosition::default() };
                continue;
            };
            let keys = self.next_page(run, at, end).await;
            let keys = keys.inspect_err(|error| self.note_failed_listing(run, at, error))?;
            if !keys.is_empty() {
                return Ok(keys);
            }
        }
        Ok(Vec::new())
    }

    /// Reports that deleted keys may remain if the listing is refused, because the pump then continues without it.
    fn note_failed_listing(&self, run: &RunContext, at: usize, error: &SinkError) {
        let tracker = &self.all[at].tracker;
        let marks = tracker.with_marks(|marks| marks.all());
        // A topic has no earlier keys if this run sent the first message of every partition in use.
        let was_empty = (0..).zip(self.listing.ends.iter().flatten()).all(|(partition, end)| {
            *end == 0
                || marks
                    .iter()
                    .any(|mark| mark.partition == partition && mark.offset == 0 && mark.number.is_some())
        });
        let is_refused = error.kind() == SinkErrorKind::Config && !error.is_destination_changed();
        if is_refused && (!was_empty || run.config.has_tables()) {
            tracker.raise_risk(&run.ctx, TopicRisk::UnlistedKeys);
        }
    }

    /// Returns the end offsets of each topic from `first` on. A table that was never delivered has none.
    async fn ends_to_list(&mut self, run: &RunContext, first: usize) -> Result<Vec<Vec<i64>>, SinkError> {
        let is_needed = |topic: &SinkTopic| topic.is_used() && !topic.tracker.is_removed();
        let topics: Vec<_> = self.all[first..].iter().map(|topic| (topic.name(), is_needed(topic))).collect();
        let config = run.config.clone();
        let look = move |caller: &CallerHandle| {
            let client = TopicReader::open(&config, &config.topic, caller)?;
            caller.together(READER_LOOKUPS, &topics, |(topic, is_needed)| {
                let reader = client.of_topic(topic);
                // The user needs no access to the topics of tables that `key_prefixes` leaves out.
                if !is_needed
                    && reader.has(0, false).is_err_and(|error| error.kind() == SinkErrorKind::Config)
                {
                    return Ok(Vec::new());
                }
                // A former leader, or a commit whose markers are not written yet, would hide keys.
                let ends = reader.confirmed_ends()?;
                if ends.is_empty() && *is_needed { Err(faults::missing(topic)) } else { Ok(ends) }
            })
        };
        let ends = run.clients.run(look).await?;
        let existing: Vec<usize> =
            (first..self.all.len()).filter(|at| !ends[at - first].is_empty()).collect();
        self.open(run, &existing).await?;
        Ok(ends)
    }

    async fn next_page(
        &mut self,
        run: &RunContext,
        at: usize,
        end: i64,
    ) -> Result<Vec<(Bytes, Version)>, SinkError> {
        let partition = i32::try_from(self.listing.partition).unwrap_or(i32::MAX);
        let (first, kind) = (self.listing.first.clone(), self.listing.kind);
        let (config, topic, tree) = (run.config.clone(), self.all[at].name(), run.ctx.tree.clone());
        let read = move |caller: &CallerHandle| {
            let mut page = KeyPage::new(first, KEYS_BYTES);
            let reader = match config.is_exactly_once() {
                true => TopicReader::committed(&config, &topic, caller)?,
                false => TopicReader::uncommitted(&config, &topic, caller)?,
            };
            reader
                .under_one_leader(partition, || page.read(&reader, (partition, end), tree.as_str(), kind))?;
            Ok(page.finish())
        };
        let (keys, next) = run.clients.run(read).await?;
        let partitions = self.all[at].partitions;
        if keys.iter().any(|(key, _)| partition_of(key, partitions) != partition) {
            // Starting over cannot remove keys from their former partitions.
            self.all[at].note_moved_keys(run, partitions).await?;
        }
        self.listing.partition += usize::from(next.is_none());
        self.listing.first = next;
        Ok(keys)
    }
}
