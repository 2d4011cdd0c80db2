//! The start of a run: verifies that the topic is the same as before, and starts the client once there is
//! something to deliver.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use rdkafka::error::RDKafkaErrorCode;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::Cursor;
use tidewire_core::id::{Hlc, Version};
use tokio::time::{Instant, sleep};

use super::faults;
use super::partitioner::partition_of;
use super::run::KafkaRun;
use super::topic::audit::{AuditFailure, TopicAudit};
use super::topic::awaited_ends::AwaitedEnds;
use super::topic::key_page::KeyPage;
use super::topic::marks::Mark;
use super::topic::reader::{CallerHandle, TopicReader};
use super::topic::state::TopicState;
use super::topic::{self, TopicLookup};

/// The pause before a request with an inconclusive response is repeated.
pub(super) const PAUSE: Duration = Duration::from_millis(100);
/// Bytes of keys that are listed at once.
const KEYS_BYTES: usize = 32 << 20;

/// Where the listing of the topic's keys resumes.
#[derive(Debug, Default)]
pub(super) struct KeyListPosition {
    /// The end offsets of all partitions when the listing was first attempted.
    ends: Vec<i64>,
    partition: usize,
    first: Option<Bytes>,
}

impl KafkaRun {
    /// Compares the topic with the last messages of earlier runs, if there are any. `shared` is the last audit.
    pub(super) async fn recognise(&mut self, shared: &Arc<Mutex<TopicAudit>>) -> Result<(), SinkError> {
        let stored = self.ctx.state.as_deref().unwrap_or_default();
        let Some(known) = TopicState::decode(stored, &self.topic)? else { return Ok(()) };
        self.placement = known.placement;
        let (config, shared) = (self.config.clone(), shared.clone());
        let compare = move |caller: &CallerHandle| {
            let reader = TopicReader::sampling(&config, &known.topic, caller)?;
            let identify = |waits| {
                let place =
                    reader.place(known.partition, known.offset, Hlc::new(known.hlc).millis(), waits)?;
                known.recognise(reader.brokers_id().as_deref(), place)
            };
            match identify(true) {
                Err(suspicion) if suspicion.is_destination_changed() => {
                    reader.confirm_loss(|| identify(false))?
                }
                result => result?,
            }
            let (mut marks, mut audit) = (known.marks(), shared.lock().clone());
            audit.run(&reader, &marks).map_err(AuditFailure::into_error)?;
            *shared.lock() = audit;
            if known.marks.is_none() && known.committed.is_none() {
                // An earlier release stored only one message. What the other partitions have now must stay too.
                let others = reader.available_ends().unwrap_or_default();
                marks.extend(Mark::of_ends(others.into_iter().filter(|(at, _)| *at != known.partition)));
            }
            Ok(marks)
        };
        let found = CallerHandle::run(&self.ctx.tasks, compare).await?;
        self.adopt_marks(&found);
        Ok(())
    }

    /// Notes messages of earlier runs that the topic has.
    pub(super) fn adopt_marks(&mut self, found: &[Mark]) {
        for mark in found {
            self.progress.know(mark.partition, mark.offset);
        }
        self.sent.with(&self.progress, |marks| marks.confirm(found));
        self.delivered_before = true;
    }

    /// Starts the client and finds the topic, when the first record comes.
    pub(super) async fn connect(&mut self) -> Result<(), SinkError> {
        if self.producer.is_none() {
            self.start_client().await?;
        }
        if self.partitions == 0 {
            let partitions = self.find_topic().await?;
            self.place_keys(partitions).await?;
            self.progress.see_partitions(self.partitions);
            self.brokers_id = self.producer().brokers_id();
            self.ask_for_ends().await?;
            tracing::debug!(topic = %self.topic, partitions = self.partitions, "delivering");
        }
        Ok(())
    }

