//! [`TableCopy`]: sends the rows of one table from one snapshot. A table without a key starts over if it is interrupted.

use bytes::Bytes;
use postgres_protocol::escape::escape_literal;
use tidewire_connectors_base::internal::{EventTable, RowEvent, RowOperation};
use tidewire_source::{SourceError, SourceTable};
use tokio::time::Instant;
use tokio_postgres::types::Type;

use super::position::CopyProgress;
use super::schemas::IDENTITY_INDEX;
use super::sender::{EventSender, allow_nulls, into_datums, row_bytes};
use super::turn::CopyTurn;
use crate::names::quote_identifier;
use crate::source::copy::STORE_INTERVAL;
use crate::source::copy::table_reader::{TableReader, parse_line};
use crate::source::position::{Lsn, fingerprint};
use crate::source::rows::Field;
use crate::source::tables::{KeyColumn, Table};
use crate::source::wire::{self, ReplicationConnection};

/// The longest key that a position holds. An index takes a longer one only if it compresses well.
const MAX_KEY_BYTES: usize = 3 << 10;

/// The columns of a table's indexes, each with everything that its order depends on.
const INDEX_COLUMNS: &str = "
    SELECT attname, format_type(atttypid, atttypmod), opcnamespace::regnamespace::text,
           concat_ws(' ', attrelid, attnum, atttypid, attcollation)
    FROM pg_index, generate_series(0, indnkeyatts - 1) k, pg_attribute, pg_opclass o
    WHERE indrelid = $1 AND attrelid = $1 AND attnum = indkey[k] AND o.oid = indclass[k]";

pub(super) struct TableCopy<'s, 'a> {
    sender: &'s mut EventSender<'a>,
    reader: TableReader<'s>,
    table: &'s Table,
    /// The columns of the key with their places in a row, or none unless all of them are published.
    key: Vec<(KeyColumn, usize)>,
    key_hash: u32,
    /// The rows of this turn, and those of earlier ones.
    pub(super) rows: u64,
    earlier_rows: u64,
    estimated_rows: u64,
}

impl<'s, 'a> TableCopy<'s, 'a> {
    pub(super) fn new(
        sender: &'s mut EventSender<'a>,
        connection: &'s mut ReplicationConnection,
        table: &'s Table,
    ) -> Self {
        let reader = TableReader::new(sender.session, connection, sender.ctx.reporter(), table);
        let has_begun = sender.position.copy.as_ref().is_some_and(|copy| copy.last_key.is_some());
        let listed = sender.requests.tables.get(&table.oid).filter(|_| has_begun);
        let earlier_rows = listed.map_or(0, |listed| listed.rows);
        Self { sender, reader, table, key: Vec::new(), key_hash: 0, rows: 0, earlier_rows, estimated_rows: 0 }
    }

    fn progress(&mut self) -> &mut CopyProgress {
        self.sender.position.copy.get_or_insert_default()
    }

    /// Locks and describes the table, and asks for its remaining rows.
    async fn start(&mut self) -> Result<EventTable, SourceError> {
        let (table, catalog) = (self.table, self.sender.session.catalog);
        let size =
            format!("SELECT greatest(max(reltuples), 0)::int8 FROM pg_class WHERE oid = {}", table.oid);
        self.estimated_rows = catalog.query_one(&size).await?.get::<_, i64>(0).unsigned_abs();
        self.report();
        self.reader.lock().await?;
        let index = if self.sender.needs.is_exact { IDENTITY_INDEX } else { "indisprimary" };
        let sql = format!("{INDEX_COLUMNS} AND {index} ORDER BY k");
        let parts = catalog.query(&sql, &[(&table.oid, Type::OID)]).await?;
        let published = parts.iter().map(|part| {
            let key = KeyColumn { name: part.get(0), sql_type: part.get(1), operator_schema: part.get(2) };
            table.columns.iter().position(|column| column.name == key.name).map(|place| (key, place))
        });
        self.key = published.collect::<Option<_>>().unwrap_or_default();
        self.key_hash = fingerprint(parts.iter().map(|part| part.get(3)));
        let described = self.sender.describe(&table.relation(), None).await?;
        let mut clauses = match self.remaining_rows().await? {
            Some(condition) => condition,
            None => self.start_over(&described).await.map(|()| String::new())?,
        };
        for (index, (_, place)) in self.key.iter().enumerate() {
            clauses += &format!("{} {}", if index == 0 { " ORDER BY" } else { "," }, place + 1);
        }
        self.reader.start_copy(&table.columns, &clauses).await?;
        Ok(described)
    }

