//! Converts PostgreSQL's text form of a value to JSON, without parsing numbers, so that nothing is rounded.

use tidewire_connectors_base::internal::split_quoted;
use tokio_postgres::types::Type;

/// How a value that is not an array appears in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scalar {
    Boolean,
    /// An integer or a float. `numeric` is text, because most JSON parsers would round it.
    Number,
    /// A timestamp with or without a time zone.
    Timestamp,
    Json,
    Text,
}

impl Scalar {
    /// Returns the mapping for a type that is neither a domain nor an array.
    pub(super) fn of(type_oid: u32) -> Self {
        match Type::from_oid(type_oid) {
            Some(Type::BOOL) => Self::Boolean,
            Some(Type::INT2 | Type::INT4 | Type::INT8 | Type::OID | Type::FLOAT4 | Type::FLOAT8) => {
                Self::Number
            }
            Some(Type::TIMESTAMP | Type::TIMESTAMPTZ) => Self::Timestamp,
            Some(Type::JSON | Type::JSONB) => Self::Json,
            _ => Self::Text,
        }
    }

    fn write(self, json: &mut Vec<u8>, text: &str) {
        match self {
            Self::Boolean => json.extend_from_slice(if text == "t" { b"true" } else { b"false" }),
            // NaN and the infinities do not end with a digit, and become strings.
            Self::Number if text.ends_with(|last: char| last.is_ascii_digit()) => {
                json.extend_from_slice(text.as_bytes());
            }
            Self::Json => json.extend_from_slice(text.as_bytes()),
            // RFC 3339 has no form for infinity, or for years before 1 or after 9999.
            Self::Timestamp if text.as_bytes().get(10) == Some(&b' ') && !text.ends_with("BC") => {
                let (date, time) = (&text[..10], &text[11..]);
                let (time, zone) = time.strip_suffix("+00").map_or((time, ""), |time| (time, "Z"));
                for part in ["\"", date, "T", time, zone, "\""] {
                    json.extend_from_slice(part.as_bytes());
                }
            }
            _ => write_string(json, text),
        }
    }
}

/// How the values of a column appear in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ValueKind {
    Scalar(Scalar),
    Array { item: Scalar, delimiter: u8 },
}

impl ValueKind {
    /// Returns the mapping for an array of `item`.
    pub(super) fn array_of(item: Self, delimiter: u8) -> Self {
        let item = match item {
            // Embedded, these items could be mistaken for a null item or for another dimension.
            Self::Scalar(Scalar::Json) | Self::Array { .. } => Scalar::Text,
            Self::Scalar(scalar) => scalar,
        };
        Self::Array { item, delimiter }
    }

    /// Appends the JSON for the value with the text form `text`.
    pub(super) fn write(self, json: &mut Vec<u8>, text: &str) {
        match self {
            Self::Scalar(scalar) => scalar.write(json, text),
            Self::Array { item, delimiter } if text.starts_with('{') => {
                write_array(json, text, item, char::from(delimiter));
            }
            // The array has explicit bounds, as in `[0:1]={a,b}`, which a JSON array would lose.
            Self::Array { .. } => write_string(json, text),
        }
    }
}

/// Converts an array such as `{{1,NULL},{"a b","\""}}`. The server quotes every item that contains punctuation.
fn write_array(json: &mut Vec<u8>, mut rest: &str, item: Scalar, delimiter: char) {
    while let Some(first) = rest.chars().next() {
        let punctuation = match first {
            '{' => b'[',
            '}' => b']',
            _ if first == delimiter => b',',
            '"' => {
                let text;
                (text, rest) = split_quoted(&rest[1..]);
                item.write(json, &text);
                continue;
            }
            _ => {
                let text;
                (text, rest) = rest.split_at(rest.find([delimiter, '}']).unwrap_or(rest.len()));
                match text {
                    "NULL" => json.extend_from_slice(b"null"),
                    _ => item.write(json, text),
                }
                continue;
            }
        };
        json.push(punctuation);
        rest = &rest[first.len_utf8()..];
    }
}

pub(super) fn write_string(json: &mut Vec<u8>, text: &str) {
    // Without an early exit, the compiler checks many bytes at once.
    let needs_escapes =
        text.bytes().fold(false, |found, byte| found | (byte < b' ') | (byte == b'"') | (byte == b'\\'));
    if !needs_escapes {
        json.push(b'"');
        json.extend_from_slice(text.as_bytes());
        json.push(b'"');
        return;
    }
    serde_json::to_writer(json, text).expect("a string can always be written to memory");
}
