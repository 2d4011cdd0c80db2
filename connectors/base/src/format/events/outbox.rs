//! [`OutboxRouter`]: takes the topic, the key, the value and the headers of a message from the columns of an outbox.

use bytes::Bytes;
use tidewire_core::error::{SinkError, SinkErrorKind};

use super::expansion::{expanded, write_expanded};
use super::fields::EventField;
use super::frame::Frame;
use super::output::Encoding;
use super::settings::{EventSettings, OutboxConfig};
use crate::format::Message;
use crate::tables::{Datum, EventTable, TableDescription, split_quoted};

pub(super) struct OutboxRouter {
    encoding: Encoding,
    route: EventField,
    pub(super) key: MessagePart,
    pub(super) value: MessagePart,
    /// The name and the column of each header, and its text in the last message.
    pub(super) headers: Vec<(String, EventField, Option<String>)>,
}

/// The column that becomes the key or the value.
pub(super) struct MessagePart {
    /// The column in the encoding of the message, and as text.
    field: EventField,
    text: EventField,
    pub(super) is_plain_text: bool,
    /// The name of the expanded payload's schema, if payloads are expanded.
    pub(super) expanded_as: Option<String>,
}

impl OutboxConfig {
    /// Returns the halt for a column that `setting` names, but that the messages of `table` lack.
    pub(in crate::format) fn unusable_column(
        table: &TableDescription,
        column: &str,
        setting: &str,
    ) -> SinkError {
        let problem = match table.column(column) {
            Some(_) => "is excluded or has a type that is never sent; mask it, or name another",
            None => "does not exist; correct the setting, or select only outboxes with key_prefixes",
        };
        refusal(table, column, setting, problem)
    }

    pub(in crate::format) fn hidden_route(&self, table: &TableDescription) -> SinkError {
        let problem =
            "is hidden, but the names of topics would show it; name another column or stop hiding it";
        refusal(table, &self.route_by, "route_by", problem)
    }
}

fn refusal(table: &TableDescription, column: &str, setting: &str, problem: &str) -> SinkError {
    let message = format!(
        "column {column:?} of table {:?}, which outbox.{setting} names, {problem}, and reload the configuration",
        table.display_name()
    );
    SinkError::new(SinkErrorKind::Config, message)
}

impl OutboxRouter {
    pub(super) fn new(
        config: &OutboxConfig,
        settings: &EventSettings,
        table: &EventTable,
        encoding: Encoding,
    ) -> Result<Self, SinkError> {
        // Debezium's router reads a null as the column's default, whatever the converter would do.
        let settings = EventSettings { replace_null_with_default: true, ..settings.clone() };
        let field = |column: &str, setting: &str, encoding| {
            let index = table.description.columns.iter().position(|known| known.name == column);
            let field = EventField::list(table, index.into_iter(), &settings, encoding)?.pop();
            let mut field =
                field.ok_or_else(|| OutboxConfig::unusable_column(&table.description, column, setting))?;
            field.label.clear();
            Ok::<_, SinkError>(field)
        };
        let part = |column: &str, setting, is_plain_text, expands: bool| {
            let (field, text) =
                (field(column, setting, encoding)?, field(column, setting, Encoding::Header)?);
            let expanded_as = (expands && field.schema.kind == "string").then(|| column.to_owned());
            Ok::<_, SinkError>(MessagePart { field, text, is_plain_text, expanded_as })
        };
        let route = field(&config.route_by, "route_by", Encoding::Header)?;
        if route.is_hidden() {
            return Err(config.hidden_route(&table.description));
        }
        let headers = config.header_columns().enumerate().map(|(at, (column, name))| {
            Ok((
                name.to_owned(),
                field(column, if at == 0 { "id" } else { "headers" }, Encoding::Header)?,
                None,
            ))
        });
        Ok(Self {
            encoding,
            route,
            key: part(&config.key, "key", config.string_key, false)?,
            value: part(&config.payload, "payload", config.string_value, config.expand_json)?,
            headers: headers.collect::<Result<_, SinkError>>()?,
        })
    }

    /// Returns the frames of the key and the value.
    pub(super) fn frames(&self, [in_key, in_value]: [bool; 2]) -> [Frame; 2] {
        [(&self.key, in_key), (&self.value, in_value)]
            .map(|(part, embeds)| Frame::new(part.field.schema.clone(), embeds && !part.is_plain_text))
    }

    /// Returns the value that chooses a row's topic. Here and below, an error is the index of a column whose value does not
    /// fit.
    pub(super) fn route(&self, rows: [&[Datum<'_>]; 2]) -> Result<Option<String>, usize> {
        text_of(&self.route, rows)
    }

    /// Writes the message for a new row. The second of `rows` is the old one, if there is one.
    pub(super) fn write(
        &mut self,
        message: &mut Message,
        [key, value]: [&Frame; 2],
        rows: [&[Datum<'_>]; 2],
    ) -> Result<(), usize> {
        self.key.write(message, key, self.encoding, rows)?;
        message.key = message.value().map(Bytes::copy_from_slice);
        self.value.write(message, value, self.encoding, rows)?;
        for (_, field, text) in &mut self.headers {
            *text = text_of(field, rows)?;
        }
        Ok(())
    }
}

impl MessagePart {
    /// Writes the column as the value of `message`.
    fn write(
        &self,
        message: &mut Message,
        frame: &Frame,
        encoding: Encoding,
        rows: [&[Datum<'_>]; 2],
    ) -> Result<(), usize> {
        let needs_text = self.is_plain_text || self.expanded_as.is_some() || encoding == Encoding::Avro;
        let text = if needs_text { text_of(&self.text, rows)? } else { None };
        match (text, &self.expanded_as) {
            // Only the JSON converter spells out a null.
            (None, _) if self.is_plain_text || encoding == Encoding::Avro => {
                message.clear();
                return Ok(());
            }
            (Some(text), _) if self.is_plain_text => {
                message.share(text.into());
                return Ok(());
            }
            (Some(text), Some(name)) if expand(message, frame, name, &text).is_some() => return Ok(()),
            _ => {}
        }
        let mut out = encoding.output(message.write());
        out.raw(&frame.start);
        self.field.write_from(&mut out, rows)?;
        out.raw(frame.end);
        Ok(())
    }
}

fn expand(message: &mut Message, frame: &Frame, name: &str, payload: &str) -> Option<()> {
    let (json, schema) = expanded(name, payload)?;
    let frame = Frame::new(schema, frame.embeds_schema());
    let mut out = Encoding::Json.output(message.write());
    out.raw(&frame.start);
    write_expanded(&mut out, &frame.schema, json)?;
    out.raw(frame.end);
    Some(())
}

/// Returns a column as Kafka Connect prints it in a header, or `None` for a null.
fn text_of(field: &EventField, rows: [&[Datum<'_>]; 2]) -> Result<Option<String>, usize> {
    let mut bytes = Vec::new();
    field.write_from(&mut Encoding::Header.output(&mut bytes), rows)?;
    let text = String::from_utf8_lossy(&bytes);
    Ok(match text.strip_prefix('"') {
        Some(quoted) => Some(split_quoted(quoted).0.into_owned()),
        None => (text != "null").then(|| text.into_owned()),
    })
}
