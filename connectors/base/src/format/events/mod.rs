//! [`EventEncoder`]: turns the events of a source with `mode = "changes"` into the messages of Debezium 3.7.
//!
//! Keys must equal Debezium's byte for byte, or rows would change partitions. This module therefore reproduces its quirks,
//! and those of Java. The tests compare it with messages that were recorded from Debezium.

mod comparison;
mod envelope;
mod expansion;
mod fields;
mod frame;
mod names;
mod outbox;
mod output;
mod schema;
mod settings;
#[cfg(test)]
mod tests;
mod unwrapped;
mod value_type;
mod values;

use bytes::Bytes;
use tidewire_core::error::{SinkError, SinkErrorKind};

pub use self::comparison::{ExistingValues, MessageDifference, ValueContent};
use self::envelope::Envelope;
pub(super) use self::fields::check_key;
use self::fields::{EventField, unsendable, write_columns, write_row};
use self::frame::Frame;
pub use self::frame::schema_id;
pub use self::names::{event_topic, event_topic_prefix};
use self::outbox::OutboxRouter;
use self::output::Encoding;
use self::schema::ConnectSchema;
pub use self::settings::{
    DecimalEncoding, EventSettings, GivenEventSettings, OutboxConfig, TimeEncoding, UnwrapConfig,
    UnwrapDeletes,
};
use self::unwrapped::UnwrappedRow;
use super::Message;
use super::hidden::HiddenColumns;
use crate::tables::{Datum, EventTable, EventTransaction, RowEvent, RowOperation, TableDescription};

/// How to leave out a table whose key is hidden. The position of a copy contains a key, even if `key_prefixes` leaves its
/// table out.
pub(super) const OTHER_TABLES: &str =
    "remove the table from the publication and leave its pending changes out with key_prefixes";
/// The headers that link the delete and the create of a row whose key has changed.
const NEW_KEY: &str = "__debezium.newkey";
const OLD_KEY: &str = "__debezium.oldkey";

type Row<'a> = Option<&'a [Datum<'a>]>;
/// An event with its transaction, and the time of processing in microseconds since 1970.
type EventContext<'a> = (&'a EventTransaction, &'a RowEvent<'a>, i64);

/// What surrounds or replaces the rows in the messages.
enum MessageShape {
    Envelope { envelope: Envelope, has_tombstones: bool },
    Unwrapped(UnwrappedRow),
    Outbox(Box<OutboxRouter>),
}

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
    shape: MessageShape,
}

/// Checks that the rows of an event have a value for each column.
pub(super) fn check_length(table: &TableDescription, event: &RowEvent<'_>) -> Result<(), SinkError> {
    if event.old.iter().chain(&event.new).all(|row| row.len() == table.columns.len()) {
        return Ok(());
    }
    let message = format!("a row of table {:?} does not match its description", table.display_name());
    Err(SinkError::new(SinkErrorKind::Config, message))
}

impl EventEncoder {
    /// Derives the schemas. For Avro, call [`set_schema_ids`](Self::set_schema_ids) before encoding or comparing.
    ///
    /// # Errors
    /// Returns a `Config` error for an unsupported type, an incomplete or hidden key, a renamed hidden column, and a
    /// table that lacks a column of the outbox.
    pub fn new(settings: &EventSettings, table: &EventTable) -> Result<Self, SinkError> {
        let description = &table.description;
        HiddenColumns::new(&settings.format, description).check(description, OTHER_TABLES)?;
        check_key(description)?;
        let encoding = if settings.is_avro { Encoding::Avro } else { Encoding::Json };
        let index_of = |name: &String| description.columns.iter().position(|column| column.name == *name);
        let key_in = |encoding| {
            EventField::list(table, description.key.iter().filter_map(index_of), settings, encoding)
        };
        let (key_fields, mut header_fields) = (key_in(encoding)?, key_in(Encoding::Header)?);
        for (header, key) in header_fields.iter_mut().zip(&key_fields) {
            header.label = Encoding::Header.quote(&key.name) + ":";
        }
        let columns = if settings.outbox.is_some() { 0 } else { description.columns.len() };
        let fields = EventField::list(table, 0..columns, settings, encoding)?;
        let namespace = names::namespace(&settings.topic_prefix, description, settings.is_avro);
        let record = |name: &str, fields: &[EventField]| {
            let fields = fields.iter().map(|field| (field.name.as_str(), field.schema.clone()));
            ConnectSchema::record(&format!("{namespace}.{name}"), None, fields)
        };
        let (embeds @ [in_key, in_value], mut row) = (settings.embedded_schemas(), record("Value", &fields));
        let frames = |value| [Frame::new(record("Key", &key_fields), in_key), Frame::new(value, in_value)];
        let ([mut key, value], shape) = if let Some(config) = &settings.outbox {
            let outbox = OutboxRouter::new(config, settings, table, encoding)?;
            (outbox.frames(embeds), MessageShape::Outbox(outbox.into()))
        } else if let Some(config) = &settings.unwrap {
            let mut added = UnwrappedRow::new(config, settings, table, &fields, encoding)?;
            added.json_null = config.json_null.then(|| {
                let frame = Frame::new(row.clone().optional(), in_value);
                [&frame.start[..], b"null", frame.end].concat().into()
            });
            row.fields.extend(added.schemas.iter().cloned());
            (frames(row), MessageShape::Unwrapped(added))
        } else {
            let envelope = Envelope::new(settings, table, encoding);
            let shape = MessageShape::Envelope { envelope, has_tombstones: settings.tombstones };
            (frames(Envelope::schema(&namespace, row)), shape)
        };
        key.setting = "key_schemas_enable";
        Ok(Self {
            table: description.clone(),
            encoding,
            fields,
            key_fields,
            header_fields,
            key,
            value,
            shape,
        })
    }