    async fn find_topic(&self) -> Result<u32, SinkError> {
        let tasks = self.ctx.tasks.clone();
        // One that had messages of this sink would lack them if it was created again.
        let creates = self.config.create_topic && !self.delivered_before;
        let (mut created, mut missing, mut last) = (false, false, Some(RDKafkaErrorCode::OperationTimedOut));
        let end = Instant::now() + self.config.connect_timeout.get();
        while Instant::now() < end {
            let seen = self.producer().look(&tasks, &self.topic).await?;
            // Brokers that start do not know all topics yet, so that is settled only at the end.
            missing = seen == TopicLookup::Missing && !creates;
            match seen {
                TopicLookup::Partitions(count) => return Ok(count),
                TopicLookup::Missing if missing => {}
                TopicLookup::Missing if !created => {
                    let (config, topic) = (self.config.clone(), self.topic.clone());
                    let creation = tasks.blocking(move || topic::admin::create(&config, &topic)).await;
                    creation.map_err(|error| {
                        SinkError::new(SinkErrorKind::Transient, "creating the topic did not complete")
                            .with_source(error)
                    })??;
                    created = true;
                }
                TopicLookup::Missing => last = None,
                TopicLookup::Unsettled(code) => last = Some(code),
            }
            self.progress.look()?;
            sleep(PAUSE).await;
        }
        let Self { topic, config, .. } = self;
        if missing {
            // If the sink has delivered to it, the next run decides whether it is gone.
            let (config, name) = (config.clone(), topic.clone());
            let look = move |caller: &CallerHandle| {
                let reader = TopicReader::open(&config, &name, caller)?;
                reader.confirm(|| reader.has(0, false))
            };
            if self.delivered_before || CallerHandle::run(&tasks, look).await? {
                return Err(faults::missing(topic));
            }
            let said = format!(
                "topic {topic} does not exist and create_topic is false; create it, or set create_topic = true"
            );
            return Err(SinkError::new(SinkErrorKind::Config, said));
        }
        Err(match last {
            Some(code) => faults::not_found(config, topic, code, &self.progress.connections()),
            None => faults::not_visible(topic),
        })
    }

    /// Returns the state by which a later run recognizes the topic.
    pub(super) fn state(&self) -> Bytes {
        self.committed_state().unwrap_or_else(|| self.newest_message(None))
    }

    /// Encodes the newest delivered message, from this run or an earlier one, with the position committed with it.
    pub(super) fn newest_message(&self, committed: Option<Cursor>) -> Bytes {
        let committed = committed.map(|committed| committed.to_string());
        let newest = self.progress.newest();
        let Some((newest, version)) = newest.and_then(|newest| Some((newest, self.sent.of(newest.number)?)))
        else {
            let before = self.ctx.state.clone().unwrap_or_default();
            return match TopicState::decode(&before, &self.topic) {
                Ok(Some(before)) if committed.is_some() => {
                    self.with_marks(TopicState { committed, ..before })
                }
                Ok(Some(before)) if before.marks.is_none() => self.with_marks(before),
                _ => before,
            };
        };
        let state = TopicState {
            cluster: self.brokers_id.clone(),
            topic: self.topic.to_string(),
            partition: newest.partition,
            offset: newest.offset,
            hlc: version.hlc.get(),
            origin: version.origin.get(),
            committed,
            marks: None,
            placement: None,
        };
        self.with_marks(state)
    }

    /// Encodes a state with the current marks and placement.
    fn with_marks(&self, state: TopicState) -> Bytes {
        let state = TopicState { placement: self.current_placement(), ..state };
        self.sent.with(&self.progress, |marks| state.with_marks(marks)).encode().into()
    }

    /// Some of the keys that the topic holds for this tree, partition by partition.
    pub(super) async fn keys(
        &mut self,
        anew: bool,
        awaited: &AwaitedEnds,
    ) -> Result<Vec<(Bytes, Version)>, SinkError> {
        self.connect().await?;
        if anew {
            // A former leader, or a commit whose markers are not written yet, would hide keys.
            let (config, topic) = (self.config.clone(), self.topic.clone());
            let look =
                move |caller: &CallerHandle| TopicReader::open(&config, &topic, caller)?.confirmed_ends();
            let ends = CallerHandle::run(&self.ctx.tasks, look).await?;
            if ends.is_empty() {
                return Err(faults::missing(&self.topic));
            }
            self.listing = KeyListPosition { ends: awaited.limit(ends), partition: 0, first: None };
        }
        while let Some(&end) = self.listing.ends.get(self.listing.partition) {
            let partition = i32::try_from(self.listing.partition).unwrap_or(i32::MAX);
            let first = self.listing.first.clone();
            let (config, topic, tree) = (self.config.clone(), self.topic.clone(), self.ctx.tree.clone());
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
            if keys.iter().any(|(key, _)| partition_of(key, self.partitions) != partition) {
                // Starting over cannot remove keys from their former partitions.
                self.note_moved_keys(self.partitions).await?;
            }
            self.listing.partition += usize::from(next.is_none());
            self.listing.first = next;
            if !keys.is_empty() {
                return Ok(keys);
            }
        }
        Ok(Vec::new())
    }
}
