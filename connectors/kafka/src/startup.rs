//! The start of a run: verifies that the topics are the same as before, and starts the client once there is
//! something to deliver.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rdkafka::error::RDKafkaErrorCode;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::Cursor;
use tidewire_core::id::Hlc;
use tokio::time::{Instant, sleep};

use super::faults;
use super::late::take_checked;
use super::run::KafkaRun;
use super::topic::audit::{AuditFailure, TopicAudits};
use super::topic::mark_epochs::MarkEpochs;
use super::topic::marks::Mark;
use super::topic::reader::{CallerHandle, TopicReader};
use super::topic::state::{StateRoom, TopicState};
use super::topic::{self, TopicLookup};

/// The pause before a request with an inconclusive response is repeated.
pub(super) const PAUSE: Duration = Duration::from_millis(100);
/// The topics are checked by up to this many clients at once, each of which gets at least as many topics.
const CHECKING_CLIENTS: usize = 8;

impl KafkaRun {
    /// Gives each topic its part of the stored state.
    fn load_state(&mut self) -> Result<(), SinkError> {
        if self.has_tables() {
            self.load_table_states()?;
            return self.read_tables();
        }
        let checked = take_checked(&mut self.ctx.state);
        let text = self.ctx.state.clone().unwrap_or_default();
        self.topics[0].stored = TopicState::decode(&text, &self.topic)?.map(|state| (state, text));
        self.watch_topic(0, checked);
        Ok(())
    }

