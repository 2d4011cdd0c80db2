//! [`RowWriter`]: writes a key and its value as a table row, for the formats `flat` and `debezium`.
//!
//! A row has the column `key`, and either `value` or the configured columns. If the key or value is not UTF-8, its
//! column is null and the bytes are in `key_base64` or `value_base64`. All columns except `key` are optional, so that a
//! database can add them to an existing table.
//!
//! Numbers are copied as text, because parsing and printing them again would round them.

use std::collections::BTreeMap;
use std::io::Write as _;

use serde_json::value::RawValue;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::record::Kind;
use tidewire_core::tree::{Change, ValueType};

use super::json::text_or_base64;
use super::schema::field;
use super::settings::ColumnType;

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
    columns: BTreeMap<String, ColumnType>,
}

impl RowWriter {
    pub(super) fn new(columns: BTreeMap<String, ColumnType>) -> Self {
        Self { columns }
    }

    pub(super) fn shape(&self, change: &Change) -> RowShape {
        let is_text = |bytes: &[u8]| std::str::from_utf8(bytes).is_ok();
        let is_value_text = change.kind != Kind::Set || !self.columns.is_empty() || is_text(&change.value);
        RowShape { is_key_text: is_text(&change.key), is_value_text }
    }

    /// The schemas of the columns.
    pub(super) fn fields(&self, shape: RowShape) -> Vec<String> {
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
        fields.extend(self.columns.iter().map(|(name, column)| field(name, column.name(), true)));
        fields
    }

    /// Appends the columns of a change, without the surrounding braces. For a delete, all but the key are null.
    ///
    /// # Errors
    /// Returns an error of the kind `Record` if the value does not match the configured columns.
    pub(super) fn write(&self, into: &mut Vec<u8>, change: &Change) -> Result<(), SinkError> {
        write_bytes(into, "key", Some(&change.key));
        if !self.columns.is_empty() {
            return self.write_columns(into, change);
        }
        into.push(b',');
        write_bytes(into, "value", Some(&change.value[..]).filter(|_| change.kind == Kind::Set));
        Ok(())
    }

    fn write_columns(&self, into: &mut Vec<u8>, change: &Change) -> Result<(), SinkError> {
        // The member of a set has no value.
        let is_member = change.merged.as_ref().is_some_and(|merged| merged.value_type == ValueType::Set);
        let object: BTreeMap<String, &RawValue> = match change.kind {
            Kind::Set if !is_member => serde_json::from_slice(&change.value).map_err(|_| {
                refused("its value is not a JSON object, which the columns setting requires".to_owned())
            })?,
            _ => BTreeMap::new(),
        };
        for (name, column) in &self.columns {
            into.push(b',');
            write_json(into, name);
            into.push(b':');
            let json = object.get(name).map_or("null", |value| value.get());
            column.write(into, json).map_err(|found| {
                let wanted = column.setting();
                refused(format!("field {name:?} of its value is {found}, but its column is of type {wanted}"))
            })?;
        }
        Ok(())
    }
}

impl ColumnType {
    /// Its name in a schema.
    const fn name(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::Long => "int64",
            Self::Double => "double",
            Self::Boolean => "boolean",
        }
    }

    /// Appends the valid JSON value `json`. If it does not fit the column, returns a description of what it is.
    fn write(self, into: &mut Vec<u8>, json: &str) -> Result<(), &'static str> {
        match (self, json.as_bytes().first()) {
            (_, Some(b'n')) | (Self::Boolean, Some(b't' | b'f')) => into.extend_from_slice(json.as_bytes()),
            (Self::String, Some(b'"')) => {
                let text: String = serde_json::from_str(json).map_err(|_| "not valid Unicode")?;
                write_json(into, &text);
            }
            (_, Some(b'"')) => return Err("a string"),
            (_, Some(b't' | b'f')) => return Err("a boolean"),
            (_, Some(b'[')) => return Err("an array"),
            (_, Some(b'{')) => return Err("an object"),
            (Self::Long, _) => return write_long(into, json),
            (Self::Double, _) => return write_double(into, json),
            (Self::String | Self::Boolean, _) => return Err("a number"),
        }
        Ok(())
    }
}

fn is_integer(number: &str) -> bool {
    !number.contains(['.', 'e', 'E'])
}

fn write_long(into: &mut Vec<u8>, number: &str) -> Result<(), &'static str> {
    if !is_integer(number) {
        return Err("a number with a fraction or an exponent");
    }
    write_json(into, &number.parse::<i64>().map_err(|_| "outside the range of a 64-bit signed integer")?);
    Ok(())
}

fn write_double(into: &mut Vec<u8>, number: &str) -> Result<(), &'static str> {
    if !number.parse::<f64>().is_ok_and(f64::is_finite) {
        return Err("outside the range of a 64-bit floating-point number");
    }
    into.extend_from_slice(number.as_bytes());
    // `3` becomes `3.0`, for readers that infer the type. A longer integer stays one, so that they do not round it.
    if is_integer(number) && number.trim_start_matches('-').len() <= EXACT_DIGITS {
        into.extend_from_slice(b".0");
    }
    Ok(())
}

fn refused(said: String) -> SinkError {
    SinkError::new(SinkErrorKind::Record, said)
}

/// Appends a column, and a second one in base64 if the bytes are not UTF-8.
fn write_bytes(into: &mut Vec<u8>, name: &str, bytes: Option<&[u8]>) {
    let (text, base64) = bytes.map_or((None, None), text_or_base64);
    write_text(into, format_args!(r#""{name}":"#));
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
