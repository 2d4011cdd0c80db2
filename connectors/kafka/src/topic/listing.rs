//! Lists the keys in a sink's topics, so that the pump can delete those that the tree does not have.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::id::Version;

use super::awaited_ends::AwaitedEnds;
use super::key_page::KeyPage;
use super::reader::{CallerHandle, TopicReader};
use super::risks::TopicRisk;
use crate::faults;
use crate::partitioner::partition_of;
use crate::run::KafkaRun;

/// Bytes of keys that are listed at once.
const KEYS_BYTES: usize = 32 << 20;

/// Where the listing resumes.
#[derive(Debug, Default)]
pub(crate) struct KeyListPosition {
    topic: usize,
    /// The end offsets of its partitions when the listing was first attempted.
    ends: Option<Vec<i64>>,
    partition: usize,
    first: Option<Bytes>,
}

impl KafkaRun {
    /// Returns some of the keys that the topics hold for this tree, partition by partition.
    pub(crate) async fn keys(
        &mut self,
        anew: bool,
        awaited: &mut BTreeMap<Arc<str>, AwaitedEnds>,
    ) -> Result<Vec<(Bytes, Version)>, SinkError> {
        self.connect().await?;
        if anew {
            self.read_tables()?;
            self.listing = KeyListPosition::default();
        }
        while self.listing.topic < self.topics.len() {
            let at = self.listing.topic;
            let Some(ends) = &self.listing.ends else {
                let ends = self.ends_to_list(at).await?;
                self.listing.ends = Some(awaited.entry(self.topics[at].name()).or_default().limit(ends));
                continue;
            };
            let Some(&end) = ends.get(self.listing.partition) else {
                self.listing = KeyListPosition { topic: at + 1, ..KeyListPosition::default() };
                continue;
            };
            let keys = self.next_page(at, end).await;
            let keys = keys.inspect_err(|error| self.note_failed_listing(at, error))?;
            if !keys.is_empty() {
                return Ok(keys);
            }
        }
        Ok(Vec::new())
    }

    /// Reports that deleted keys may remain if the listing is refused, because the pump then continues without it.
    fn note_failed_listing(&self, at: usize, error: &SinkError) {
        let tracker = &self.topics[at].tracker;
        let marks = tracker.with_marks(|marks| marks.all());
        // A topic has no earlier keys if this run sent the first message of every partition in use.
        let was_empty = (0..).zip(self.listing.ends.iter().flatten()).all(|(partition, end)| {
            *end == 0
                || marks
                    .iter()
                    .any(|mark| mark.partition == partition && mark.offset == 0 && mark.number.is_some())
        });
        let is_refused = error.kind() == SinkErrorKind::Config && !error.is_destination_changed();
        if is_refused && (!was_empty || self.has_tables()) {
            tracker.raise_risk(&self.ctx, TopicRisk::UnlistedKeys);
        }
    }

    /// Returns the end offsets of a topic, or none if it belongs to a table that was never delivered.
    async fn ends_to_list(&mut self, at: usize) -> Result<Vec<i64>, SinkError> {
        let (config, topic, is_used) =
            (self.config.clone(), self.topics[at].name(), self.topics[at].is_used());
        // The user needs no access to the topics of tables that `key_prefixes` leaves out.
        let is_refusal = |error: SinkError| error.kind() == SinkErrorKind::Config;
        if !is_used && self.producer().look(&self.ctx.tasks, &topic).await.is_err_and(is_refusal) {
            return Ok(Vec::new());
        }
        // A former leader, or a commit whose markers are not written yet, would hide keys.
        let look = move |caller: &CallerHandle| TopicReader::open(&config, &topic, caller)?.confirmed_ends();
        let ends = CallerHandle::run(&self.ctx.tasks, look).await?;
        if !ends.is_empty() {
            self.open_topic(at).await?;
        } else if is_used {
            return Err(faults::missing(&self.topics[at].name()));
        }
        Ok(ends)
    }

    async fn next_page(&mut self, at: usize, end: i64) -> Result<Vec<(Bytes, Version)>, SinkError> {
        let partition = i32::try_from(self.listing.partition).unwrap_or(i32::MAX);
        let first = self.listing.first.clone();
        let (config, topic, tree) = (self.config.clone(), self.topics[at].name(), self.ctx.tree.clone());
        let read = move |caller: &CallerHandle| {
            let mut page = KeyPage::new(first, KEYS_BYTES);
            let reader = match config.is_exactly_once() {
                true => TopicReader::committed(&config, &topic, caller)?,
                false => TopicReader::uncommitted(&config, &topic, caller)?,
            };
            reader.under_one_leader(partition, || page.read(&reader, (partition, end), tree.as_str()))?;
            Ok(page.finish())
        };
        let (keys, next) = CallerHandle::run(&self.ctx.tasks, read).await?;
        let partitions = self.topics[at].partitions;
        if keys.iter().any(|(key, _)| partition_of(key, partitions) != partition) {
            // Starting over cannot remove keys from their former partitions.
            self.topics[at].note_moved_keys(&self.config, &self.ctx, partitions).await?;
        }
        self.listing.partition += usize::from(next.is_none());
        self.listing.first = next;
        Ok(keys)
    }
}
