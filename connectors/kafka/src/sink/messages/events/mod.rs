//! [`Events`]: delivers the blocks of a source with `mode = "changes"` as messages.
//!
//! The progress record is the only place that says where the source resumes, so every record carries an
//! `EventProgress`, whichever site or instance of the sink writes it. A transaction contains only whole blocks.

mod adoption;
mod last_events;
mod outbox_topics;
mod removed;
mod routes;

use std::collections::{BTreeSet, VecDeque};

use tidewire_connectors_base::format::Message;
use tidewire_connectors_base::internal::{
    ColumnGuard, EventParts, EventPlace, RowOperation, TableEncoder, check_format,
};
use tidewire_core::clock::{SystemClock, WallClock as _};
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::Batch;
use tidewire_core::sink::{BlockFollower, BlockProgress, EventBlock};

use self::removed::RemovedTopics;
use self::routes::{RoutedEvent, TableRoutes};
use super::Pipeline;
use crate::client::faults;
use crate::client::message::fingerprint;
use crate::partitioner::partition_of;
use crate::sink::context::RunContext;
use crate::sink::guarantee::Guarantee;
use crate::sink::guarantee::blocks::BlockContents;
use crate::sink::guarantee::exactly_once::ExactlyOnce;
use crate::sink::output::Output;

/// The header with the ID of an event in the format `exact`.
const ID_HEADER: &str = "tw-id";

/// The event of a message that may still be rejected.
struct SentEvent {
    /// The number of the message in the run.
    number: u64,
    place: EventPlace,
    operation: RowOperation,
    /// The index of the message among those of its event, and their count.
    part: (usize, usize),
}

#[derive(Default)]
pub(crate) struct Events {
    /// Set once the run has read its position.
    follower: Option<BlockFollower>,
    parts: EventParts,
    routes: TableRoutes,
    guard: ColumnGuard,
    sent: VecDeque<SentEvent>,
    pub(crate) removed: RemovedTopics,
    /// The client that registers the schemas of all tables.
    #[cfg(feature = "avro")]
    registry: super::registry::SharedRegistry,
}

/// Returns the transactions that the settings of this mode require.
fn transactions(guarantee: &mut Guarantee) -> &mut ExactlyOnce {
    guarantee.transactions().expect("change events are delivered exactly once")
}

impl Events {
    /// Continues after the block in the last committed record, and tells the source.
    pub(crate) fn resume(&mut self, Pipeline { out, guarantee, .. }: &mut Pipeline) -> Result<(), SinkError> {
        let ExactlyOnce { found, blocks, .. } = transactions(guarantee);
        let stored = found.as_ref().and_then(|found| found.events.clone()).unwrap_or_default();
        let committed = stored.block.map(|text| text.parse()).transpose();
        let committed = committed.map_err(|_| unreadable("the position in the progress topic"))?;
        let settings = out.run.config.event_settings(&out.run.topic);
        if committed.as_ref().is_some_and(|committed: &BlockProgress| !committed.position.is_empty()) {
            check_format(&out.run.ctx, stored.is_exact, settings.is_exact())?;
        }
        blocks.is_exact = settings.is_exact();
        out.run.tenure().inspect(|tenure| tenure.set_event_needs(settings.needs()));
        let follower = self.follower.insert(BlockFollower::new(committed, &out.run.ctx.random));
        (blocks.sent, blocks.adopted) = (Some(follower.progress()), stored.adopted);
        adoption::note_accepted_keys(&out.run, &blocks.adopted);
        let RunContext { config, ctx, .. } = &out.run;
        self.guard = ColumnGuard::of_tables(&config.format(), config.source.as_deref(), ctx, &[]);
        blocks.report(&out.run);
        Ok(())
    }

    /// Hands the blocks of a batch to the client, except for those that do not continue the delivered ones.
    pub(crate) async fn write(&mut self, pipeline: &mut Pipeline, batch: &Batch) -> Result<(), SinkError> {
        self.removed.follow(&mut pipeline.out);
        let changes = pipeline.out.run.ctx.changes.try_decode(batch, batch.start().lsn);
        for change in changes.map_err(SinkError::unreadable_value)? {
            pipeline.prepare().await?;
            let mut block = EventBlock::decode(change.value.clone())?;
            let Some(progress) =
                self.follower.as_mut().and_then(|it| it.accept(&block).then(|| it.progress()))
            else {
                continue;
            };
            if block.is_first {
                self.parts = EventParts::default();
            }
            block.events = self.parts.join(block.events);
            let (out, once) = (&mut pipeline.out, transactions(&mut pipeline.guarantee));
            self.send_block(out, once, &block).await?;
            once.blocks.end_block(progress);
            once.end_block();
            once.writer.pass(out.run.ctx.cluster.tag(), std::slice::from_ref(&change));
            let arrived = out.end_write().await?;
            self.sent.drain(..self.sent.partition_point(|sent| sent.number < arrived));
        }
        // A block without messages is durable only with the progress record, which gets the next number.
        let (out, writer) = (&mut pipeline.out, &mut transactions(&mut pipeline.guarantee).writer);
        writer.reach(batch.end());
        out.ledger.end(out.next + u64::from(writer.is_new()), batch.end());
        Ok(())
    }

