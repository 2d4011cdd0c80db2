//! [`EventEncoder`]: turns the events of a source with `mode = "changes"` into the messages of Debezium 3.7.
//!
//! Keys must equal Debezium's byte for byte, or rows would change partitions. This module therefore reproduces its quirks,
//! and those of Java. The tests compare it with messages that were recorded from Debezium.

mod envelope;
mod fields;
mod frame;
mod names;
mod output;
mod schema;
#[cfg(test)]
mod tests;
mod value_type;
mod values;

use bytes::Bytes;
use tidewire_core::error::{SinkError, SinkErrorKind};

use self::envelope::Envelope;
use self::fields::{EventField, check_key, unsendable, write_row};
use self::frame::Frame;
pub use self::names::{event_topic, event_topic_prefix};
use self::output::Encoding;
use self::schema::ConnectSchema;
pub use self::values::split_quoted;
use super::{FormatSettings, Message};
use crate::tables::{
    Datum, EventTable, EventTransaction, RenameGuard, RowEvent, RowOperation, TableDescription,
};

/// The headers that link the delete and the create of a row whose key has changed.
const NEW_KEY: &str = "__debezium.newkey";
const OLD_KEY: &str = "__debezium.oldkey";

type Row<'a> = Option<&'a [Datum<'a>]>;

/// Encodes the events that follow one description of a table.
pub struct EventEncoder {
    table: TableDescription,
    encoding: Encoding,
    fields: Vec<EventField>,
    key_fields: Vec<EventField>,
    /// The fields of the key, for [`NEW_KEY`] and [`OLD_KEY`].
    header_fields: Vec<EventField>,
    key: Frame,
    value: Frame,
    envelope: Envelope,
}

impl EventEncoder {
    /// Derives the schemas. For Avro, call [`set_schema_ids`](Self::set_schema_ids) before encoding or comparing.
    ///
    /// # Errors
    /// Returns a `Config` error for an unsupported type, an incomplete or hidden key, and a renamed hidden column.
    pub fn new(
        settings: &FormatSettings,
        topic_prefix: &str,
        table: &EventTable,
        is_avro: bool,
    ) -> Result<Self, SinkError> {
        let (description, redaction) = (&table.description, settings.redaction());
        RenameGuard::check_columns(redaction.clone(), description)?;
        check_key(description)?;
        let encoding = if is_avro { Encoding::Avro } else { Encoding::Json };
        let index_of = |name: &String| description.columns.iter().position(|column| column.name == *name);
        let key_in = |encoding| {
            EventField::list(table, description.key.iter().filter_map(index_of), &redaction, encoding)
        };
        let (key_fields, mut header_fields) = (key_in(encoding)?, key_in(Encoding::Header)?);
        for (header, key) in header_fields.iter_mut().zip(&key_fields) {
            header.label = Encoding::Header.quote(&key.name) + ":";
        }
        let fields = EventField::list(table, 0..description.columns.len(), &redaction, encoding)?;
        let namespace = names::namespace(topic_prefix, description, is_avro);
        let record = |name: &str, fields: &[EventField]| {
            let fields = fields.iter().map(|field| (field.name.as_str(), field.schema.clone()));
            ConnectSchema::record(&format!("{namespace}.{name}"), None, fields)
        };
        let embeds_schema = !is_avro && settings.has_schemas();
        let key = Frame::new(record("Key", &key_fields), embeds_schema);
        let value = Frame::new(Envelope::schema(&namespace, record("Value", &fields)), embeds_schema);
        let envelope = Envelope::new(topic_prefix, table, encoding);
        Ok(Self {
            table: description.clone(),
            encoding,
            fields,
            key_fields,
            header_fields,
            key,
            value,
            envelope,
        })
    }

    /// Returns the Avro schemas of the key, if the table has one, and of the value. Register exactly this text.
    pub fn avro_schemas(&self) -> (Option<String>, String) {
        let text = |frame: &Frame| frame.schema.to_avro("", &mut Vec::new());
        ((!self.key_fields.is_empty()).then(|| text(&self.key)), text(&self.value))
    }

    /// Sets the registry's IDs for those schemas. A table without a key ignores `key`.
    pub fn set_schema_ids(&mut self, key: u32, value: u32) {
        self.key.set_id(key);
        self.value.set_id(value);
    }

    /// Says how the key of an existing message differs in form from this encoder's. The message must not be a truncation.
    pub fn key_difference(&self, key: Option<&[u8]>) -> Option<String> {
        match (key, self.key_fields.is_empty()) {
            (None, true) => None,
            (None, false) => Some(format!("it is null, but the sink sends the columns {:?}", self.table.key)),
            (Some(_), true) => Some("it is not null, but the table has no key".to_owned()),
            (Some(key), false) => self.key.difference(key),
        }
    }

    /// Says how the value of an existing message differs in form from this encoder's.
    pub fn value_difference(&self, value: &[u8]) -> Option<String> {
        self.value.difference(value)
    }

    /// Returns the messages of an event, reusing the buffers of `messages`. `now_us` is in microseconds since 1970.
    ///
    /// # Errors
    /// Returns a `Config` error if a required field cannot hold its value, or if a row does not match the description.
    pub fn encode<'m>(
        &mut self,
        transaction: &EventTransaction,
        event: &RowEvent<'_>,
        now_us: i64,
        messages: &'m mut [Message; 3],
    ) -> Result<&'m [Message], SinkError> {
        if event.old.iter().chain(&event.new).any(|row| row.len() != self.table.columns.len()) {
            let message =
                format!("a row of table {:?} does not match its description", self.table.display_name());
            return Err(SinkError::new(SinkErrorKind::Config, message));
        }
        self.envelope.begin(transaction, event, now_us);
        let problem =
            "has a value that Debezium's type cannot hold, such as NaN or an array with several dimensions";
        let count =
            self.write_messages(event, messages).map_err(|index| unsendable(&self.table, index, problem))?;
        Ok(&messages[..count])
    }

    /// Returns the number of messages. Here and below, an error is the index of a column whose value does not fit.
    fn write_messages(&self, event: &RowEvent<'_>, messages: &mut [Message; 3]) -> Result<usize, usize> {
        let (old, new) = (event.old.as_deref(), event.new.as_deref());
        let ([first, tombstone, created], known) = (messages, old.unwrap_or_default());
        let (operation, after) = match event.operation {
            RowOperation::Insert => ("c", new),
            RowOperation::Update if !self.changes_key(old, new)? => ("u", new),
            RowOperation::Update | RowOperation::Delete => ("d", None),
            RowOperation::Truncate => ("t", None),
            _ => ("r", new),
        };
        self.write_message(first, operation, [old, after], known)?;
        if operation != "d" {
            return Ok(1);
        }
        if let Some(new) = new {
            self.write_message(created, "c", [None, Some(new)], known)?;
            first.headers.push(NEW_KEY, format_args!("{}", self.key_header(new, known)?));
            created.headers.push(OLD_KEY, format_args!("{}", self.key_header(known, known)?));
        }
        tombstone.clear();
        tombstone.key.clone_from(&first.key);
        tombstone.headers.clone_from(&first.headers);
        Ok(2 + usize::from(new.is_some()))
    }

    fn changes_key(&self, old: Row<'_>, new: Row<'_>) -> Result<bool, usize> {
        let Some((old, new)) = old.zip(new) else { return Ok(false) };
        // Different text can give the same key, as 1.0 and 1.00 do.
        Ok(self.key_fields.iter().any(|field| old[field.index] != new[field.index])
            && self.key_header(old, old)? != self.key_header(new, old)?)
    }

    fn key_header(&self, row: &[Datum<'_>], old: &[Datum<'_>]) -> Result<String, usize> {
        let mut text = Vec::new();
        write_row(&mut Encoding::Header.output(&mut text), &self.header_fields, row, old)?;
        Ok(String::from_utf8_lossy(&text).into_owned())
    }

    fn write_message(
        &self,
        message: &mut Message,
        operation: &str,
        [before, after]: [Row<'_>; 2],
        old: &[Datum<'_>],
    ) -> Result<(), usize> {
        message.headers.clear();
        message.key = None;
        if let Some(row) = after.or(before).filter(|_| !self.key_fields.is_empty()) {
            let mut out = self.encoding.output(message.write());
            out.raw(&self.key.start);
            write_row(&mut out, &self.key_fields, row, old)?;
            out.raw(self.key.end);
            message.key = message.value().map(Bytes::copy_from_slice);
        }
        let mut out = self.encoding.output(message.write());
        out.raw(&self.value.start);
        for (label, row) in [(r#"{"before":"#, before), (r#","after":"#, after)] {
            match row {
                Some(row) => write_row(out.syntax(label).present(), &self.fields, row, old)?,
                None => out.syntax(label).null(),
            }
        }
        self.envelope.write(&mut out, operation);
        out.raw(self.value.end);
        Ok(())
    }
}
