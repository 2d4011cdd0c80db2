//! [`Cell`]: the value of one column in one row.

use std::borrow::Cow;

use super::column_type::ScalarType;
use super::decimal::Decimal;
use super::timestamp;
use crate::format::raw_json;

/// The value of a column, or an item of an array. It borrows from the change.
#[derive(Clone, Debug, PartialEq)]
pub enum Cell<'a> {
    /// The field is missing or null. A `json` column holds `Json("null")` for the latter.
    Null,
    /// A `string`.
    String(Cow<'a, str>),
    /// A `long`.
    Long(i64),
    /// A `double`.
    Double {
        /// The nearest float.
        value: f64,
        /// The number as it was written, or `NaN`, `Infinity` or `-Infinity`.
        text: &'a str,
    },
    /// A `boolean`.
    Boolean(bool),
    /// A `json` value as it was written.
    Json(&'a str),
    /// A `timestamp`, in microseconds since 1970.
    Timestamp(i64),
    /// A `decimal(P,S)`.
    Decimal(Decimal),
    /// A `decimal` without a precision, in the syntax of a JSON number.
    AnyDecimal(Cow<'a, str>),
    /// The items of an array, none of which is an array.
    Array(Vec<Self>),
}

impl<'a> Cell<'a> {
    /// Converts the valid JSON value `json`. If it does not fit the type, returns a description of what it is.
    pub(in crate::format) fn parse(json: &'a str, scalar: ScalarType) -> Result<Self, &'static str> {
        let string = || raw_json::unquote(json).ok_or("not valid Unicode");
        Ok(match (scalar, json.as_bytes()[0]) {
            (ScalarType::Json, _) => Self::Json(json),
            (_, b'n') => Self::Null,
            (ScalarType::Boolean, first @ (b't' | b'f')) => Self::Boolean(first == b't'),
            (ScalarType::String, b'"') => Self::String(string()?),
            (ScalarType::Timestamp, b'"') => {
                Self::Timestamp(timestamp::parse(&string()?).ok_or("a string that is not an RFC 3339 time")?)
            }
            (ScalarType::Timestamp, b'-' | b'0'..=b'9') => {
                Self::Timestamp(timestamp::from_millis(long(json)?).ok_or("outside the years 1 to 9999")?)
            }
            (ScalarType::Long, b'-' | b'0'..=b'9') => Self::Long(long(json)?),
            (ScalarType::Double, b'-' | b'0'..=b'9') => {
                let value = json.parse().ok().filter(|value: &f64| value.is_finite());
                Self::Double {
                    value: value.ok_or("outside the range of a 64-bit floating-point number")?,
                    text: json,
                }
            }
            (ScalarType::Double, b'"') => {
                let text = non_finite(json).ok_or("a string")?;
                Self::Double { value: text.parse().map_err(|_| "a string")?, text }
            }
            (ScalarType::AnyDecimal, b'"' | b'-' | b'0'..=b'9') => Self::AnyDecimal(number_in(json)?),
            (ScalarType::Decimal { precision, scale }, b'"' | b'-' | b'0'..=b'9') => {
                Self::Decimal(Decimal::parse(&number_in(json)?, precision, scale)?)
            }
            _ => return Err(describe(json)),
        })
    }

    /// Returns the items of an array, or else the cell itself.
    pub(in crate::format) fn scalars(&self) -> &[Self] {
        if let Self::Array(items) = self { items } else { std::slice::from_ref(self) }
    }
}

/// Returns the contents of a JSON string that stands for a floating-point value which JSON lacks.
pub(in crate::format) fn non_finite(json: &str) -> Option<&str> {
    matches!(json, r#""NaN""# | r#""Infinity""# | r#""-Infinity""#).then(|| json.trim_matches('"'))
}

/// Names the kind of a JSON value that is not null.
pub(in crate::format) fn describe(json: &str) -> &'static str {
    match json.as_bytes()[0] {
        b'"' => "a string",
        b't' | b'f' => "a boolean",
        b'[' => "an array",
        b'{' => "an object",
        _ => "a number",
    }
}

fn long(number: &str) -> Result<i64, &'static str> {
    if number.contains(['.', 'e', 'E']) {
        return Err("a number with a fraction or an exponent");
    }
    number.parse().map_err(|_| "outside the range of a 64-bit signed integer")
}

/// Returns a JSON number, or the one in a string. Programs often quote amounts to keep them exact.
fn number_in(json: &str) -> Result<Cow<'_, str>, &'static str> {
    if !json.starts_with('"') {
        return Ok(Cow::Borrowed(json));
    }
    let is_number = |text: &Cow<'_, str>| {
        text.starts_with(|first: char| first == '-' || first.is_ascii_digit())
            && raw_json::validate(text.as_bytes()) == Some(text)
    };
    raw_json::unquote(json).filter(is_number).ok_or("a string that is not a number")
}