    async fn send_block(
        &mut self,
        out: &mut Output,
        once: &mut ExactlyOnce,
        block: &EventBlock,
    ) -> Result<(), SinkError> {
        let events = self.routes.read(block, &out.run, &out.topics, &mut self.guard);
        once.blocks.current = match &events {
            Ok(events) if !events.is_empty() => BlockContents::Changes,
            Ok(_) if self.routes.added.is_empty() => BlockContents::Position,
            _ => BlockContents::Descriptions,
        };
        let events = events?;
        if self.routes.expected_topics.is_some() {
            adoption::forget_checks(&out.run, &mut once.blocks.adopted);
        }
        let closed = self.routes.closed_among(&events);
        let unchecked = self.unchecked_routes(&out.run, &once.blocks.adopted, &closed);
        if !closed.is_empty() || !unchecked.is_empty() {
            // The following steps can take longer than a transaction may last.
            once.commit_if_owed(out).await?;
            self.check_topics(out, &mut once.blocks.adopted, unchecked).await?;
            self.open_routes(out, &mut once.blocks.adopted, &closed).await?;
        }
        once.begin_block(out).await?;
        self.send_events(out, &events).await
    }

    async fn send_events(&mut self, out: &mut Output, events: &[RoutedEvent<'_>]) -> Result<(), SinkError> {
        let (mut messages, mut id) = (<[Message; 3]>::default(), (ID_HEADER, String::new()));
        let now_us = SystemClock.now_millis().cast_signed() * 1_000;
        out.begin_write(events.len());
        for RoutedEvent { route, transaction, place, event } in events {
            let (route, operation) = (self.routes.get(*route), event.operation);
            let at = route.topic_index.expect("the routes of this block are open");
            let messages = route.encoder.encode(transaction, event, now_us, &mut messages)?;
            for (index, message) in messages.iter().enumerate() {
                place.inspect(|place| place.write_id(&mut id.1, operation, index, messages.len()));
                let (id, count) = (place.and(Some(&id)), out.topics[at].partitions);
                let own = message.key().map_or(0, |key| partition_of(key, count));
                // Nothing orders the partitions, so each needs the event that removes its earlier rows.
                let is_for_all = id.is_some() && operation.removes_earlier_rows();
                for partition in if is_for_all { 0..count.cast_signed() } else { own..own + 1 } {
                    out.topics[at]
                        .tracker
                        .end_change(out.next + 1, fingerprint(message.key(), message.value()));
                    let part = (index, messages.len());
                    self.sent.extend(place.map(|place| SentEvent {
                        number: out.next,
                        place,
                        operation,
                        part,
                    }));
                    if out.run.config.outbox.is_some() {
                        let own =
                            || message.headers().iter().chain(id.map(|(name, text)| (*name, text.as_str())));
                        let own = || own().map(|(name, text)| (name, Some(text.as_bytes())));
                        out.send_now(at, partition, message, || own().chain(route.encoder.outbox_headers()))
                            .await?;
                    } else {
                        out.send(at, partition, message, id).await?;
                    }
                }
            }
            tokio::task::coop::consume_budget().await;
        }
        Ok(())
    }

    /// Finds or creates the topics of these routes, and registers their schemas.
    async fn open_routes(
        &mut self,
        Output { run, topics, .. }: &mut Output,
        adopted: &mut BTreeSet<u32>,
        routes: &BTreeSet<u64>,
    ) -> Result<(), SinkError> {
        let mut needed = BTreeSet::new();
        for &route in routes {
            #[cfg(feature = "avro")]
            self.find_schema_ids(run, route, true).await?;
            let route = self.routes.get(route);
            needed.insert(*route.topic_index.insert(topics.index_of(run, &route.topic)));
            adopted.insert(adoption::hash_of(&run.config, &route.topic));
        }
        topics.check_and_open(run, needed).await
    }

    /// Gives a route's encoder the IDs of its schemas. Unless `may_register` is set, a new schema gets no valid ID.
    #[cfg(feature = "avro")]
    async fn find_schema_ids(
        &mut self,
        run: &RunContext,
        route: u64,
        may_register: bool,
    ) -> Result<(), SinkError> {
        let Some(registry) = &run.config.schema_registry else { return Ok(()) };
        let client = self.registry.client(&run.config, registry, &run.ctx.tasks).await?;
        let route = self.routes.get(route);
        let TableEncoder::Debezium(encoder) = &mut route.encoder else { return Ok(()) };
        let ([key, value], mut ids) = (encoder.avro_schemas(), [u32::MAX; 2]);
        for (at, (part, schema)) in [("key", key), ("value", value)].into_iter().enumerate() {
            let (Some(schema), subject) = (schema, format!("{}-{part}", route.topic)) else { continue };
            match super::registry::event_schema_id(client, &subject, &schema, may_register).await? {
                Ok(id) => ids[at] = id,
                Err(difference) if part == "key" => route.unregistered_key = Some(difference),
                Err(_) => {}
            }
        }
        encoder.set_schema_ids(ids[0], ids[1]);
        Ok(())
    }

    /// Turns a `Record` error into a halt, because the pump would offer to skip a whole block.
    pub(super) fn halt_at_event(&self, run: &RunContext, error: &SinkError) -> SinkError {
        let (rejected, mut event) = (run.deliveries.rejected(), "an event".to_owned());
        if let Some(sent) =
            rejected.as_ref().and_then(|(number, _)| self.sent.iter().find(|it| it.number == *number))
        {
            sent.place.write_id(&mut event, sent.operation, sent.part.0, sent.part.1);
            event.insert_str(0, "event ");
        }
        let table = rejected.and_then(|(_, topic)| self.routes.table_in(&topic));
        let table = table.map_or(String::new(), |table| format!(" of table {table}"));
        let reason = error.to_string().replace(&format!("; {}", faults::SET_ASIDE), "");
        let message = format!(
            "cannot deliver {event}{table}: {reason}; then run `tidewire sinks restart {} --tree {}`, which skips nothing",
            run.ctx.sink, run.ctx.tree
        );
        SinkError::new(SinkErrorKind::Config, message)
    }
}

fn unreadable(what: &str) -> SinkError {
    let message = format!("{what} is damaged or from a newer release; upgrade this site");
    SinkError::new(SinkErrorKind::Config, message)
}
