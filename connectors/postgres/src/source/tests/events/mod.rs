//! Tests of `mode = "changes"`, and the [`Pipe`] that plays their sink.

mod copies;
mod exact;
mod migrations;
mod schedules;
mod slots;
mod streaming;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tidewire_connectors_base::internal::{
    Datum, EventParts, EventPlace, EventTable, EventTransaction, RowOperation, TableEvent,
};
use tidewire_core::limits::Limits;
use tidewire_core::reports::EventNeeds;
use tidewire_source::testing::{BlockSink, SourceRig};
use tidewire_source::{SourceReport, SourceState};
use tokio::time::{Instant, timeout};

use super::database::Database;
use crate::PostgresSourceMode;

const TABLE: &str = "CREATE TABLE t (id int PRIMARY KEY, n text);";
const PUBLISH: &str = "CREATE PUBLICATION p FOR ALL TABLES;";
const CREATE_SLOT: &str = "SELECT pg_create_logical_replication_slot('$SLOT', 'pgoutput')";
const PATIENCE: Duration = Duration::from_mins(2);

/// A delivered change, with the description and the transaction that apply to it.
struct Delivered {
    /// The operation, the table and the rows, as in `u t 1,a 1,b`. A null is `-`, and an unchanged value is `=`.
    text: String,
    operation: RowOperation,
    lsn: u64,
    /// The ID of its last message, if the source has sent places.
    id: String,
    old: Option<Vec<Datum<'static>>>,
    new: Option<Vec<Datum<'static>>>,
    table: EventTable,
    transaction: EventTransaction,
}

/// A source with small blocks, and a sink that delivers only while the test waits for something.
struct Pipe {
    database: Database,
    rig: SourceRig,
    sink: BlockSink,
    parts: EventParts,
    tables: BTreeMap<u32, EventTable>,
    transaction: Option<EventTransaction>,
    place: EventPlace,
    changes: VecDeque<Delivered>,
}

impl Pipe {
    async fn new(setup: &str) -> Self {
        Self::of(Database::new(setup).await).await
    }

    async fn of(mut database: Database) -> Self {
        database.config.mode = PostgresSourceMode::Changes;
        let rig = SourceRig::with_limits(Limits { max_record_bytes: 16 << 10, ..Limits::default() }).await;
        let sink = BlockSink::new(rig.tree(), SourceRig::SOURCE);
        Self {
            database,
            rig,
            sink,
            parts: EventParts::default(),
            tables: BTreeMap::new(),
            transaction: None,
            place: EventPlace::default(),
            changes: VecDeque::new(),
        }
    }

    /// Starts a source, and waits until its first copy is delivered.
    async fn streaming(setup: &str) -> Self {
        let mut pipe = Self::new(setup).await;
        pipe.start().await;
        pipe.settle().await;
        pipe
    }

    /// Returns a pipe whose sink has the format `exact`, and is not started yet.
    async fn exact(setup: &str) -> Self {
        let mut pipe = Self::new(setup).await;
        pipe.sink.needs = EventNeeds { is_exact: true, keeps_tables: true };
        pipe
    }

    /// Restarts both ends, which loses the undelivered blocks.
    async fn start(&mut self) {
        self.rig.stop().await;
        self.sink.restart(self.rig.tree());
        self.rig.start(self.database.source()).await;
    }

    /// Runs statements while the source is stopped.
    async fn interrupt(&mut self, sql: &str) {
        self.rig.stop().await;
        self.database.run(sql).await;
        self.start().await;
    }

    async fn deliver_until(&mut self, mut is_done: impl AsyncFnMut(&Self) -> bool) {
        let deadline = Instant::now() + PATIENCE;
        while !is_done(self).await {
            assert!(Instant::now() < deadline, "{} changes, {:?}", self.changes.len(), self.rig.report());
            let Ok(block) = timeout(Duration::from_millis(50), self.sink.deliver()).await else { continue };
            assert!(block.position.len() < if self.sink.needs.is_exact { 700 } else { 500 });
            if block.is_first {
                (self.tables, self.transaction, self.parts) = Default::default();
            }
            let joined = self.parts.join(block.events);
            let mut events = &joined[..];
            while !events.is_empty() {
                self.note(TableEvent::read(&mut events).unwrap());
            }
        }
    }

    fn note(&mut self, event: TableEvent<'_>) {
        match event {
            TableEvent::Table(table) => _ = self.tables.insert(table.description.oid, *table),
            TableEvent::Announced(_) => {}
            TableEvent::Place(place) if self.sink.needs.is_exact => self.place = place,
            TableEvent::Place(_) => panic!("the Kafka sink of an older release cannot read a place"),
            TableEvent::Transaction(transaction) => self.transaction = Some(transaction),
            TableEvent::Change(change) => {
                let (table, operation) = (self.tables[&change.table].clone(), change.operation);
                let letter = ["c", "u", "d", "t", "r", "r", "r", "r", "r", "e"][operation as usize];
                let mut text = format!("{letter} {}", table.description.name);
                for row in change.old.iter().chain(&change.new) {
                    assert_eq!(row.len(), table.description.columns.len());
                    let values = row.iter().map(|datum| match datum {
                        Datum::Null => "-",
                        Datum::Unchanged => "=",
                        Datum::Text(text) => text.trim_end(),
                    });
                    text += &format!(" {}", values.collect::<Vec<_>>().join(","));
                }
                let transaction = self.transaction.unwrap();
                let mut id = String::new();
                self.place.take().write_id(&mut id, operation, 0, 1);
                let own = |datum| match datum {
                    Datum::Text(text) => Datum::Text(text.into_owned().into()),
                    Datum::Null => Datum::Null,
                    Datum::Unchanged => Datum::Unchanged,
                };
                let [old, new] =
                    [change.old, change.new].map(|row| row.map(|row| row.into_iter().map(own).collect()));
                self.changes.push_back(Delivered {
                    text,
                    operation,
                    lsn: change.lsn,
                    id,
                    old,
                    new,
                    table,
                    transaction,
                });
            }
        }
    }

    /// Delivers until no copy is under way.
    async fn settle(&mut self) {
        self.deliver_until(async |pipe| {
            let position = pipe.sink.progress().position;
            String::from_utf8_lossy(&position).contains("\"copy\":null")
                && pipe.rig.position() == Some(position)
        })
        .await;
    }

    async fn take(&mut self, count: usize) -> Vec<Delivered> {
        self.deliver_until(async |pipe| pipe.changes.len() >= count).await;
        self.changes.drain(..count).collect()
    }

    async fn expect(&mut self, expected: &[impl AsRef<str>]) -> Vec<Delivered> {
        let changes = self.take(expected.len()).await;
        for (change, expected) in changes.iter().zip(expected) {
            assert_eq!(change.text, expected.as_ref());
        }
        changes
    }

    async fn expect_halt(&mut self, text: &str) {
        self.deliver_until(async |pipe| pipe.rig.report().state == SourceState::Halted).await;
        assert!(says(&self.rig.report(), text), "{:?}", self.rig.report());
    }

    /// Waits until the slot has passed the current end of the log.
    async fn confirm_all(&mut self) {
        let condition =
            format!("confirmed_flush_lsn >= '{}'", self.database.value("pg_current_wal_flush_lsn()").await);
        self.deliver_until(async |pipe| pipe.database.slot(&condition).await == "t").await;
    }

    async fn finish(self) {
        assert!(self.changes.is_empty() && self.rig.contents().is_empty());
        self.database.finish(self.rig).await;
    }
}

fn says(report: &SourceReport, text: &str) -> bool {
    report.reason.as_ref().is_some_and(|reason| reason.contains(text))
}
