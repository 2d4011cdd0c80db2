//! [`RowLayout`]: turns a row into a key and a JSON object.

use std::borrow::Cow;

use bytes::Bytes;
use percent_encoding::percent_encode_byte;
use tidewire_connectors_base::internal::{Scalar, ValueKind, raw_json, write_string};
use tidewire_core::limits::MAX_KEY_BYTES;
use tidewire_core::logging::redacted;
use tidewire_source::{BatchLimits, SourceBatch, SourceContext, SourceError};

use super::fingerprints::{Fingerprint, LARGE_ROWS};
use super::pgoutput::RowChange;
use super::tables::Table;
use super::wire::malformed;

/// PostgreSQL stores values out of line only in rows of about 2 kB or more. Only such rows may have to be read back, so
/// only they are tracked. If a smaller row is needed after all, its values are read from the table.
pub(super) const TRACKED_BYTES: usize = 1_000;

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
    /// A value of this length that was [too large to read](super::oversized).
    TooLarge(usize),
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

    /// Returns whether the rows of a change have a key. One from before the key was declared may have nulls in it.
    pub(super) fn has_key(&self, change: &RowChange<'_>) -> bool {
        let mut rows = change.old.iter().chain(&change.new);
        rows.all(|row| self.key.iter().all(|index| !matches!(row.get(*index), Some(Field::Null))))
    }

    /// Returns the key of a row. `buffer` is scratch space.
    pub(super) fn key(&self, row: &[Field<'_>], buffer: &mut Vec<u8>) -> Result<Bytes, SourceError> {
        if row.len() != self.columns.len() {
            return Err(malformed());
        }
        buffer.clear();
        buffer.extend_from_slice(self.table.prefix.as_bytes());
        for index in &self.key {
            match &row[*index] {
                Field::Text(text) => write_escaped(buffer, text, b""),
                // The placeholder makes the key too long, as the value would.
                Field::TooLarge(_) => buffer.resize(buffer.len() + MAX_KEY_BYTES, b'.'),
                _ => return Err(self.table.key_changed()),
            }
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
                Field::Null | Field::Unchanged | Field::TooLarge(_) => buffer.extend_from_slice(b"null"),
            }
        }
        buffer.push(b'}');
        Bytes::copy_from_slice(buffer)
    }

    /// Returns whether `stored` is the value of `row` from before some columns were added that are still null.
    pub(super) fn lacks_only_nulls(
        &self,
        stored: &[u8],
        mut row: Vec<Field<'_>>,
        buffer: &mut Vec<u8>,
    ) -> bool {
        let mut members = raw_json::validate(stored).into_iter().flat_map(raw_json::children).peekable();
        for (column, field) in self.columns.iter().zip(&mut row) {
            if members.next_if(|member| member.name().is_some_and(|name| name == column.name)).is_none() {
                if *field != Field::Null {
                    return false;
                }
                *field = Field::Unchanged;
            }
        }
        self.value(&row, buffer) == stored
    }
}

/// A row that the tree cannot store.
pub(super) struct LargeRow {
    /// Names the row and its size.
    fault: String,
    has_long_key: bool,
}

impl LargeRow {
    pub(super) fn halt(&self, table: &Table) -> SourceError {
        let (fault, resync) = (&self.fault, table.name.resync_command());
        let other_remedies = if self.has_long_key {
            ""
        } else {
            "raise limits.max_record_bytes (up to 16MiB) on every site and restart them, or leave its large column out \
             of the publication and resume the source, or "
        };
        SourceError::halt(format!(
            "{fault}; {other_remedies}change the row and run {resync}, or set on_large_row = \"skip\" to continue \
             without it"
        ))
    }

    /// Records that the row was left out. Health names the first one of each table.
    pub(super) fn skip(self, ctx: &SourceContext, table: &mut Fingerprint) {
        tracing::warn!(source = ctx.name(), reason = redacted(&self.fault), "skipped a row of PostgreSQL");
        ctx.reporter().add_skipped(1);
        if table.findings & LARGE_ROWS == 0 {
            (table.findings, table.detail) = (table.findings | LARGE_ROWS, self.fault);
        }
    }
}

/// Checks that the tree can store the `key` and `value` of `row`.
pub(super) fn check_size(
    limits: &BatchLimits,
    key: &[u8],
    value: &[u8],
    row: &[Field<'_>],
) -> Result<(), LargeRow> {
    let unread: usize =
        row.iter().map(|field| if let Field::TooLarge(length) = field { *length } else { 0 }).sum();
    let (bytes, has_long_key) = (key.len() + value.len() + unread, key.len() > limits.key_bytes);
    if unread == 0 && bytes <= limits.record_bytes && !has_long_key {
        return Ok(());
    }
    let start = String::from_utf8_lossy(&key[..key.len().min(200)]);
    let fault = if has_long_key {
        format!("the key {start:?} has more than {} bytes", limits.key_bytes)
    } else {
        format!("the row {start:?} has {bytes} bytes, more than the tree allows")
    };
    Err(LargeRow { fault, has_long_key })
}

pub(super) fn put_row(batch: &mut SourceBatch, key: Bytes, value: Bytes) {
    if key.len() + value.len() >= TRACKED_BYTES {
        batch.put_tracked(key, value);
    } else {
        batch.put(key, value);
    }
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
    for byte in text.bytes() {
        if matches!(byte, b'%' | b'/') || byte.is_ascii_control() || reserved.contains(&byte) {
            key.extend_from_slice(percent_encode_byte(byte).as_bytes());
        } else {
            key.push(byte);
        }
    }
}
