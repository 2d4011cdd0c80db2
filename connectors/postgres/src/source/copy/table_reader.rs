//! [`TableReader`]: reads the rows of one table from a snapshot, as lines of COPY.

use std::borrow::Cow;

use bytes::Bytes;
use postgres_protocol::escape::escape_literal;
use tidewire_source::{SourceError, SourceReporter};

use crate::names::quote_identifier;
use crate::source::oversized::COPY_MARKER;
use crate::source::rows::Field;
use crate::source::tables::{Column, Table};
use crate::source::wire::{self, ReplicationConnection, malformed};
use crate::source::{PATIENCE, Session, report_if_slow};

pub(in crate::source) struct TableReader<'a> {
    session: Session<'a>,
    pub(in crate::source) connection: &'a mut ReplicationConnection,
    reporter: SourceReporter,
    table: &'a Table,
}

impl<'a> TableReader<'a> {
    pub(in crate::source) fn new(
        session: Session<'a>,
        connection: &'a mut ReplicationConnection,
        reporter: SourceReporter,
        table: &'a Table,
    ) -> Self {
        Self { session, connection, reporter, table }
    }

    /// Locks the table, and checks that the snapshot can still read it. Rows come from the snapshot, but files and names
    /// from today's catalog, so a table that was rewritten or replaced in between looks empty.
    pub(in crate::source) async fn lock(&mut self) -> Result<(), SourceError> {
        let Table { oid, name, rows, .. } = self.table;
        // Unlike LOCK TABLE, a query needs no right beyond that to the published columns.
        let (sql, problem) =
            (format!("SELECT {rows} LIMIT 0"), format!("the copy is waiting for a lock on table {name}"));
        report_if_slow(&self.reporter, PATIENCE, &problem, self.connection.query(&sql)).await?;
        let sql = format!(
            "WITH RECURSIVE family (member) AS (
                 SELECT {oid}::oid UNION ALL SELECT inhrelid FROM family JOIN pg_inherits ON inhparent = member
                 WHERE NOT inhdetachpending AND (SELECT relispartition FROM pg_class WHERE oid = inhrelid))
             SELECT 1 FROM pg_class WHERE oid = ANY (ARRAY(TABLE family))
                 AND (relfilenode <> coalesce(pg_relation_filenode(oid), 0) OR {}::regclass <> {oid}::oid
                      OR oid <> {oid}::oid AND oid NOT IN (SELECT relid FROM pg_partition_tree({oid}::oid)))
             UNION ALL SELECT 1 FROM pg_attribute WHERE attrelid = {oid}::oid AND attnum > 0 AND NOT attisdropped
                 AND attname::text IS DISTINCT FROM
                     (pg_identify_object_as_address('pg_class'::regclass, attrelid, attnum)).object_names[3]",
            escape_literal(&name.to_string())
        );
        if self.connection.query(&sql).await?.is_empty() {
            return Ok(());
        }
        Err(SourceError::retry(format!(
            "table {name} was altered before it was read, so its copy starts over"
        )))
    }

    /// Asks for the published rows. `clauses` continue the condition that selects them.
    pub(in crate::source) async fn start_copy(
        &mut self,
        columns: &[Column],
        clauses: &str,
    ) -> Result<(), SourceError> {
        let columns: Vec<_> = columns.iter().map(|column| quote_identifier(&column.name)).collect();
        let sql = format!("COPY (SELECT {} {}{clauses}) TO STDOUT", columns.join(", "), self.table.rows);
        let (timeout, problem) = (self.session.config.timeout.get(), self.silence());
        let start = self.connection.start_copy(&sql, wire::COPY_OUT_RESPONSE);
        report_if_slow(&self.reporter, timeout, &problem, start).await
    }

    /// Silence is no reason to reconnect, because a row filter may have to skip much of a large table.
    fn silence(&self) -> String {
        format!(
            "PostgreSQL has sent no rows of table {} for {}",
            self.table.name, self.session.config.timeout
        )
    }

    pub(in crate::source) async fn next_line(&mut self) -> Result<Option<Bytes>, SourceError> {
        if let Some(line) = self.connection.reader.buffered_data() {
            return Ok(Some(line));
        }
        let (timeout, problem) = (self.session.config.timeout.get(), self.silence());
        match Box::pin(report_if_slow(&self.reporter, timeout, &problem, self.connection.reader.next()))
            .await?
        {
            (wire::COPY_DATA, line) => Ok(Some(line)),
            (wire::COPY_DONE, _) => self.connection.finish_command().await.map(|_| None),
            _ => Err(malformed()),
        }
    }
}

/// Splits a line of COPY's text format into its fields, of which `count` are expected.
pub(in crate::source) fn parse_line(line: &str, count: usize) -> Vec<Field<'_>> {
    let (mut row, fields) = (Vec::with_capacity(count), line.strip_suffix('\n').unwrap_or(line).split('\t'));
    let has_escapes = line.contains('\\');
    row.extend(fields.map(|field| match field {
        _ if !has_escapes => Field::Text(Cow::Borrowed(field)),
        "\\N" => Field::Null,
        _ => match field.strip_prefix(COPY_MARKER).and_then(|length| length.parse().ok()) {
            Some(length) => Field::TooLarge(length),
            None => Field::Text(unescape(field)),
        },
    }));
    row
}

fn unescape(field: &str) -> Cow<'_, str> {
    if !field.contains('\\') {
        return Cow::Borrowed(field);
    }
    let (mut text, mut rest) = (String::with_capacity(field.len()), field);
    while let Some((plain, escaped)) = rest.split_once('\\') {
        let mut characters = escaped.chars();
        text.push_str(plain);
        text.extend(characters.next().map(|character| match character {
            'b' => '\x08',
            'f' => '\x0C',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0B',
            other => other,
        }));
        rest = characters.as_str();
    }
    text.push_str(rest);
    Cow::Owned(text)
}
