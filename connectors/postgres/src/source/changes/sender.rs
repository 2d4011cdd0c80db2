//! [`EventSender`]: collects the events of one run into blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_connectors_base::internal::{
    Datum, EventParts, EventPlace, EventTable, EventTransaction, RowEvent, RowOperation, TableEvent,
};
use tidewire_core::reports::EventNeeds;
use tidewire_source::{BlockWriter, SourceContext, SourceError};
use tokio_postgres::types::Type;

use super::counts::EventCounts;
use super::listing::Listing;
use super::position::{CopyRequests, EventPosition};
use super::schemas::Schemas;
use super::watch::{TableWatch, WatchMemory};
use crate::source::pgoutput::Relation;
use crate::source::position::Lsn;
use crate::source::rows::Field;
use crate::source::tables::Table;
use crate::source::wire::ReplicationConnection;
use crate::source::{FirstCopy, Session};

/// The size at which a block is cut. A larger event gets blocks of its own.
const BLOCK_BYTES: usize = 256 << 10;

/// The given tables that have rows, according to the statistics.
const WITH_ROWS: &str =
    "SELECT oid FROM pg_class WHERE oid = ANY ($1) AND (reltuples > 0 OR pg_stat_get_live_tuples(oid) > 0)";

pub(super) struct EventSender<'a> {
    pub(super) session: Session<'a>,
    pub(super) ctx: &'a mut SourceContext,
    pub(super) writer: BlockWriter,
    pub(super) requests: CopyRequests,
    /// The position after the collected events.
    pub(super) position: EventPosition,
    /// The earlier positions from which this run does not continue, as after a reset. They must not be confirmed.
    pub(super) outdated: Vec<Bytes>,
    /// The age of the last transaction that was read.
    pub(super) age: &'a Mutex<Option<Duration>>,
    pub(super) counts: &'a Mutex<EventCounts>,
    pub(super) schemas: Schemas,
    pub(super) needs: EventNeeds,
    pub(super) listing: Listing,
    /// Set if the source copies tables by itself.
    pub(super) watch: Option<WatchMemory>,
    /// The tables whose last copy has failed.
    pub(super) failed_tables: BTreeSet<u32>,
    /// The place of the next change.
    place: EventPlace,
    /// The size at which the current block is cut.
    block_bytes: usize,
    /// The last description of each table that this run has sent.
    sent: BTreeMap<u32, EventTable>,
    events: Vec<u8>,
    /// The number of changes in `events`, and the offset of the last one.
    changes: u64,
    last_change: Option<usize>,
    max_bytes: usize,
    /// The position of the last block.
    written: Bytes,
}

impl<'a> EventSender<'a> {
    pub(super) fn new(
        session: Session<'a>,
        ctx: &'a mut SourceContext,
        writer: BlockWriter,
        schemas: Schemas,
        requests: CopyRequests,
        age: &'a Mutex<Option<Duration>>,
        counts: &'a Mutex<EventCounts>,
    ) -> Self {
        let needs = writer.needs();
        let has_watch = needs.is_exact && needs.keeps_tables && session.config.first_copy == FirstCopy::Copy;
        Self {
            needs,
            listing: Listing::default(),
            watch: has_watch.then(WatchMemory::default),
            failed_tables: BTreeSet::new(),
            place: EventPlace::default(),
            block_bytes: BLOCK_BYTES,
            outdated: ctx.position().into_iter().chain(writer.position()).collect(),
            max_bytes: writer.max_bytes(),
            written: writer.position().unwrap_or_default(),
            position: EventPosition::default(),
            sent: BTreeMap::new(),
            events: Vec::new(),
            changes: 0,
            last_change: None,
            session,
            ctx,
            writer,
            requests,
            age,
            counts,
            schemas,
        }
    }

    /// Opens a replication connection to a server whose history includes the position.
    pub(super) async fn connect(&mut self) -> Result<ReplicationConnection, SourceError> {
        self.session.connect(self.ctx, &self.position.in_stream(), &mut self.position.timeline).await
    }

    /// Returns whether the block has to be written before an event with this many bytes is added.
    pub(super) fn is_full(&self, bytes: usize) -> bool {
        !self.events.is_empty() && self.events.len() + bytes > self.block_bytes.min(self.max_bytes / 2)
    }

