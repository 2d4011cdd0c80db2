//! Finds a field in JSON text and compares it by value. All input must already be known to be valid JSON.
//!
//! `serde_json::Value` would round large numbers.

use std::collections::BTreeMap;

use crate::tree::formats::json::{children, unquote};

/// The deepest nesting of a value that is compared. This bounds the recursion.
pub(super) const MAX_DEPTH: usize = 32;

/// A JSON value in a form in which equal values are identical.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum JsonValue {
    Null,
    Bool(bool),
    /// The number `digits` × 10^`exponent`. The digits have no leading or trailing zeros, so zero has none.
    Number {
        is_negative: bool,
        digits: Vec<u8>,
        exponent: i64,
    },
    /// Bytes, because an escape may stand for half of a surrogate pair.
    String(Vec<u8>),
    Array(Vec<JsonValue>),
    Object(BTreeMap<Vec<u8>, JsonValue>),
}

impl JsonValue {
    /// Parses a value. Returns `None` if it has more than `depth` levels, or a number whose exponent is out of range.
    pub(super) fn parse(text: &[u8], depth: usize) -> Option<Self> {
        let text = text.trim_ascii();
        Some(match text.first()? {
            b'n' => Self::Null,
            b't' => Self::Bool(true),
            b'f' => Self::Bool(false),
            b'"' => Self::String(unquote(text)?),
            b'[' => {
                let depth = depth.checked_sub(1)?;
                Self::Array(children(text).map(|(_, item)| Self::parse(item, depth)).collect::<Option<_>>()?)
            }
            b'{' => {
                let depth = depth.checked_sub(1)?;
                let fields =
                    children(text).map(|(name, value)| Some((unquote(name)?, Self::parse(value, depth)?)));
                Self::Object(fields.collect::<Option<_>>()?)
            }
            _ => Self::parse_number(std::str::from_utf8(text).ok()?)?,
        })
    }

    /// Normalizes a number. For example, `-1.50e3` has the digits 15 and the exponent 2.
    fn parse_number(text: &str) -> Option<Self> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let unsigned = mantissa.trim_start_matches('-');
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let all = [whole, fraction].concat();
        let digits = all.trim_matches('0');
        if digits.is_empty() {
            return Some(Self::Number { is_negative: false, digits: Vec::new(), exponent: 0 });
        }
        let trailing_zeros = all.len() - all.trim_end_matches('0').len();
        let shift = i64::try_from(trailing_zeros).ok()? - i64::try_from(fraction.len()).ok()?;
        let exponent = exponent.parse::<i64>().ok()?.checked_add(shift)?;
        Some(Self::Number {
            is_negative: text.starts_with('-'),
            digits: digits.as_bytes().to_vec(),
            exponent,
        })
    }

    /// Returns whether `text` is a way of writing this value.
    pub(super) fn is_written_as(&self, text: &[u8]) -> bool {
        // A large array or object is not parsed only to find out that it is no string or number.
        let depth = if matches!(self, Self::Array(_) | Self::Object(_)) { MAX_DEPTH } else { 0 };
        Self::parse(text, depth).is_some_and(|value| value == *self)
    }
}

/// Returns the text of the value at `path`. If an object has a name twice, the last one counts.
pub(super) fn find<'a>(text: &'a [u8], path: &[String]) -> Option<&'a [u8]> {
    let mut found = text.trim_ascii_start();
    for name in path {
        (_, found) = match found.first()? {
            b'{' => children(found).filter(|(quoted, _)| is_name(quoted, name)).last()?,
            b'[' => {
                children(found).nth(name.parse::<usize>().ok().filter(|index| index.to_string() == *name)?)?
            }
            _ => return None,
        };
    }
    Some(found)
}

fn is_name(quoted: &[u8], name: &str) -> bool {
    if quoted.contains(&b'\\') {
        return unquote(quoted).is_some_and(|unquoted| unquoted == name.as_bytes());
    }
    quoted[1..quoted.len() - 1] == *name.as_bytes()
}
