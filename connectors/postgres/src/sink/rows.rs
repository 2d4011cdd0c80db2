//! [`RowEncoder`]: turns a value into the cells of a row, in the text form that PostgreSQL reads. It does no I/O.

use std::borrow::Cow;
use std::collections::HashMap;
use std::io::Write as _;

use tidewire_connectors_base::format::{Cell, Columns, Redaction, rfc3339};
use tidewire_connectors_base::internal::{has_no_value, raw_json};
use tidewire_core::error::SinkError;
use tidewire_core::tree::Change;

use super::chunk::Cells;
use super::config::PostgresSinkConfig;
use super::errors::rejected;
use super::mapping::ColumnMapping;
use super::table::TypeKind;

/// The most dimensions that PostgreSQL allows in an array.
const MAX_DIMENSIONS: usize = 6;

/// Where the cells of a row come from.
enum CellSource {
    WholeValue,
    /// The `columns` setting.
    Columns(Columns),
    /// The fields that have the names of the table's columns, with the index of each column.
    MatchingFields(HashMap<String, usize>),
}

pub(super) struct RowEncoder {
    source: CellSource,
    /// The types of the data columns.
    kinds: Vec<TypeKind>,
    key_kind: TypeKind,
    /// The columns that the sink fills itself, so that a field with the same name has no place.
    key_column: String,
    version_column: String,
    redaction: Redaction,
}

impl RowEncoder {
    pub(super) fn new(config: &PostgresSinkConfig, mapping: &ColumnMapping<'_>) -> Self {
        let source = if config.match_columns {
            CellSource::MatchingFields(
                mapping.data.iter().map(|column| column.name.clone()).zip(0..).collect(),
            )
        } else if config.columns.is_empty() {
            CellSource::WholeValue
        } else {
            CellSource::Columns(Columns::new(&config.columns))
        };
        let kinds = mapping.data.iter().map(|column| column.kind).collect();
        Self {
            source,
            kinds,
            key_kind: mapping.key.kind,
            key_column: config.key_column.clone(),
            version_column: config.version_column.clone(),
            redaction: config.format().redaction(),
        }
    }

