//! [`TableRoutes`]: assigns the events of a block to the encoders and topics of their tables. Does no I/O.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidewire_connectors_base::internal::{
    ColumnGuard, EventPlace, EventTable, EventTransaction, RowEvent, RowOperation, TableEncoder, TableEvent,
    check_prefixes, event_topic, is_selected,
};
use tidewire_core::error::SinkError;
use tidewire_core::sink::EventBlock;

use super::outbox_topics::usable_topic;
use super::unreadable;
use crate::config::ROUTE;
use crate::sink::context::RunContext;
use crate::sink::topics::SinkTopics;

/// The encoder and a topic for one description of a table.
pub(crate) struct TableRoute {
    pub(crate) table: String,
    pub(crate) topic: Arc<str>,
    pub(crate) encoder: TableEncoder,
    /// The index of the topic in the run. Only the first event opens it, so that empty tables get no topic.
    pub(super) topic_index: Option<usize>,
    /// The difference of the key's Avro schema from that in the registry.
    pub(super) unregistered_key: Option<String>,
}

/// Where the next events of a table go.
enum TableTarget {
    /// `key_prefixes` leaves the table out.
    Nowhere,
    Route(u64),
    Outbox(Box<OutboxRoutes>),
}

/// The routes of an outbox, which gets one for each topic that its events choose.
struct OutboxRoutes {
    table: EventTable,
    /// Reads the routing column.
    encoder: TableEncoder,
    by_topic: BTreeMap<String, u64>,
}

/// An event to deliver, with the number of its route.
pub(crate) struct RoutedEvent<'a> {
    pub(super) route: u64,
    pub(crate) transaction: EventTransaction,
    /// Set only in the format `exact`.
    pub(super) place: Option<EventPlace>,
    pub(crate) event: RowEvent<'a>,
}

#[derive(Default)]
pub(crate) struct TableRoutes {
    /// The routes by number. A table has several while the block with its migration is delivered.
    routes: BTreeMap<u64, TableRoute>,
    current: BTreeMap<u32, TableTarget>,
    /// The numbers of the routes that the last block has added.
    pub(crate) added: std::ops::Range<u64>,
    /// Set if that block has announced the tables of a new pipeline. Lists the topics that should exist already.
    pub(super) expected_topics: Option<BTreeSet<Arc<str>>>,
    replaced: Vec<u64>,
    transaction: EventTransaction,
    place: Option<EventPlace>,
}

