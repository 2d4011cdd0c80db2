//! [`ExactOutbox`]: takes the route, the key, the value and the headers of a message from the columns of an outbox.

use bytes::Bytes;
use tidewire_core::error::SinkError;

use super::columns::{ExactColumn, write_document};
use crate::format::events::OutboxConfig;
use crate::format::hidden::ColumnHiding;
use crate::format::{Message, raw_json};
use crate::tables::{Datum, TableDescription};

pub(super) struct ExactOutbox {
    config: OutboxConfig,
    route: ExactColumn,
    key: ExactColumn,
    payload: ExactColumn,
    /// The name and the column of each header, and its text in the last message.
    headers: Vec<(String, ExactColumn, Option<String>)>,
}

impl ExactOutbox {
    /// `columns` are those that are not excluded.
    pub(super) fn new(
        config: &OutboxConfig,
        table: &TableDescription,
        columns: &[ExactColumn],
    ) -> Result<Self, SinkError> {
        let find = |name: &str, setting| {
            let column = columns.iter().find(|column| column.name == name).cloned();
            column.ok_or_else(|| OutboxConfig::unusable_column(table, name, setting))
        };
        let (route, mut payload) = (find(&config.route_by, "route_by")?, find(&config.payload, "payload")?);
        if route.hiding.is_hidden() {
            return Err(config.hidden_route(table));
        }
        // A payload is a document whatever its type is, so it is masked if it cannot be searched.
        if let ColumnHiding::InAnyJson(rules) = &payload.hiding {
            payload.hiding = ColumnHiding::InText(rules.clone());
        }
        let headers = config.header_columns().enumerate().map(|(index, (column, name))| {
            Ok((name.to_owned(), find(column, if index == 0 { "id" } else { "headers" })?, None))
        });
        let headers = headers.collect::<Result<_, SinkError>>()?;
        Ok(Self { config: config.clone(), route, key: find(&config.key, "key")?, payload, headers })
    }

    pub(super) fn route(&self, row: &[Datum<'_>]) -> Option<String> {
        text_of(&self.route, row)
    }

    pub(super) fn headers(&self) -> impl Iterator<Item = (&str, Option<&[u8]>)> {
        self.headers.iter().map(|(name, _, text)| (name.as_str(), text.as_deref().map(str::as_bytes)))
    }

    pub(super) fn write(&mut self, message: &mut Message, row: &[Datum<'_>]) {
        let OutboxConfig { string_key, string_value, expand_json, .. } = self.config;
        message.key = match text_of(&self.key, row) {
            Some(_) if !string_key => Some(json_of(&self.key, row).into()),
            text => text.map(Bytes::from),
        };
        let text = if string_value || expand_json { text_of(&self.payload, row) } else { None };
        let is_object =
            |text: &str| raw_json::validate(text.as_bytes()).is_some_and(|json| json.starts_with('{'));
        match text {
            Some(text) if string_value => message.share(text.into()),
            None if string_value => message.clear(),
            Some(text) if is_object(&text) => write_document(message.write(), &text),
            _ => self.payload.write(message.write(), row),
        }
        for (_, column, text) in &mut self.headers {
            *text = text_of(column, row);
        }
    }
}

fn json_of(column: &ExactColumn, row: &[Datum<'_>]) -> Vec<u8> {
    let mut json = Vec::new();
    column.write(&mut json, row);
    json
}

/// Returns a value without the quotes of a string, or `None` for a null.
fn text_of(column: &ExactColumn, row: &[Datum<'_>]) -> Option<String> {
    let json = json_of(column, row);
    let json = String::from_utf8_lossy(&json);
    let is_string = json.starts_with('"') && !column.is_json();
    let text = if is_string { raw_json::unquote(&json)?.into_owned() } else { json.into_owned() };
    (is_string || text != "null" || column.has_json_null(row)).then_some(text)
}