    /// Notes where the table's copy begins and ends.
    async fn start_over(&mut self, described: &EventTable) -> Result<(), SourceError> {
        self.earlier_rows = 0;
        self.progress().leave_table();
        if self.sender.needs.keeps_tables && !self.key.is_empty() {
            let names: Vec<_> = self.key.iter().map(|(column, _)| quote_identifier(&column.name)).collect();
            let sql = format!(
                "SELECT {} {} ORDER BY {} DESC LIMIT 1",
                names.join(", "),
                self.table.rows,
                names.join(" DESC, ")
            );
            let highest = self.reader.connection.query(&sql).await?;
            self.progress().end_key = Some(highest).filter(|key| !key.is_empty() && fits_position(key));
        }
        if self.sender.closes_copies() {
            self.progress().began = Some((self.table.oid, self.sender.reserve_place()));
            if let Some(mut watch) = self.sender.watch() {
                watch.note_key(self.table.oid, &described.description.key);
            }
        }
        Ok(())
    }

    /// Returns the condition for the rows after the last key, or `None` if the table starts over.
    async fn remaining_rows(&mut self) -> Result<Option<String>, SourceError> {
        let progress = self.progress().clone();
        let can_continue =
            !self.key.is_empty() && (progress.has_begun(self.table.oid) || !self.sender.closes_copies());
        let Some((_, last_key)) =
            progress.last_key.filter(|(hash, _)| *hash == self.key_hash && can_continue)
        else {
            return Ok(None);
        };
        let mut condition = self.compare_key('>', &last_key, false);
        if let Some(end_key) = progress.end_key {
            condition += &format!(" AND {}", self.compare_key('<', &end_key, true));
        }
        // The key may no longer be a value of its type, as after an enum label was renamed.
        let trial = format!("SAVEPOINT trial; EXPLAIN SELECT {} AND {condition}", self.table.rows);
        let is_valid = self.reader.connection.try_query(&trial).await?.is_ok();
        self.reader.connection.query("ROLLBACK TO trial").await?;
        Ok(is_valid.then(|| format!(" AND {condition}")))
    }

    /// Compares a row's key with `values`. `(a, b) > (1, 2)` would take all operators from one schema, so it is spelled
    /// out as `a >= 1 AND (a > 1 OR b >= 2 AND (b > 2 OR false))`.
    fn compare_key(&self, operator: char, values: &[String], if_equal: bool) -> String {
        let mut condition = if_equal.to_string();
        for ((KeyColumn { name, sql_type, operator_schema: schema }, _), text) in
            self.key.iter().zip(values).rev()
        {
            let (name, value) = (quote_identifier(name), format!("{}::{sql_type}", escape_literal(text)));
            condition = format!(
                "{name} OPERATOR({schema}.{operator}=) {value} AND ({name} OPERATOR({schema}.{operator}) {value} OR {condition})"
            );
        }
        condition
    }