    /// Returns the watch over the tables, if the source copies them by itself.
    pub(super) fn watch(&mut self) -> Option<TableWatch<'_>> {
        let Self { session, watch, requests, position, .. } = self;
        Some(TableWatch { catalog: session.catalog, memory: watch.as_mut()?, requests, position })
    }

    /// Ends the report of a problem with the copy, unless a table is still failing.
    pub(super) fn clear_problem(&self) {
        if self.failed_tables.is_empty() {
            self.ctx.reporter().set_problem(None);
        }
    }

    /// Returns whether each copy of a table ends with a closing event.
    pub(super) fn closes_copies(&self) -> bool {
        self.needs.is_exact && self.needs.keeps_tables
    }

    /// Begins or ends a copy that takes turns with the stream, and so must stay only just ahead of the sink.
    pub(super) async fn set_paced(&mut self, is_paced: bool) {
        self.writer.can_pause_copy = is_paced;
        self.block_bytes =
            if is_paced { self.writer.keep_pace().await.min(BLOCK_BYTES) } else { BLOCK_BYTES };
    }

    /// Starts the transaction or the snapshot at `lsn`, or continues it after the changes that an `earlier` run has sent.
    pub(super) async fn push_transaction(
        &mut self,
        transaction: EventTransaction,
        lsn: Lsn,
        earlier: u64,
    ) -> Result<(), SourceError> {
        self.push(&TableEvent::Transaction(transaction)).await?;
        self.place = EventPlace { reset: self.requests.reset, lsn: lsn.0, earlier };
        if self.writer.is_at_least_once() || self.needs.is_exact {
            self.push(&TableEvent::Place(self.place)).await?;
        }
        Ok(())
    }

    /// Returns a place for a closing event, which sorts before all further changes.
    pub(super) fn reserve_place(&mut self) -> EventPlace {
        let reserved = self.place.take();
        TableEvent::Place(self.place).write(&mut self.events);
        reserved
    }

    /// Adds a closing event. It never cuts the block, so that the caller can move the position together with it.
    pub(super) fn push_closing(&mut self, table: &EventTable, place: EventPlace) {
        let oid = table.description.oid;
        if self.sent.insert(oid, table.clone()).as_ref() != Some(table) {
            TableEvent::Table(Box::new(table.clone())).write(&mut self.events);
        }
        let closing = RowEvent {
            table: oid,
            operation: RowOperation::Close,
            lsn: self.place.lsn,
            old: None,
            new: None,
        };
        for event in [TableEvent::Place(place), TableEvent::Change(closing), TableEvent::Place(self.place)] {
            event.write(&mut self.events);
        }
    }

    /// Adds an entry that is not a change.
    async fn push(&mut self, event: &TableEvent<'_>) -> Result<(), SourceError> {
        let mut bytes = Vec::with_capacity(32);
        event.write(&mut bytes);
        if self.is_full(bytes.len()) {
            self.flush().await?;
        }
        self.events.append(&mut bytes);
        Ok(())
    }

    /// Adds a change. The block must not be [full](Self::is_full).
    pub(super) fn push_change(&mut self, change: RowEvent<'_>) {
        (self.changes, self.last_change) = (self.changes + 1, Some(self.events.len()));
        self.place.earlier += 1;
        self.counts.lock().count(change.table, change.operation);
        TableEvent::Change(change).write(&mut self.events);
    }

    /// Replaces the operation of the block's last change, which is its first byte.
    pub(super) fn mark_last(&mut self, operation: RowOperation) {
        let Some(offset) = self.last_change else { return };
        // As in Debezium, the start of the whole copy takes precedence over the end of a table.
        if operation == RowOperation::CopyLast || self.events[offset] != RowOperation::CopyFirst as u8 {
            self.events[offset] = operation as u8;
        }
    }

    /// Writes a block with the position, even if it has no events.
    pub(super) async fn flush(&mut self) -> Result<(), SourceError> {
        if self.watch.as_ref().is_some_and(|watch| watch.is_unstored) {
            self.store_tables()?;
        }
        self.write(self.position.encode()).await
    }

    async fn write(&mut self, position: Bytes) -> Result<(), SourceError> {
        let room = self.max_bytes.saturating_sub(position.len().max(self.written.len()));
        for (contents, is_last) in EventParts::split(&self.events, room.min(2 * BLOCK_BYTES)) {
            self.writer
                .write(self.ctx, contents, if is_last { &position } else { &self.written }.clone())
                .await?;
        }
        self.written = position;
        self.writer.count_events(std::mem::take(&mut self.changes));
        self.events.clear();
        self.events.shrink_to(4 * BLOCK_BYTES);
        self.last_change = None;
        Ok(())
    }

    /// Describes a relation of a transaction or of the catalog, and stores the description in the tree.
    pub(super) async fn describe(
        &mut self,
        relation: &Relation,
        transaction: Option<(u32, Lsn)>,
    ) -> Result<EventTable, SourceError> {
        let table = Box::pin(self.schemas.describe(self.session.catalog, relation, transaction)).await?;
        self.store_descriptions().map(|()| table)
    }

    pub(super) fn store_descriptions(&mut self) -> Result<(), SourceError> {
        for (prefix, description) in self.schemas.changed.drain(..) {
            self.writer.describe(&prefix, description)?;
        }
        Ok(())
    }

    /// Adds a description, unless the sink has it already.
    pub(super) async fn push_table(&mut self, table: &EventTable) -> Result<(), SourceError> {
        if self.sent.insert(table.description.oid, table.clone()).as_ref() != Some(table) {
            self.push(&TableEvent::Table(Box::new(table.clone()))).await?;
        }
        Ok(())
    }

    /// Sends the descriptions of `tables` without moving the position, and waits until the sink has accepted them.
    pub(super) async fn announce(&mut self, tables: &[Table]) -> Result<(), SourceError> {
        for table in tables {
            let described = self.describe(&table.relation(), None).await?;
            self.sent.insert(table.oid, described.clone());
            TableEvent::Table(Box::new(described)).write(&mut self.events);
        }
        let uncopied: Vec<_> =
            tables.iter().filter(|_| self.position.copy.is_none()).map(|table| table.oid).collect();
        let with_rows = self.session.catalog.query(WITH_ROWS, &[(&uncopied, Type::OID_ARRAY)]).await?;
        TableEvent::Announced(with_rows.iter().map(|row| row.get(0)).collect()).write(&mut self.events);
        self.write(self.written.clone()).await?;
        self.writer.flush().await;
        Ok(())
    }

    /// Stores the list of the tables if it has changed.
    pub(super) fn store_tables(&mut self) -> Result<(), SourceError> {
        for (oid, table) in &mut self.requests.tables {
            table.is_waiting =
                table.request > self.position.begun() || self.position.is_copying(*oid, table.request);
        }
        self.watch.iter_mut().for_each(|watch| watch.is_unstored = false);
        let timeline = self.requests.encode();
        self.writer.check_size("the list of the tables", timeline.len())?;
        self.ctx.set_timeline(timeline);
        Ok(())
    }
}

/// Makes the columns optional in which `row` has nulls, because they have become `NOT NULL` only since. Returns whether
/// the description has changed.
pub(super) fn allow_nulls(table: &mut EventTable, row: &[Field<'_>]) -> bool {
    let mut has_changed = false;
    for (column, field) in table.description.columns.iter_mut().zip(row) {
        has_changed |= matches!(field, Field::Null) && std::mem::take(&mut column.is_required);
    }
    has_changed
}

/// Returns the size of a row in a block.
pub(super) fn row_bytes(row: &[Field<'_>]) -> usize {
    let bytes = |field: &Field<'_>| match field {
        Field::Text(text) => 4 + text.len(),
        _ => 4,
    };
    row.iter().map(bytes).sum()
}

pub(super) fn into_datums(row: Vec<Field<'_>>) -> Vec<Datum<'_>> {
    let convert = |field| match field {
        Field::Text(text) => Datum::Text(text),
        Field::Null => Datum::Null,
        _ => Datum::Unchanged,
    };
    row.into_iter().map(convert).collect()
}
