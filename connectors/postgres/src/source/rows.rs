//! [`RowLayout`]: turns a row into a key and a JSON object.

use std::borrow::Cow;

use bytes::Bytes;
use tidewire_source::{BatchLimits, SourceBatch, SourceError};

use super::catalog::Table;
use super::values::{Scalar, ValueKind, write_string};
use super::wire::malformed;
use super::{LARGE_ROW_ADVICE, RESET_ADVICE};

/// PostgreSQL stores values out of line only in rows of about 2 kB or more. Only such rows may have to be read back, so
/// only they are tracked. If a smaller row is needed after all, its values are read from the table.
const TRACKED_BYTES: usize = 1_000;

/// The value of one column.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Field<'a> {
    Null,
    /// A large value that an update left out because it did not change.
    Unchanged,
    /// PostgreSQL's text form.
    Text(Cow<'a, str>),
    /// A value that was taken from the tree, and is therefore JSON already.
    Json(String),
}

struct Column {
    name: String,
    /// The name in JSON, with the colon.
    label: Vec<u8>,
    kind: ValueKind,
}

/// The columns of a table, in the order in which the server sends them.
pub(super) struct RowLayout<'a> {
    pub(super) table: &'a Table,
    columns: Vec<Column>,
    /// The indexes of the primary key's columns.
    key: Vec<usize>,
}

impl<'a> RowLayout<'a> {
    /// # Errors
    /// Fails if a column of the table's key is not among `columns`.
    pub(super) fn new(table: &'a Table, columns: Vec<(String, ValueKind)>) -> Result<Self, SourceError> {
        let key = table.key.iter().map(|key| columns.iter().position(|(name, _)| *name == key.name));
        let key = key.collect::<Option<_>>().ok_or_else(|| table.key_changed())?;
        let column = |(name, kind): (String, ValueKind)| {
            let mut label = Vec::new();
            write_string(&mut label, &name);
            label.push(b':');
            Column { name, label, kind }
        };
        Ok(Self { table, columns: columns.into_iter().map(column).collect(), key })
    }

    pub(super) fn column_name(&self, index: usize) -> &str {
        &self.columns[index].name
    }

    /// Returns the text of each column of the key.
    pub(super) fn key_parts<'f>(&self, row: &'f [Field<'_>]) -> impl Iterator<Item = Option<&'f str>> {
        self.key.iter().map(|index| match row.get(*index) {
            Some(Field::Text(text)) => Some(&**text),
            _ => None,
        })
    }

    /// Returns the key of a row. `buffer` is scratch space.
    pub(super) fn key(&self, row: &[Field<'_>], buffer: &mut Vec<u8>) -> Result<Bytes, SourceError> {
        if row.len() != self.columns.len() {
            return Err(malformed());
        }
        buffer.clear();
        buffer.extend_from_slice(self.table.prefix.as_bytes());
        for part in self.key_parts(row) {
            write_escaped(buffer, part.ok_or_else(|| self.table.key_changed())?, b"");
            buffer.push(b'/');
        }
        buffer.pop();
        Ok(Bytes::copy_from_slice(buffer))
    }

    /// Returns a row as a JSON object, without the fields that are still unchanged. `buffer` is scratch space.
    pub(super) fn value(&self, row: &[Field<'_>], buffer: &mut Vec<u8>) -> Bytes {
        buffer.clear();
        buffer.push(b'{');
        for (column, field) in self.columns.iter().zip(row) {
            // In a JSON column, `null` is a value, so SQL's NULL is expressed by leaving the field out.
            let is_json_null = matches!(field, Field::Null) && column.kind == ValueKind::Scalar(Scalar::Json);
            if is_json_null || matches!(field, Field::Unchanged) {
                continue;
            }
            if buffer.len() > 1 {
                buffer.push(b',');
            }
            buffer.extend_from_slice(&column.label);
            match field {
                Field::Text(text) => column.kind.write(buffer, text),
                Field::Json(json) => buffer.extend_from_slice(json.as_bytes()),
                Field::Null | Field::Unchanged => buffer.extend_from_slice(b"null"),
            }
        }
        buffer.push(b'}');
        Bytes::copy_from_slice(buffer)
    }
}

/// Adds a row to a batch.
///
/// # Errors
/// Fails if the row is too large for the tree.
pub(super) fn put_row(
    batch: &mut SourceBatch,
    limits: &BatchLimits,
    key: Bytes,
    value: Bytes,
) -> Result<(), SourceError> {
    let bytes = key.len() + value.len();
    if key.len() > limits.key_bytes || bytes > limits.record_bytes {
        let start = String::from_utf8_lossy(&key[..key.len().min(200)]);
        return Err(SourceError::halt(if key.len() > limits.key_bytes {
            format!(
                "the key {start:?} has more than {} bytes; change the row, then {RESET_ADVICE}",
                limits.key_bytes
            )
        } else {
            format!("the row {start:?} has {bytes} bytes, more than the tree allows; {LARGE_ROW_ADVICE}")
        }));
    }
    if bytes >= TRACKED_BYTES {
        batch.put_tracked(key, value);
    } else {
        batch.put(key, value);
    }
    Ok(())
}

/// Returns the start of a table's keys, such as `orders/` or `sales.orders/`. No such prefix starts with another.
pub(super) fn table_prefix(key_prefix: &str, schema: &str, name: &str) -> String {
    let mut prefix = key_prefix.as_bytes().to_vec();
    if schema != "public" {
        write_escaped(&mut prefix, schema, b".");
        prefix.push(b'.');
    }
    write_escaped(&mut prefix, name, b".");
    prefix.push(b'/');
    String::from_utf8(prefix).expect("escaping only replaces ASCII characters")
}

/// Appends `text`, percent-encoding `%`, `/`, control characters and the bytes in `reserved`.
fn write_escaped(key: &mut Vec<u8>, text: &str, reserved: &[u8]) {
    const HEX: &[u8; 16] = b"0123456789ABCDEF";
    for byte in text.bytes() {
        if matches!(byte, b'%' | b'/') || byte.is_ascii_control() || reserved.contains(&byte) {
            key.extend_from_slice(&[b'%', HEX[usize::from(byte >> 4)], HEX[usize::from(byte & 15)]]);
        } else {
            key.push(byte);
        }
    }
}