    /// Sends the rows, and returns `false` if the turn ends first. `stored_at` is the time at which the list of the tables
    /// was last stored.
    pub(super) async fn send_rows(
        &mut self,
        snapshot: Lsn,
        mut turn: Option<&mut CopyTurn<'_>>,
        stored_at: &mut Instant,
    ) -> Result<bool, SourceError> {
        let began = Instant::now();
        let (mut described, table, mut last_line) = (self.start().await?, self.table, Bytes::new());
        let mut operation = match self.progress() {
            CopyProgress { last_key: Some(_), .. } => RowOperation::Copy,
            CopyProgress { has_rows: true, .. } => RowOperation::CopyFirstOfTable,
            _ => RowOperation::CopyFirst,
        };
        while let Some(line) = self.reader.next_line().await? {
            let mut row = parse_line(wire::text(&line)?, table.columns.len());
            // A table may have no columns.
            row.truncate(table.columns.len());
            let (bytes, is_new) = (row_bytes(&row), allow_nulls(&mut described, &row) || self.rows == 0);
            if let Some(turn) = turn.as_mut().filter(|_| self.rows == 0) {
                turn.extend(began.elapsed());
            }
            if is_new {
                self.sender.failed_tables.remove(&table.oid);
                self.sender.clear_problem();
                self.note_key(&last_line)?;
                self.sender.push_table(&described).await?;
            }
            if self.sender.is_full(bytes) {
                let can_pause = self.note_key(&last_line)?;
                self.sender.flush().await?;
                self.report();
                if let Some(turn) = &mut turn {
                    if can_pause && turn.is_over(&mut self.sender.writer).await? {
                        return Ok(false);
                    }
                    // A table that cannot pause must not fill the log, and gains nothing from keeping pace.
                    self.sender.set_paced(can_pause || self.rows == 0).await;
                }
                if stored_at.elapsed() >= STORE_INTERVAL {
                    self.sender.store_tables()?;
                    *stored_at = Instant::now();
                }
            }
            let event = RowEvent {
                table: table.oid,
                operation,
                lsn: snapshot.0,
                old: None,
                new: Some(into_datums(row)),
            };
            self.sender.push_change(event);
            (self.rows, self.progress().has_rows) = (self.rows + 1, true);
            (last_line, operation) = (line, RowOperation::Copy);
        }
        self.sender.mark_last(RowOperation::CopyLastOfTable);
        if let Some((_, place)) = self.progress().began.filter(|_| self.sender.closes_copies()) {
            self.sender.push_closing(&described, place);
        }
        let progress = self.progress();
        progress.finished = progress.rank(table.oid);
        progress.leave_table();
        self.report();
        let rows = self.earlier_rows + self.rows;
        tracing::info!(source = self.sender.ctx.name(), table = %table.name, rows, "copied a table from PostgreSQL");
        Ok(true)
    }

    /// Puts the key of the last row into the position, and returns whether it could. If it is too long, an interrupted
    /// copy repeats some rows.
    fn note_key(&mut self, line: &[u8]) -> Result<bool, SourceError> {
        let row = parse_line(wire::text(line)?, self.table.columns.len());
        let values = self.key.iter().map(|(_, place)| match row.get(*place) {
            Some(Field::Text(text)) if self.rows > 0 => Some(text.to_string()),
            _ => None,
        });
        let Some(values) = values.collect::<Option<Vec<_>>>().filter(|values| fits_position(values)) else {
            return Ok(false);
        };
        self.progress().last_key = Some((self.key_hash, values));
        Ok(!self.key.is_empty())
    }

    fn report(&mut self) {
        let (reporter, rows) = (self.sender.ctx.reporter(), self.earlier_rows + self.rows);
        let Self { table, estimated_rows, .. } = *self;
        self.sender.requests.tables.entry(table.oid).and_modify(|listed| listed.rows = rows);
        reporter.set_position_text(format!("copying {}: {rows} rows", table.name));
        let name = table.name.short();
        reporter.set_table(Some(SourceTable {
            name,
            state: "copying",
            rows,
            estimated_rows,
            ..SourceTable::default()
        }));
    }
}

fn fits_position(key: &[String]) -> bool {
    key.iter().map(String::len).sum::<usize>() <= MAX_KEY_BYTES
}