    /// Returns the columns that `match_columns` fills.
    pub(super) fn matched_columns(&self) -> Vec<String> {
        match &self.source {
            CellSource::MatchingFields(columns) => columns.keys().cloned().collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the number of data columns.
    pub(super) fn width(&self) -> usize {
        self.kinds.len()
    }

    fn can_store_key(&self, key: &[u8]) -> bool {
        self.key_kind == TypeKind::Bytes || is_text(key)
    }

    /// Returns whether the table can have a row for `key`. A set member with a hidden field was never written, and its
    /// delete would reveal that field.
    pub(super) fn may_have_row(&self, key: &[u8]) -> bool {
        self.can_store_key(key) && !self.redaction.is_in_key(key)
    }

    /// Pushes one cell for each data column of a redacted change. An error never quotes the value.
    pub(super) fn encode(&self, change: &Change, cells: &mut Cells) -> Result<(), SinkError> {
        if !self.can_store_key(&change.key) {
            return Err(rejected("its key is not text; change the type of the key column to bytea"));
        }
        // The deadline of a collection comes with its size, which is valid JSON.
        let is_whole_size = matches!(self.source, CellSource::WholeValue) && !change.value.is_empty();
        if has_no_value(change) && !is_whole_size && !self.takes_any_text() {
            self.kinds.iter().for_each(|_| cells.push_null());
            return Ok(());
        }
        match &self.source {
            CellSource::WholeValue => self.encode_whole(&change.value, cells),
            CellSource::Columns(columns) => {
                let row = columns.read(change)?;
                row.iter().zip(&self.kinds).try_for_each(|(cell, kind)| push_cell(cells, cell, *kind))
            }
            CellSource::MatchingFields(indexes) => {
                if change.merged.as_ref().is_some_and(|merged| merged.has_long_element()) {
                    return Err(rejected(
                        "its member or field is too long for the key, and no column would hold it",
                    ));
                }
                let object = raw_json::validate(&change.value).filter(|json| json.starts_with('{'));
                let object = object.ok_or_else(|| {
                    rejected("its value is not a JSON object, which match_columns requires")
                })?;
                let mut row = vec![Cell::Null; self.width()];
                for field in raw_json::children(object) {
                    let Some(name) = field.name() else { continue };
                    match indexes.get(name.as_ref()) {
                        Some(index) => row[*index] = Cell::Json(field.value),
                        None => self.check_not_overwritten(&name, field.value, &change.key)?,
                    }
                }
                row.iter().zip(&self.kinds).try_for_each(|(cell, kind)| push_cell(cells, cell, *kind))
            }
        }
    }

    /// Rejects a field whose column the sink fills with something else.
    fn check_not_overwritten(&self, name: &str, json: &str, key: &[u8]) -> Result<(), SinkError> {
        let (setting, content) = if name == self.version_column {
            ("version_column", "version")
        } else if name == self.key_column && text_of(json)?.as_bytes() != key {
            ("key_column", "key")
        } else {
            return Ok(());
        };
        Err(rejected(format!(
            "its value has the field {name:?}, but the sink stores the tree's {content} in the column of that name; add \
             another column and set {setting} to it, or list the field in exclude_fields"
        )))
    }

    fn takes_any_text(&self) -> bool {
        matches!(self.source, CellSource::WholeValue)
            && matches!(self.kinds[0], TypeKind::Text | TypeKind::Bytes)
    }

    /// Puts the value into the first column if it fits there, and otherwise into the column for binary values.
    fn encode_whole(&self, value: &[u8], cells: &mut Cells) -> Result<(), SinkError> {
        let chosen = usize::from(self.kinds[0] != TypeKind::Bytes && !is_text(value));
        if chosen >= self.width() {
            return Err(rejected("its value is not text; add the column value_bytes with the type bytea"));
        }
        for column in 0..self.width() {
            if column == chosen {
                cells.push_with(|into| into.extend_from_slice(value));
            } else {
                cells.push_null();
            }
        }
        Ok(())
    }
}

/// PostgreSQL's text cannot contain the NUL character.
fn is_text(bytes: &[u8]) -> bool {
    !bytes.contains(&0) && std::str::from_utf8(bytes).is_ok()
}

pub(super) fn push_cell(cells: &mut Cells, cell: &Cell<'_>, kind: TypeKind) -> Result<(), SinkError> {
    // Only a JSON column can tell JSON's null from a missing field.
    if matches!(cell, Cell::Null) || matches!(cell, Cell::Json("null")) && kind != TypeKind::Json {
        cells.push_null();
        return Ok(());
    }
    cells.push_with(|into| write_cell(into, cell, kind))
}

fn write_cell(into: &mut Vec<u8>, cell: &Cell<'_>, kind: TypeKind) -> Result<(), SinkError> {
    let delimiter = if let TypeKind::Array { delimiter } = kind { Some(delimiter) } else { None };
    let mut display = |value: &dyn std::fmt::Display| write!(into, "{value}").expect("a vector has room");
    match cell {
        Cell::Null => display(&"NULL"),
        Cell::String(text) | Cell::AnyDecimal(text) => into.extend_from_slice(text.as_bytes()),
        Cell::Double { text, .. } => into.extend_from_slice(text.as_bytes()),
        Cell::Long(number) => display(number),
        Cell::Boolean(boolean) => display(boolean),
        Cell::Timestamp(micros) => display(&rfc3339(*micros)),
        Cell::Decimal(decimal) => display(decimal),
        Cell::Json(json) if kind == TypeKind::Json => into.extend_from_slice(json.as_bytes()),
        Cell::Json(json) => match delimiter.filter(|_| json.starts_with('[')) {
            Some(delimiter) => write_json_array(into, json, delimiter, 1)?,
            None => into.extend_from_slice(text_of(json)?.as_bytes()),
        },
        Cell::Array(items) => write_array(into, items, delimiter.unwrap_or(b','), |into, item| {
            let mut text = Vec::new();
            write_cell(&mut text, item, TypeKind::Json)?;
            if matches!(item, Cell::Null) {
                into.extend_from_slice(&text);
            } else {
                write_quoted(into, &text);
            }
            Ok(())
        })?,
    }
    Ok(())
}

/// Returns the contents of a JSON string, and any other JSON value as it is written.
fn text_of(json: &str) -> Result<Cow<'_, str>, SinkError> {
    if !json.starts_with('"') {
        return Ok(json.into());
    }
    raw_json::unquote(json).ok_or_else(|| rejected("its value has a string that is not valid Unicode"))
}

/// Writes `[[1,null],["a b",2]]` as `{{"1",NULL},{"a b","2"}}`.
fn write_json_array(
    into: &mut Vec<u8>,
    json: &str,
    delimiter: u8,
    dimension: usize,
) -> Result<(), SinkError> {
    if dimension > MAX_DIMENSIONS {
        return Err(rejected(format!("its value has an array with more than {MAX_DIMENSIONS} dimensions")));
    }
    write_array(into, raw_json::children(json), delimiter, |into, item| {
        match item.value {
            "null" => into.extend_from_slice(b"NULL"),
            nested if nested.starts_with('[') => write_json_array(into, nested, delimiter, dimension + 1)?,
            scalar => write_quoted(into, text_of(scalar)?.as_bytes()),
        }
        Ok(())
    })
}

fn write_array<T>(
    into: &mut Vec<u8>,
    items: impl IntoIterator<Item = T>,
    delimiter: u8,
    write_item: impl Fn(&mut Vec<u8>, T) -> Result<(), SinkError>,
) -> Result<(), SinkError> {
    into.push(b'{');
    for (index, item) in items.into_iter().enumerate() {
        if index > 0 {
            into.push(delimiter);
        }
        write_item(into, item)?;
    }
    into.push(b'}');
    Ok(())
}

fn write_quoted(into: &mut Vec<u8>, text: &[u8]) {
    into.push(b'"');
    for byte in text {
        if matches!(byte, b'"' | b'\\') {
            into.push(b'\\');
        }
        into.push(*byte);
    }
    into.push(b'"');
}