impl TableRoutes {
    /// Follows the descriptions in a block, and returns the events to deliver.
    pub(crate) fn read<'a>(
        &mut self,
        block: &'a EventBlock,
        run: &RunContext,
        topics: &SinkTopics,
        guard: &mut ColumnGuard,
    ) -> Result<Vec<RoutedEvent<'a>>, SinkError> {
        if block.is_first {
            *self = Self::default();
        }
        for number in self.replaced.drain(..) {
            self.routes.remove(&number);
        }
        (self.added.start, self.expected_topics) = (self.added.end, None);
        let (mut rest, mut events, mut described) = (&block.events[..], Vec::new(), Vec::new());
        let send_truncates = LazyCell::new(|| run.config.event_settings(&run.topic).send_truncates);
        let damaged = || unreadable("an event of the source");
        while !rest.is_empty() {
            match TableEvent::read(&mut rest).ok_or_else(damaged)? {
                TableEvent::Table(table) => {
                    self.describe(&table, run, guard)?;
                    described.push(table.description.prefix);
                }
                // A source that has a position was only reset.
                TableEvent::Announced(_) if !block.position.is_empty() => {}
                TableEvent::Announced(tables) => {
                    check_prefixes(&run.ctx.key_prefixes, &described)?;
                    guard.check_described()?;
                    let topic = |oid| match self.current.get(oid)? {
                        TableTarget::Route(route) => Some(self.routes[route].topic.clone()),
                        _ => None,
                    };
                    self.expected_topics = Some(tables.iter().filter_map(topic).collect());
                }
                TableEvent::Place(place) => self.place = Some(place),
                TableEvent::Transaction(transaction) => self.transaction = transaction,
                TableEvent::Change(event)
                    if event.operation == RowOperation::Truncate && !*send_truncates =>
                {
                    _ = self.place.as_mut().map(EventPlace::take);
                }
                TableEvent::Change(event) => {
                    guard.check_described()?;
                    let route = match self.current.get(&event.table).ok_or_else(damaged)? {
                        TableTarget::Nowhere => None,
                        TableTarget::Route(route) => Some(*route),
                        TableTarget::Outbox(_) => self.route_outbox(&event, run, topics)?,
                    };
                    let (transaction, place) = (self.transaction, self.place.as_mut().map(EventPlace::take));
                    events.extend(route.map(|route| RoutedEvent { route, transaction, place, event }));
                }
            }
        }
        Ok(events)
    }

    /// Replaces the routes of a table.
    fn describe(
        &mut self,
        table: &EventTable,
        run: &RunContext,
        guard: &mut ColumnGuard,
    ) -> Result<(), SinkError> {
        let target = if !is_selected(table, &run.ctx.key_prefixes)? {
            TableTarget::Nowhere
        } else if run.topic.contains(ROUTE) {
            let encoder = encoder_of(table, run)?;
            TableTarget::Outbox(
                OutboxRoutes { table: table.clone(), encoder, by_topic: BTreeMap::new() }.into(),
            )
        } else {
            TableTarget::Route(self.add(TableRoute::new(
                table,
                &event_topic(&run.topic, &table.description),
                run,
            )?))
        };
        if !matches!(target, TableTarget::Nowhere) {
            guard.describe(&table.description);
        }
        match self.current.insert(table.description.oid, target) {
            Some(TableTarget::Route(route)) => self.replaced.push(route),
            Some(TableTarget::Outbox(outbox)) => self.replaced.extend(outbox.by_topic.into_values()),
            _ => {}
        }
        Ok(())
    }

    /// Returns the route of an outbox's event, or `None` if it has no message.
    fn route_outbox(
        &mut self,
        event: &RowEvent<'_>,
        run: &RunContext,
        topics: &SinkTopics,
    ) -> Result<Option<u64>, SinkError> {
        let Some(TableTarget::Outbox(outbox)) = self.current.get_mut(&event.table) else { return Ok(None) };
        let Some(value) = outbox.encoder.outbox_route(event)? else { return Ok(None) };
        let requested = value.map(|value| run.topic.replace(ROUTE, &value));
        if let Some(route) = requested.as_ref().and_then(|topic| outbox.by_topic.get(topic)) {
            return Ok(Some(*route));
        }
        let used = topics.iter().filter(|topic| topic.is_used()).map(|topic| &*topic.tracker.name);
        let taken = used.chain(self.routes.values().map(|route| &*route.topic)).collect();
        let topic = usable_topic(run, (&name_of(&outbox.table), event.lsn), requested.as_deref(), &taken)?;
        if let Some(route) = outbox.by_topic.get(&topic) {
            return Ok(Some(*route));
        }
        let route = TableRoute::new(&outbox.table, &topic, run)?;
        if requested.as_ref() != Some(&topic) {
            tracing::warn!(table = %route.table, %topic, "events without a usable topic go to the fallback topic");
        }
        outbox.by_topic.insert(topic, self.added.end);
        Ok(Some(self.add(route)))
    }

    fn add(&mut self, route: TableRoute) -> u64 {
        self.routes.insert(self.added.end, route);
        self.added.end += 1;
        self.added.end - 1
    }

    pub(crate) fn get(&mut self, number: u64) -> &mut TableRoute {
        self.routes.get_mut(&number).expect("a route stays until the next block")
    }

    /// Returns the routes that must be opened for these events.
    pub(super) fn closed_among(&self, events: &[RoutedEvent<'_>]) -> BTreeSet<u64> {
        events
            .iter()
            .map(|event| event.route)
            .filter(|route| self.routes[route].topic_index.is_none())
            .collect()
    }

    /// Returns the name of the table that a topic belongs to.
    pub(super) fn table_in(&self, topic: &str) -> Option<&str> {
        self.routes.values().find(|route| *route.topic == *topic).map(|route| &*route.table)
    }
}

impl TableRoute {
    fn new(table: &EventTable, topic: &str, run: &RunContext) -> Result<Self, SinkError> {
        let (table, encoder) = (name_of(table), encoder_of(table, run)?);
        Ok(Self { table, topic: topic.into(), encoder, topic_index: None, unregistered_key: None })
    }
}

fn name_of(table: &EventTable) -> String {
    format!("{}.{}", table.description.schema, table.description.name)
}

fn encoder_of(table: &EventTable, run: &RunContext) -> Result<TableEncoder, SinkError> {
    TableEncoder::new(&run.config.event_settings(&run.topic), table)
}
