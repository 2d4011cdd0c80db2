//! [`ExactEncoder`]: the default format of change events, which has only values that the database has had.
//!
//! It has Debezium's envelope, and the conversions of stored rows. A value that PostgreSQL has not sent has no member.

mod columns;
mod outbox;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use serde_json::json;
use tidewire_core::error::{SinkError, SinkErrorKind};

use self::columns::{ExactColumn, write_row};
use self::outbox::ExactOutbox;
use super::Message;
use super::events::{EventSettings, OTHER_TABLES, check_key, check_length};
use super::hidden::{ColumnHiding, HiddenColumns};
use super::row::write_json;
use crate::tables::{
    Datum, EventTable, EventTransaction, ExactTable, RowEvent, RowOperation, TableDescription,
};

type Row<'a> = Option<&'a [Datum<'a>]>;

/// Encodes the events that follow one description of a table.
pub struct ExactEncoder {
    table: TableDescription,
    facts: ExactTable,
    /// The columns that are not excluded, and those of the key.
    columns: Vec<ExactColumn>,
    key: Vec<ExactColumn>,
    /// The start of the member `source`, which all events share.
    source: Vec<u8>,
    has_tombstones: bool,
    outbox: Option<ExactOutbox>,
}

impl ExactEncoder {
    pub(super) fn new(settings: &EventSettings, table: &EventTable) -> Result<Self, SinkError> {
        let description = &table.description;
        let facts = table.exact.clone().filter(|facts| facts.kinds.len() == description.columns.len());
        let facts = facts.ok_or_else(|| {
            let message = "the source does not know the format \"exact\"; upgrade the site that runs it";
            SinkError::new(SinkErrorKind::Config, message)
        })?;
        let hidden = HiddenColumns::new(&settings.format, description);
        hidden.check(description, OTHER_TABLES)?;
        check_key(description)?;
        let columns = description.columns.iter().zip(&facts.kinds).enumerate();
        let columns: Vec<_> = columns
            .map(|(index, (column, kind))| {
                ExactColumn::new(index, &column.name, *kind, hidden.of(&column.name))
            })
            .filter(|column| !matches!(column.hiding, ColumnHiding::Excluded))
            .collect();
        let mut source = br#","source":{"connector":"postgresql""#.to_vec();
        for (label, text) in [
            (r#","name":"#, &settings.topic_prefix),
            (r#","db":"#, &table.database),
            (r#","schema":"#, &description.schema),
            (r#","table":"#, &description.name),
        ] {
            write_member(&mut source, label, text);
        }
        let outbox = settings.outbox.as_ref().map(|config| ExactOutbox::new(config, description, &columns));
        Ok(Self {
            key: columns.iter().filter(|column| description.key.contains(&column.name)).cloned().collect(),
            table: description.clone(),
            has_tombstones: settings.tombstones,
            outbox: outbox.transpose()?,
            facts,
            columns,
            source,
        })
    }

    /// Returns the new row of an event, unless it only updates one. An outbox sends just these.
    fn created_row<'a>(&self, event: &'a RowEvent<'a>) -> Row<'a> {
        event.new.as_deref().filter(|_| event.operation != RowOperation::Update || self.changes_key(event))
    }

    fn changes_key(&self, event: &RowEvent<'_>) -> bool {
        let Some((old, new)) = event.old.as_ref().zip(event.new.as_ref()) else { return false };
        let differs = |index: usize| matches!(old[index], Datum::Text(_)) && old[index] != new[index];
        self.key.iter().any(|column| differs(column.index))
    }

    pub(super) fn outbox_route(&self, event: &RowEvent<'_>) -> Result<Option<Option<String>>, SinkError> {
        let Some(outbox) = &self.outbox else { return Ok(None) };
        check_length(&self.table, event)?;
        Ok(self.created_row(event).map(|row| outbox.route(row)))
    }

    pub(super) fn outbox_headers(&self) -> impl Iterator<Item = (&str, Option<&[u8]>)> {
        self.outbox.iter().flat_map(ExactOutbox::headers)
    }

    pub(super) fn encode<'m>(
        &mut self,
        transaction: &EventTransaction,
        event: &RowEvent<'_>,
        now_us: i64,
        messages: &'m mut [Message; 3],
    ) -> Result<&'m [Message], SinkError> {
        check_length(&self.table, event)?;
        let (old, new, created) = (event.old.as_deref(), event.new.as_deref(), self.created_row(event));
        if let Some(outbox) = &mut self.outbox {
            created.inspect(|row| outbox.write(&mut messages[0], row));
            return Ok(&messages[..usize::from(created.is_some())]);
        }
        let write = |message: &mut Message, operation, rows| {
            self.write_message(message, operation, rows);
            self.write_origin(message.buffer(), operation, (transaction, event.lsn), now_us);
        };
        let operation = match event.operation {
            RowOperation::Insert => 'c',
            RowOperation::Update if created.is_none() => 'u',
            RowOperation::Update | RowOperation::Delete => 'd',
            RowOperation::Truncate => 't',
            RowOperation::Close => 'e',
            _ => 'r',
        };
        if operation != 'd' {
            write(&mut messages[0], operation, [old, new]);
            return Ok(&messages[..1]);
        }
        // An update of the key is a delete and then a create.
        write(&mut messages[0], 'd', [old, None]);
        let mut count = 1;
        if self.has_tombstones && messages[0].key.is_some() {
            messages[1].key = messages[0].key.clone();
            messages[1].clear();
            count += 1;
        }
        if new.is_some() {
            write(&mut messages[count], 'c', [None, new]);
            count += 1;
        }
        Ok(&messages[..count])
    }

    /// Writes the key and the rows. An event without rows gets a reserved key, because compacted topics need one.
    fn write_message(&self, message: &mut Message, operation: char, [before, after]: [Row<'_>; 2]) {
        message.key = match after.or(before) {
            Some(_) if self.key.is_empty() => None,
            Some(row) => {
                write_row(message.write(), &self.key, row, true);
                message.value().map(Bytes::copy_from_slice)
            }
            None => {
                let table = format!("{}.{}", self.table.schema, self.table.name);
                Some(json!({"__op": operation, "__table": table}).to_string().into())
            }
        };
        let json = message.write();
        for (label, row, is_whole) in
            [(r#"{"before":"#, before, self.facts.has_whole_old_rows), (r#","after":"#, after, true)]
        {
            json.extend_from_slice(label.as_bytes());
            match row {
                Some(row) => write_row(json, &self.columns, row, is_whole),
                None => json.extend_from_slice(b"null"),
            }
        }
        if let Some(row) = after {
            self.write_names(json, r#","unchanged":"#, |column| {
                matches!(row[column.index], Datum::Unchanged)
            });
            self.write_names(json, r#","json_nulls":"#, |column| column.has_json_null(row));
        }
        if let Some(name) = &self.facts.renamed_to {
            write_member(json, r#","renamed_to":"#, name);
        }
    }

    /// Appends a list of the columns that are selected, if there are any.
    fn write_names(&self, json: &mut Vec<u8>, label: &str, is_selected: impl Fn(&ExactColumn) -> bool) {
        let names: Vec<_> = self.columns.iter().filter(|it| is_selected(it)).map(|it| &it.name).collect();
        if !names.is_empty() {
            write_member(json, label, &names);
        }
    }

    /// Appends the members that follow the rows.
    fn write_origin(
        &self,
        json: &mut Vec<u8>,
        operation: char,
        (transaction, lsn): (&EventTransaction, u64),
        now_us: i64,
    ) {
        json.extend_from_slice(&self.source);
        write_member(json, r#","snapshot":"#, &if matches!(operation, 'r' | 'e') { "true" } else { "false" });
        write_member(json, r#","ts_ms":"#, &transaction.time_us.div_euclid(1_000));
        write_member(json, r#","txId":"#, &transaction.id);
        write_member(json, r#","lsn":"#, &lsn);
        write_member(json, r#"},"op":"#, &operation);
        write_member(json, r#","ts_ms":"#, &now_us.div_euclid(1_000));
        json.push(b'}');
    }
}

fn write_member(json: &mut Vec<u8>, label: &str, value: &impl serde::Serialize) {
    json.extend_from_slice(label.as_bytes());
    write_json(json, value);
}