    /// Returns the Avro schemas of the key and of the value, where messages have them. Register exactly this text.
    pub fn avro_schemas(&self) -> [Option<String>; 2] {
        let [in_key, in_value] = match &self.shape {
            MessageShape::Outbox(outbox) => [!outbox.key.is_plain_text, !outbox.value.is_plain_text],
            _ => [!self.key_fields.is_empty(), true],
        };
        [(&self.key, in_key), (&self.value, in_value)]
            .map(|(frame, has_schema)| has_schema.then(|| frame.schema.to_avro("", &mut Vec::new())))
    }

    /// Sets the registry's IDs for those schemas. An ID without a schema is ignored.
    pub fn set_schema_ids(&mut self, key: u32, value: u32) {
        self.key.set_id(key);
        self.value.set_id(value);
    }

    /// For an outbox, returns `None` if the event is dropped, and otherwise the value that chooses its topic, which may be
    /// null.
    ///
    /// # Errors
    /// Like [`encode`](Self::encode).
    pub fn outbox_route(&self, event: &RowEvent<'_>) -> Result<Option<Option<String>>, SinkError> {
        check_length(&self.table, event)?;
        let (MessageShape::Outbox(outbox), Some(new)) = (&self.shape, &event.new) else { return Ok(None) };
        let route = || {
            let is_created = event.operation != RowOperation::Update || self.changes_key(event)?;
            is_created.then(|| outbox.route([new, event.old.as_deref().unwrap_or_default()])).transpose()
        };
        route().map_err(|index| self.unfit(index))
    }

    /// Returns the headers that follow those of the last encoded message. Only an outbox has any, and they can be null.
    pub fn outbox_headers(&self) -> impl Iterator<Item = (&str, Option<&[u8]>)> {
        let headers = if let MessageShape::Outbox(outbox) = &self.shape { &outbox.headers[..] } else { &[] };
        headers.iter().map(|(name, _, text)| (name.as_str(), text.as_deref().map(str::as_bytes)))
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
        check_length(&self.table, event)?;
        if let MessageShape::Envelope { envelope, .. } = &mut self.shape {
            envelope.begin(transaction, event, now_us);
        }
        let count =
            self.write_messages((transaction, event, now_us), messages).map_err(|index| self.unfit(index))?;
        Ok(&messages[..count])
    }

    fn unfit(&self, index: usize) -> SinkError {
        let problem =
            "has a value that Debezium's type cannot hold, such as NaN or an array with several dimensions";
        unsendable(&self.table, index, problem)
    }

