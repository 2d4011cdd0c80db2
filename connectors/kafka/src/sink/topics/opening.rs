//! Finds or creates the topics that a run is about to send to.

use std::collections::BTreeSet;

use tidewire_core::error::{SinkError, SinkErrorKind};
use tokio::time::{Instant, sleep};

use super::ends::MOST_ENDS;
use super::{MOST_TOPICS, SinkTopics};
use crate::audit::compaction;
use crate::client::lookup::{PAUSE, TopicLookup};
use crate::client::reader::TopicReader;
use crate::client::sharing::caller::CallerHandle;
use crate::client::topic_settings::TopicContents;
use crate::client::{admin, faults};
use crate::config::{table_names, topic_names};
use crate::sink::context::RunContext;

impl SinkTopics {
    /// A progress record must also have the ends of the topics that get no message in this run.
    pub(crate) async fn open_existing(&mut self, run: &RunContext) -> Result<(), SinkError> {
        let mut pending: Vec<usize> =
            (0..self.all.len()).filter(|at| self.all[*at].ends.complete().is_none()).collect();
        let (began, mut existing) = (Instant::now(), Vec::new());
        while !pending.is_empty() {
            let mut unsettled = None;
            for (at, seen) in self.look_up(run, std::mem::take(&mut pending)).await? {
                let topic = &self.all[at];
                match seen {
                    Ok(TopicLookup::Partitions(_))
                        if topic.is_used() || self.check_new_topic(run, &topic.name(), &existing).is_ok() =>
                    {
                        existing.push(at)
                    }
                    Ok(seen @ TopicLookup::Unsettled(_)) => {
                        pending.push(at);
                        unsettled = Some((at, seen));
                    }
                    // The table is empty, or `key_prefixes` leaves it out.
                    _ => {}
                }
            }
            self.pause_for(run, unsettled, began).await?;
        }
        self.open(run, &existing).await
    }

    /// Finds or creates topics, unless this run has done so.
    pub(crate) async fn open(&mut self, run: &RunContext, topics: &[usize]) -> Result<(), SinkError> {
        let topics: Vec<usize> = topics.iter().copied().filter(|at| self.all[*at].partitions == 0).collect();
        if topics.is_empty() {
            return Ok(());
        }
        for (before, at) in topics.iter().enumerate().filter(|_| run.config.has_tables()) {
            let name = self.all[*at].name();
            if !self.all[*at].delivered_before {
                self.check_new_topic(run, &name, &topics[..before])?;
            }
            run.slowdown.add_topic(&name);
        }
        let ((), found) = futures::future::try_join(
            self.prepare_creation(run, topics[0]),
            self.find_topics(run, topics.clone()),
        )
        .await?;
        for (at, partitions) in found {
            let name = self.all[at].name();
            compaction::check_keeps_items(&run.ctx, &run.config, &name).await?;
            self.brokers_id = self.brokers_id.take().or_else(|| run.producer().client().brokers_id());
            self.place_keys(run, at, partitions).await?;
            self.all[at].tracker.see_partitions(partitions);
            tracing::debug!(topic = %name, partitions, "delivering");
        }
        self.ask_for_ends(run, &topics).await
    }

    /// The first topics of a database are likely to be missing, so the admin client logs in while the producer does.
    async fn prepare_creation(&self, run: &RunContext, at: usize) -> Result<(), SinkError> {
        if !run.config.has_tables()
            || !self.may_create(run, at)
            || self.all.iter().any(|topic| topic.is_used())
        {
            return Ok(());
        }
        let (config, name) = (run.config.clone(), self.all[at].name());
        let connect = move |caller: &CallerHandle| {
            admin::connect_early(&config, &name, caller);
            Ok(())
        };
        run.clients.run(connect).await
    }

    /// Returns each topic with its partition count, after creating the missing ones together.
    async fn find_topics(
        &self,
        run: &RunContext,
        mut pending: Vec<usize>,
    ) -> Result<Vec<(usize, u32)>, SinkError> {
        let (mut began, mut found, mut created) = (Instant::now(), Vec::new(), Vec::new());
        while !pending.is_empty() {
            let (mut new, mut unsettled) = (Vec::new(), None);
            for (at, seen) in self.look_up(run, std::mem::take(&mut pending)).await? {
                match seen? {
                    TopicLookup::Partitions(count) => {
                        found.push((at, count));
                        continue;
                    }
                    TopicLookup::Missing if self.may_create(run, at) && !created.contains(&at) => {
                        created.push(at);
                        new.push(self.all[at].name());
                    }
                    // Brokers that start do not know all topics yet, so a missing one is settled only at the end.
                    seen => unsettled = unsettled.or(Some((at, seen))),
                }
                pending.push(at);
            }
            if !new.is_empty() {
                let config = run.config.clone();
                let has_keys = !config.has_events() && !run.ctx.changes.has_stream_items();
                let contents = if has_keys { TopicContents::Keys } else { TopicContents::Events };
                let create = move |caller: &CallerHandle| {
                    admin::create(
                        &config,
                        &new.iter().map(|name| &**name).collect::<Vec<_>>(),
                        contents,
                        caller,
                    )
                };
                run.clients.run(create).await?;
                began = Instant::now();
            }
            self.pause_for(run, unsettled, began).await?;
        }
        Ok(found)
    }