    /// Compares the topics with the last messages of earlier runs, if there are any.
    pub(super) async fn recognise(&mut self, audits: Arc<TopicAudits>) -> Result<(), SinkError> {
        self.inherit_state().await?;
        self.load_state()?;
        let mut checks = Vec::new();
        for (at, topic) in self.topics.iter_mut().enumerate() {
            let Some((known, _)) = &topic.stored else { continue };
            Mark::check_stored(known.marks.as_deref(), &known.topic)?;
            topic.placement = known.placement;
            if let Some(risk) = known.risk {
                topic.tracker.note_risk(risk);
                topic.tracker.report_risk(&self.ctx);
            }
            checks.push((at, known.clone()));
        }
        let epochs = MarkEpochs::new(&self.config, &self.ctx);
        let compare = move |reader: &TopicReader<'_>, known: TopicState| {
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
            let mut marks = audits.run(reader, &known.marks(), &epochs).map_err(AuditFailure::into_error)?;
            if known.marks.is_none() && known.committed.is_none() {
                // An earlier release stored only one message. What the other partitions have now must stay too.
                let others = reader.available_ends().unwrap_or_default();
                marks.extend(Mark::of_ends(others.into_iter().filter(|(at, _)| *at != known.partition)));
            }
            Ok(marks)
        };
        self.find_marks(checks, compare).await
    }

    /// Runs a blocking check on each of the listed topics, and notes the messages of earlier runs that it has found.
    pub(super) async fn find_marks<T: Send + 'static>(
        &mut self,
        mut checks: Vec<(usize, T)>,
        check: impl Fn(&TopicReader<'_>, T) -> Result<Vec<Mark>, SinkError> + Clone + Send + 'static,
    ) -> Result<(), SinkError> {
        let (tasks, mut clients) = (self.ctx.tasks.clone(), Vec::new());
        let share = checks.len().div_ceil(CHECKING_CLIENTS).max(CHECKING_CLIENTS);
        while !checks.is_empty() {
            let own: Vec<_> = checks
                .drain(..share.min(checks.len()))
                .map(|(at, input)| (at, self.topics[at].name(), input))
                .collect();
            let (config, topic, check) = (self.config.clone(), self.topic.clone(), check.clone());
            clients.push(CallerHandle::run(&tasks, move |caller: &CallerHandle| {
                let (client, mut found) = (TopicReader::sampling(&config, &topic, caller)?, Vec::new());
                for (at, name, input) in own {
                    found.push((at, check(&client.of_topic(&name), input)?));
                }
                Ok(found)
            }));
        }
        for (at, marks) in futures::future::try_join_all(clients).await?.into_iter().flatten() {
            self.topics[at].adopt_marks(&marks);
        }
        Ok(())
    }

    /// Starts the client when the first record comes. A sink with only one topic also finds that topic.
    pub(super) async fn connect(&mut self) -> Result<(), SinkError> {
        if self.producer.is_none() {
            self.start_client().await?;
            if self.has_tables() && self.writer.is_some() {
                self.open_existing_topics().await?;
            }
        }
        if self.has_tables() { Ok(()) } else { self.open_topic(0).await }
    }

    /// A progress record must also have the ends of the topics that get no message in this run.
    async fn open_existing_topics(&mut self) -> Result<(), SinkError> {
        for at in 0..self.topics.len() {
            if self.topics[at].ends.complete().is_some() {
                continue;
            }
            let name = self.topics[at].name();
            match self.producer().look(&self.ctx.tasks, &name).await {
                Ok(TopicLookup::Partitions(_))
                    if self.topics[at].is_used() || self.check_new_topic(&name).is_ok() =>
                {
                    self.open_topic(at).await?
                }
                Ok(TopicLookup::Unsettled(code)) => {
                    return Err(faults::not_found(&self.config, &name, code, &self.progress.connections()));
                }
                // The table is empty, or `key_prefixes` leaves it out.
                _ => {}
            }
        }
        Ok(())
    }

    /// Finds or creates a topic, unless this run has done so.
    pub(super) async fn open_topic(&mut self, at: usize) -> Result<(), SinkError> {
        if self.topics[at].partitions > 0 {
            return Ok(());
        }
        let (name, delivered_before) = (self.topics[at].name(), self.topics[at].delivered_before);
        if self.has_tables() {
            if !delivered_before {
                self.check_new_topic(&name)?;
            }
            self.progress.slowdown.add_topic(&name);
        }
        let partitions = self.find_topic(&name, delivered_before).await?;
        topic::compaction::check_keeps_items(&self.ctx, &self.config, &name).await?;
        self.brokers_id = self.brokers_id.take().or_else(|| self.producer().brokers_id());
        self.topics[at].place_keys(&self.config, &self.ctx, self.brokers_id.as_deref(), partitions).await?;
        self.topics[at].tracker.see_partitions(partitions);
        self.ask_for_ends(at).await?;
        tracing::debug!(topic = %name, partitions, "delivering");
        Ok(())
    }

    async fn find_topic(&self, topic: &Arc<str>, delivered_before: bool) -> Result<u32, SinkError> {
        let tasks = self.ctx.tasks.clone();
        // One that had messages of this sink would lack them if it was created again.
        let creates = self.config.create_topic && !delivered_before;
        let (mut created, mut missing, mut last) = (false, false, Some(RDKafkaErrorCode::OperationTimedOut));
        let end = Instant::now() + self.config.connect_timeout.get();
        while Instant::now() < end {
            let seen = self.producer().look(&tasks, topic).await?;
            // Brokers that start do not know all topics yet, so that is settled only at the end.
            missing = seen == TopicLookup::Missing && !creates;
            match seen {
                TopicLookup::Partitions(count) => return Ok(count),
                TopicLookup::Missing if missing => {}
                TopicLookup::Missing if !created => {
                    let (config, topic) = (self.config.clone(), topic.clone());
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
        let config = &self.config;
        if missing {
            // If the sink has delivered to it, the next run decides whether it is gone.
            let (config, name) = (config.clone(), topic.clone());
            let look = move |caller: &CallerHandle| {
                let reader = TopicReader::open(&config, &name, caller)?;
                reader.confirm(|| reader.has(0, false))
            };
            if delivered_before || CallerHandle::run(&tasks, look).await? {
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
        if self.has_tables() {
            return self.table_states(committed);
        }
        let (topic, room) = (&self.topics[0], StateRoom::OF_ONLY_TOPIC);
        let state = topic.state(self.brokers_id.as_deref(), committed, room);
        topic.tracker.report_risk(&self.ctx);
        topic.tracker.with_checked(state, room)
    }
}
