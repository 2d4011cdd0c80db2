//! [`Field`]: the name and the type that a table's column has in messages.

use serde_json::Value;

use super::UNCONVERTED;
use crate::format::row::write_json;
use crate::format::{FormatName, raw_json};
use crate::tables::{ColumnDescription, TypeDescription};

/// The fields that a format may add to a row.
const RESERVED: [&str; 5] = [UNCONVERTED, "__deleted", "__op", "__source_ts_ms", "__source_dot"];

/// The type of a field, or of its items. `digits` is the precision of a second's fraction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::format) enum FieldType {
    Boolean,
    Int16,
    Int32,
    Int64,
    Float,
    Double,
    /// A `numeric` that fits into 128 bits. Any other is text.
    Decimal {
        precision: u8,
        scale: u8,
    },
    Bytes,
    Date,
    Time {
        digits: usize,
    },
    Timestamp {
        digits: usize,
    },
    ZonedTimestamp {
        digits: usize,
    },
    Json,
    Uuid,
    Text,
}

#[derive(Clone, Debug)]
pub(super) struct Field {
    pub(super) column: String,
    /// The column's name as a JSON string.
    pub(super) quoted_column: String,
    /// The name in messages, as a JSON string.
    pub(super) quoted_name: String,
    pub(super) kind: FieldType,
    pub(super) is_array: bool,
}

impl Field {
    pub(super) fn new(column: &ColumnDescription, format: FormatName) -> Self {
        let element = column.data_type.element();
        let kind = match FieldType::of(element.unwrap_or(&column.data_type).base()) {
            // The source writes the items of such an array as strings.
            FieldType::Json if element.is_some() => FieldType::Text,
            kind => kind,
        };
        let name = &column.name;
        let renamed = match format {
            _ if RESERVED.contains(&name.as_str()) => with_checksum(name, "_"),
            FormatName::Avro if name.starts_with(|first: char| first.is_ascii_digit()) => {
                format!("_{}", with_checksum(name, "_"))
            }
            FormatName::Avro => plain_name(name, "_"),
            _ => name.clone(),
        };
        Self {
            column: name.clone(),
            quoted_column: Value::from(name.as_str()).to_string(),
            quoted_name: Value::from(renamed).to_string(),
            kind,
            is_array: element.is_some(),
        }
    }

    /// Whether a member stands for SQL's NULL. In a JSON column, `null` is a value.
    pub(super) fn is_null(&self, json: &str) -> bool {
        json == "null" && self.kind != FieldType::Json
    }

    /// Appends a value that is given in PostgreSQL's text form, as in a key.
    pub(super) fn write_text_as_json(&self, into: &mut Vec<u8>, text: &str) {
        use FieldType::{Boolean, Double, Float, Int16, Int32, Int64, Json};
        match self.kind {
            Boolean if matches!(text, "t" | "f") => write_json(into, &(text == "t")),
            Int16 | Int32 | Int64 | Float | Double | Json
                if !self.is_array && raw_json::validate(text.as_bytes()).is_some() =>
            {
                into.extend_from_slice(text.as_bytes());
            }
            _ => write_json(into, &text),
        }
    }
}

impl FieldType {
    pub(in crate::format) fn of(base: &TypeDescription) -> Self {
        let digits = base.modifier.and_then(|digits| usize::try_from(digits).ok()).unwrap_or(6).min(6);
        match base.name.as_str() {
            _ if !base.is_builtin() => Self::Text,
            "bool" => Self::Boolean,
            "int2" => Self::Int16,
            "int4" => Self::Int32,
            "int8" | "oid" => Self::Int64,
            "float4" => Self::Float,
            "float8" => Self::Double,
            "numeric" => base.modifier.and_then(Self::decimal).unwrap_or(Self::Text),
            "bytea" => Self::Bytes,
            "date" => Self::Date,
            "time" => Self::Time { digits },
            "timestamp" => Self::Timestamp { digits },
            "timestamptz" => Self::ZonedTimestamp { digits },
            "json" | "jsonb" => Self::Json,
            "uuid" => Self::Uuid,
            _ => Self::Text,
        }
    }

    /// The modifier of `numeric(12,2)` is `(12 << 16 | 2) + 4`. A negative scale shows as a large one.
    fn decimal(modifier: i32) -> Option<Self> {
        let [0, precision @ 1..=38, 0, scale] = modifier.checked_sub(4)?.to_be_bytes() else { return None };
        (scale <= precision).then_some(Self::Decimal { precision, scale })
    }
}

/// Returns a name that consists of ASCII letters, digits and `_` unchanged. In any other, `_` replaces the remaining
/// characters, and `separator` and a checksum follow, so that `a b` and `a?b` stay apart.
///
/// The result names topics and fields, so it must never change.
pub fn plain_name(name: &str, separator: &str) -> String {
    let is_plain = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    if is_plain { name.to_owned() } else { with_checksum(name, separator) }
}

/// FNV-1a. Its results are stored, so it must never change.
pub(in crate::format) fn checksum(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |sum, byte| (sum ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

fn with_checksum(name: &str, separator: &str) -> String {
    let checksum = checksum(name);
    format!("{}{separator}{checksum:08x}", name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_"))
}

/// Returns what is between the quotes of a JSON string, without resolving escapes.
pub(super) fn quoted(json: &str) -> Option<&str> {
    json.strip_prefix('"')?.strip_suffix('"')
}

/// Decodes a `bytea`, which is a JSON string such as `"\\x00ff"`.
pub(super) fn bytes_of(json: &str) -> Option<Vec<u8>> {
    hex::decode(quoted(json)?.strip_prefix(r"\\x")?).ok()
}