    /// A topic that had messages of this sink would lack them if it was created again.
    fn may_create(&self, run: &RunContext, at: usize) -> bool {
        run.config.create_topic && !self.all[at].delivered_before
    }

    /// Returns each topic with the brokers' answer.
    async fn look_up(
        &self,
        run: &RunContext,
        topics: Vec<usize>,
    ) -> Result<Vec<(usize, Result<TopicLookup, SinkError>)>, SinkError> {
        let names = topics.iter().map(|at| self.all[*at].name()).collect();
        let answers = run.producer().look(&run.ctx.tasks, names).await?;
        Ok(topics.into_iter().zip(answers).collect())
    }

    /// Pauses if a topic has to be looked up again. Fails if the lookups `began` too long ago.
    async fn pause_for(
        &self,
        run: &RunContext,
        unsettled: Option<(usize, TopicLookup)>,
        began: Instant,
    ) -> Result<(), SinkError> {
        let Some((at, seen)) = unsettled else { return Ok(()) };
        run.deliveries.look()?;
        let client = run.producer().client();
        let refusal = client.connections().lasting_refusal(&run.config, began);
        if let Some(refusal) = refusal.filter(|_| !seen.is_answered()) {
            return Err(refusal);
        }
        if began.elapsed() < run.config.connect_timeout.get() {
            sleep(PAUSE).await;
            return Ok(());
        }
        let topic = self.all[at].name();
        if let TopicLookup::Unsettled(code) = seen {
            return Err(faults::not_found(&run.config, &topic, code, &client.connections().describe()));
        }
        if self.may_create(run, at) {
            return Err(faults::not_visible(&topic));
        }
        let (config, name) = (run.config.clone(), topic.clone());
        let look = move |caller: &CallerHandle| {
            let reader = TopicReader::open(&config, &name, caller)?;
            reader.confirm(|| reader.has(0, false))
        };
        // If the sink has delivered to it, the next run decides whether it is gone.
        if self.all[at].delivered_before || run.clients.run(look).await? {
            return Err(faults::missing(&topic));
        }
        let message = format!(
            "topic {topic} does not exist and create_topic is false; create it, or set create_topic = true"
        );
        Err(SinkError::new(SinkErrorKind::Config, message))
    }

    /// Fetches the end offsets of all partitions once, unless an earlier record has them or there are too many to list.
    async fn ask_for_ends(&mut self, run: &RunContext, topics: &[usize]) -> Result<(), SinkError> {
        let mut wanted = Vec::new();
        for &at in topics.iter().filter(|_| run.progress_topic.is_some()) {
            let (topic, count) = (&self.all[at], self.all[at].partitions as usize);
            if topic.ends.complete().is_none() && count <= MOST_ENDS {
                wanted.extend((0..).take(count).map(|partition| (at, topic.name(), partition)));
            }
        }
        let (client, config) = (run.producer().client().clone(), run.config.clone());
        let ask = move |caller: &CallerHandle| {
            caller.together(client.lookups, &wanted, |(at, topic, partition)| {
                Ok((*at, (*partition, client.end_of(&config, (topic, *partition), caller)?)))
            })
        };
        for ends in CallerHandle::run(&run.ctx.tasks, ask).await?.chunk_by(|a, b| a.0 == b.0) {
            self.all[ends[0].0].ends.begin_at(ends.iter().map(|(_, end)| *end));
        }
        Ok(())
    }

    /// Opens topics, after any checks that were put off because their tables were removed.
    pub(crate) async fn check_and_open(
        &mut self,
        run: &RunContext,
        needed: BTreeSet<usize>,
    ) -> Result<(), SinkError> {
        let unchecked = needed.iter().filter(|at| self.all[**at].is_unchecked);
        let checks =
            unchecked.map(|at| (*at, self.all[*at].tracker.with_marks(|marks| marks.all()))).collect();
        self.audit_marks(run, checks).await?;
        self.open(run, &Vec::from_iter(needed)).await
    }

    /// Checks that the sink can use another topic, in addition to those that it is `opening`.
    fn check_new_topic(&self, run: &RunContext, name: &str, opening: &[usize]) -> Result<(), SinkError> {
        let new = opening.iter().map(|at| &self.all[*at]).filter(|topic| !topic.is_used());
        let used =
            self.all.iter().filter(|topic| topic.is_used()).chain(new).map(|topic| &topic.tracker.name);
        let mut taken = used.clone().chain(&run.progress_topic);
        let (command, others) = if run.config.has_events() {
            ("accept", "sources")
        } else {
            ("reset", "sinks with key_prefixes")
        };
        let problem = if let Some(other) = taken.find(|other| table_names::collide(other, name)) {
            format!(
                "it collides with topic {other}; set `topic` to another pattern, such as \
                 \"NAME.{{schema}}-{{table}}\", and {command} the sink"
            )
        } else if topic_names::check(name).is_err() {
            format!("its name is too long; shorten `topic`, and {command} the sink")
        } else if used.count() >= MOST_TOPICS {
            format!("a sink has at most {MOST_TOPICS} topics; divide the tables among {others}")
        } else {
            return Ok(());
        };
        Err(SinkError::new(
            SinkErrorKind::Config,
            format!("cannot deliver a table to topic {name}: {problem}"),
        ))
    }
}