    /// Returns the number of messages. Here and below, an error is the index of a column whose value does not fit.
    fn write_messages(
        &mut self,
        context: EventContext<'_>,
        messages: &mut [Message; 3],
    ) -> Result<usize, usize> {
        let (_, event, _) = context;
        let (old, new) = (event.old.as_deref(), event.new.as_deref());
        let operation = match event.operation {
            RowOperation::Insert => "c",
            RowOperation::Update if !self.changes_key(event)? => "u",
            RowOperation::Update | RowOperation::Delete => "d",
            RowOperation::Truncate => "t",
            _ => "r",
        };
        if operation != "d" {
            return self.write_message(&mut messages[0], operation, [old, new], context).map(usize::from);
        }
        // An update of the key is a delete and then a create.
        let (known, mut count) = (old.unwrap_or_default(), 0);
        let (has_value, has_tombstone) = self.messages_of_delete();
        if has_value {
            self.write_message(&mut messages[0], "d", [old, None], context)?;
            count += 1;
        }
        if has_tombstone {
            self.write_key(&mut messages[count], old, known)?;
            match self.json_null() {
                Some(null) => messages[count].share(null.clone()),
                None => messages[count].clear(),
            }
            count += 1;
        }
        let Some(new) = new else { return Ok(count) };
        for message in &mut messages[..count] {
            message.headers.push(NEW_KEY, format_args!("{}", self.key_header(new, known)?));
        }
        self.write_message(&mut messages[count], "c", [None, Some(new)], context)?;
        messages[count].headers.push(OLD_KEY, format_args!("{}", self.key_header(known, known)?));
        Ok(count + 1)
    }

    /// Returns whether a delete gives a message with the old row, and whether it gives a tombstone.
    fn messages_of_delete(&self) -> (bool, bool) {
        match &self.shape {
            MessageShape::Envelope { has_tombstones, .. } => (true, *has_tombstones),
            MessageShape::Unwrapped(row) => match row.deletes {
                UnwrapDeletes::Drop => (false, false),
                UnwrapDeletes::Tombstone => (false, true),
                UnwrapDeletes::Rewrite => (true, false),
                UnwrapDeletes::RewriteWithTombstone => (true, true),
            },
            MessageShape::Outbox(_) => (false, false),
        }
    }

    /// Returns the value that replaces a tombstone, if there is one.
    fn json_null(&self) -> Option<&Bytes> {
        if let MessageShape::Unwrapped(row) = &self.shape { row.json_null.as_ref() } else { None }
    }

    fn changes_key(&self, event: &RowEvent<'_>) -> Result<bool, usize> {
        let Some((old, new)) = event.old.as_ref().zip(event.new.as_ref()) else { return Ok(false) };
        // Different text can give the same key, as 1.0 and 1.00 do.
        Ok(self.key_fields.iter().any(|field| old[field.index] != new[field.index])
            && self.key_header(old, old)? != self.key_header(new, old)?)
    }

    fn key_header(&self, row: &[Datum<'_>], old: &[Datum<'_>]) -> Result<String, usize> {
        let mut text = Vec::new();
        write_row(&mut Encoding::Header.output(&mut text), &self.header_fields, row, old)?;
        Ok(String::from_utf8_lossy(&text).into_owned())
    }

    /// Starts a message with the key of `row`. This overwrites its value.
    fn write_key(&self, message: &mut Message, row: Row<'_>, old: &[Datum<'_>]) -> Result<(), usize> {
        message.headers.clear();
        message.key = None;
        if let Some(row) = row.filter(|_| !self.key_fields.is_empty()) {
            let mut out = self.encoding.output(message.write());
            out.raw(&self.key.start);
            write_row(&mut out, &self.key_fields, row, old)?;
            out.raw(self.key.end);
            message.key = message.value().map(Bytes::copy_from_slice);
        }
        Ok(())
    }

    /// Returns false if the operation has no message in this shape.
    fn write_message(
        &mut self,
        message: &mut Message,
        operation: &str,
        [before, after]: [Row<'_>; 2],
        context: EventContext<'_>,
    ) -> Result<bool, usize> {
        let (row, old) = (after.or(before), context.1.old.as_deref().unwrap_or_default());
        if let MessageShape::Outbox(outbox) = &mut self.shape {
            let Some(row) = after.filter(|_| operation != "u") else { return Ok(false) };
            message.headers.clear();
            return outbox.write(message, [&self.key, &self.value], [row, old]).map(|()| true);
        }
        self.write_key(message, row, old)?;
        let mut out = self.encoding.output(message.write());
        out.raw(&self.value.start);
        match (&self.shape, row) {
            (MessageShape::Envelope { envelope, .. }, _) => {
                for (label, row) in [(r#"{"before":"#, before), (r#","after":"#, after)] {
                    match row {
                        Some(row) => write_row(out.syntax(label).present(), &self.fields, row, old)?,
                        None => out.syntax(label).null(),
                    }
                }
                envelope.write(&mut out, operation);
            }
            (MessageShape::Unwrapped(added), Some(row)) => {
                write_columns(out.syntax("{"), &self.fields, [row, old])?;
                added.write(&mut out, operation, context);
                out.syntax("}");
            }
            _ => return Ok(false),
        }
        out.raw(self.value.end);
        Ok(true)
    }
}
