//! Converts PostgreSQL's text form of a value to JSON, for stored rows and for the format `exact`.
//!
//! Numbers are not parsed, so nothing is rounded.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

/// How a value that is not an array appears in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scalar {
    /// `true` or `false`.
    Boolean,
    /// An integer or a float. `numeric` is text, because most JSON parsers would round it.
    Number,
    /// A timestamp with or without a time zone.
    Timestamp,
    /// A document, which is embedded as it is.
    Json,
    /// A string with PostgreSQL's text.
    Text,
}

impl Scalar {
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ValueKind {
    /// A single value.
    Scalar(Scalar),
    /// An array with any number of dimensions.
    Array {
        /// The mapping of its items.
        item: Scalar,
        /// The character between the items in its text form.
        delimiter: u8,
    },
}

impl ValueKind {
    /// Returns the mapping for an array of `item`.
    pub fn array_of(item: Self, delimiter: u8) -> Self {
        let item = match item {
            // Embedded, these items could be mistaken for a null item or for another dimension.
            Self::Scalar(Scalar::Json) | Self::Array { .. } => Scalar::Text,
            Self::Scalar(scalar) => scalar,
        };
        Self::Array { item, delimiter }
    }

    /// Appends the JSON for the value with the text form `text`.
    pub fn write(self, json: &mut Vec<u8>, text: &str) {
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

/// Appends text as a JSON string.
pub fn write_string(json: &mut Vec<u8>, text: &str) {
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

/// Returns the unescaped text before the closing quote of an array's item, and the text after it.
pub(crate) fn split_quoted(quoted: &str) -> (Cow<'_, str>, &str) {
    let end = quoted.find(['"', '\\']).unwrap_or(quoted.len());
    let (plain, rest) = quoted.split_at(end);
    if let Some(rest) = rest.strip_prefix('"') {
        return (Cow::Borrowed(plain), rest);
    }
    let (mut text, mut characters) = (plain.to_owned(), rest.chars());
    while let Some(character) = characters.next() {
        match character {
            '"' => break,
            '\\' => text.extend(characters.next()),
            _ => text.push(character),
        }
    }
    (Cow::Owned(text), characters.as_str())
}
