//! [`RowWriter`]: writes a key and its value as a table row, for the formats `flat` and `debezium`.
//!
//! A row has the column `key`, and either `value` or the configured columns. If the key or value is not UTF-8, its
//! column is null and the bytes are in `key_base64` or `value_base64`. All columns except `key` are optional, so that a
//! database can add them to an existing table.
//!
//! Numbers are copied as text, because parsing and printing them again would round them.

use std::io::Write as _;

use tidewire_core::error::SinkError;
use tidewire_core::record::Kind;
use tidewire_core::tree::Change;

use super::columns::{Cell, Columns, rfc3339};
use super::json::text_or_base64;
use super::raw_json::write_compact;
use super::schema::{column_field, field};
use super::settings::FormatSettings;
use super::table::TableLayout;

/// A double holds every whole number of up to this many digits exactly.
const EXACT_DIGITS: usize = 15;

/// Which columns a row has: they depend on whether key and value are text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RowShape {
    is_key_text: bool,
    is_value_text: bool,
}

impl RowShape {
    /// All shapes, ordered by [`index`](Self::index).
    pub(super) const ALL: [Self; 4] = [
        Self { is_key_text: true, is_value_text: true },
        Self { is_key_text: true, is_value_text: false },
        Self { is_key_text: false, is_value_text: true },
        Self { is_key_text: false, is_value_text: false },
    ];

    pub(super) fn index(self) -> usize {
        2 * usize::from(!self.is_key_text) + usize::from(!self.is_value_text)
    }
}

/// Writes rows.
pub(super) struct RowWriter {
    /// The configured columns. If there are none, the whole value is one column.
    columns: Columns,
    has_schemas: bool,
    /// Set if the rows have the columns of a source's table instead, and no `key`.
    pub(super) table: Option<Box<TableLayout>>,
}

impl RowWriter {
    pub(super) fn new(settings: &FormatSettings) -> Self {
        Self { columns: Columns::new(&settings.columns), has_schemas: settings.has_schemas(), table: None }
    }

    pub(super) fn of_table(layout: TableLayout) -> Self {
        let rows = Self::new(&layout.settings);
        Self { table: Some(Box::new(layout)), ..rows }
    }

    pub(super) fn shape(&self, change: &Change) -> RowShape {
        if self.table.is_some() {
            return RowShape::ALL[0];
        }
        let is_text = |bytes: &[u8]| std::str::from_utf8(bytes).is_ok();
        let is_value_text = change.kind != Kind::Set || !self.columns.is_empty() || is_text(&change.value);
        RowShape { is_key_text: is_text(&change.key), is_value_text }
    }

    /// The schemas of the columns.
    pub(super) fn fields(&self, shape: RowShape) -> Vec<String> {
        if let Some(layout) = &self.table {
            return layout.connect_fields();
        }
        let mut fields = vec![field("key", "string", !shape.is_key_text)];
        if !shape.is_key_text {
            fields.push(field("key_base64", "string", true));
        }
        if self.columns.is_empty() {
            fields.push(field("value", "string", true));
        }
        if !shape.is_value_text {
            fields.push(field("value_base64", "string", true));
        }
        fields.extend(self.columns.iter().map(column_field));
        fields
    }

    /// Appends the columns of a change, without the surrounding braces. For a delete, all but the key are null.
    ///
    /// # Errors
    /// Returns an error of the kind `Record` if the value does not match the configured columns.
    pub(super) fn write(&self, into: &mut Vec<u8>, change: &Change) -> Result<(), SinkError> {
        if let Some(layout) = &self.table {
            return layout.write(into, change);
        }
        write_bytes(into, "key", Some(&change.key));
        if !self.columns.is_empty() {
            return self.write_columns(into, change);
        }
        into.push(b',');
        write_bytes(into, "value", (change.kind == Kind::Set).then_some(&change.value[..]));
        Ok(())
    }

    /// Appends the configured columns, each with a comma in front.
    pub(super) fn write_columns(&self, into: &mut Vec<u8>, change: &Change) -> Result<(), SinkError> {
        for (column, cell) in self.columns.iter().zip(self.columns.read(change)?) {
            if cell
                .scalars()
                .iter()
                .any(|item| matches!(item, Cell::Double { value, .. } if !value.is_finite()))
            {
                return Err(
                    column.mismatch("has", "NaN or an infinity, which in JSON needs a column of type json")
                );
            }
            into.push(b',');
            write_json(into, &column.name);
            into.push(b':');
            self.write_cell(into, &cell);
        }
        Ok(())
    }

    /// Kafka Connect's schemas dictate the form of JSON values and times. Without a schema, they describe themselves.
    fn write_cell(&self, into: &mut Vec<u8>, cell: &Cell<'_>) {
        match cell {
            Cell::Null | Cell::Json("null") => into.extend_from_slice(b"null"),
            Cell::String(text) | Cell::AnyDecimal(text) => write_json(into, text),
            Cell::Long(number) => write_json(into, number),
            Cell::Double { text, .. } => write_double(into, text),
            Cell::Boolean(flag) => write_json(into, flag),
            Cell::Json(json) if self.has_schemas => write_json(into, json),
            Cell::Json(json) => write_compact(into, json),
            Cell::Timestamp(micros) if self.has_schemas => write_json(into, &micros.div_euclid(1_000)),
            Cell::Timestamp(micros) => write_text(into, format_args!(r#""{}""#, rfc3339(*micros))),
            Cell::Decimal(number) => write_text(into, format_args!("{number}")),
            Cell::Array(items) => {
                into.push(b'[');
                for (at, item) in items.iter().enumerate() {
                    into.extend_from_slice(if at > 0 { b"," } else { b"" });
                    self.write_cell(into, item);
                }
                into.push(b']');
            }
        }
    }
}

pub(super) fn write_double(into: &mut Vec<u8>, number: &str) {
    into.extend_from_slice(number.as_bytes());
    // `3` becomes `3.0`, for readers that infer the type. A longer integer stays one, so that they do not round it.
    if !number.contains(['.', 'e', 'E']) && number.trim_start_matches('-').len() <= EXACT_DIGITS {
        into.extend_from_slice(b".0");
    }
}

/// Appends a column, and a second one in base64 if the bytes are not UTF-8.
fn write_bytes(into: &mut Vec<u8>, name: &str, bytes: Option<&[u8]>) {
    let (text, base64) = bytes.map_or((None, None), text_or_base64);
    write_json(into, &name);
    into.push(b':');
    write_json(into, &text);
    if let Some(base64) = base64 {
        write_text(into, format_args!(r#","{name}_base64":"{base64}""#));
    }
}

/// Appends anything as JSON.
pub(super) fn write_json(into: &mut Vec<u8>, value: &impl serde::Serialize) {
    serde_json::to_writer(into, value).expect("plain data into memory always serializes");
}

/// Appends a formatted text.
pub(super) fn write_text(into: &mut Vec<u8>, text: std::fmt::Arguments<'_>) {
    into.write_fmt(text).expect("writing to a vector does not fail");
}
