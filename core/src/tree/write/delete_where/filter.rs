//! [`ValueFilter`]: a test of a value, for deletes by condition and conditional writes.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;

use super::json_value::{JsonValue, MAX_DEPTH, find};
use crate::error::{Error, ErrorKind};
use crate::tree::formats::json::is_json;

/// A condition on a value, for [`Tree::delete_where`](crate::tree::Tree::delete_where) and
/// [`Condition::Matches`](crate::tree::Condition::Matches). Two filters are equal if they were made from the same arguments.
///
/// # Examples
/// ```
/// # use tidewire_core::tree::ValueFilter;
/// let filter = ValueFilter::json_field("payment.amount", "10")?;
/// assert!(filter.matches(br#"{"payment": {"amount": 10.0}}"#));
/// assert!(!filter.matches(br#"{"payment": {"amount": "10"}}"#));
/// assert!(!filter.matches(b"not JSON"));
/// # Ok::<(), tidewire_core::error::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct ValueFilter(Arc<Comparison>);

#[derive(Debug)]
enum Comparison {
    Bytes(Bytes),
    Field { path: Vec<String>, expected: JsonValue, field: String, json: String },
}

impl PartialEq for ValueFilter {
    fn eq(&self, other: &Self) -> bool {
        self.arguments() == other.arguments()
    }
}

impl Eq for ValueFilter {}

impl ValueFilter {
    /// Matches values that consist of exactly these bytes. A counter is compared as decimal text.
    pub fn equals(value: impl Into<Bytes>) -> Self {
        Self(Arc::new(Comparison::Bytes(value.into())))
    }

    /// Matches JSON values in which `field` equals the JSON text `json`.
    ///
    /// `field` lists names and array indexes with dots between them, such as `items.0.sku`. If it starts with a slash, it
    /// is a JSON Pointer (RFC 6901), which can also name fields that contain dots. An empty `field` is the whole value.
    ///
    /// Numbers are compared exactly by their decimal value, so `1` equals `1.0` and large integers are not rounded.
    /// Whitespace, escapes and the order of fields make no difference. A missing field does not equal `null`, and a value
    /// that is not JSON never matches.
    ///
    /// # Errors
    /// Returns `Invalid` if `field` is malformed, or if `json` is not one JSON value with at most 32 levels of nesting.
    pub fn json_field(field: &str, json: &str) -> Result<Self, Error> {
        let invalid = |message: String| Error::new(ErrorKind::Invalid, message);
        let path = parse_path(field).ok_or_else(|| {
            invalid("the field must be a path such as customer.country, or a JSON Pointer such as /customer/country".to_owned())
        })?;
        if !is_json(json.as_bytes()) {
            return Err(invalid(
                "the value to compare the field with is not valid JSON; put text in double quotes".to_owned(),
            ));
        }
        let expected = JsonValue::parse(json.as_bytes(), MAX_DEPTH).ok_or_else(|| {
            invalid(format!(
                "the value to compare the field with has more than {MAX_DEPTH} levels of nesting, or an exponent that \
                 does not fit in 64 bits"
            ))
        })?;
        Ok(Self(Arc::new(Comparison::Field {
            path,
            expected,
            field: field.to_owned(),
            json: json.to_owned(),
        })))
    }

    /// Returns whether a value meets the condition.
    pub fn matches(&self, value: &[u8]) -> bool {
        match &*self.0 {
            Comparison::Bytes(expected) => expected[..] == *value,
            Comparison::Field { path, expected, .. } => {
                is_json(value) && find(value, path).is_some_and(|found| expected.is_written_as(found))
            }
        }
    }

    /// Returns the field, if there is one, and the value to compare with.
    fn arguments(&self) -> (Option<&str>, &[u8]) {
        match &*self.0 {
            Comparison::Bytes(expected) => (None, expected),
            Comparison::Field { field, json, .. } => (Some(field), json.as_bytes()),
        }
    }

    pub(in crate::tree) fn bytes(&self) -> usize {
        let (field, value) = self.arguments();
        field.map_or(0, str::len) + value.len()
    }

    /// Encodes the filter for the plan of a saga, or for the home of a consumer.
    pub(in crate::tree) fn encode(&self) -> Bytes {
        let (field, value) = self.arguments();
        EncodedFilter { field: field.map(str::to_owned), value: value.to_vec() }.encode_to_vec().into()
    }

    pub(in crate::tree) fn decode(encoded: Bytes) -> Option<Self> {
        let EncodedFilter { field, value } = EncodedFilter::decode(encoded).ok()?;
        match field {
            Some(field) => Self::json_field(&field, std::str::from_utf8(&value).ok()?).ok(),
            None => Some(Self::equals(value)),
        }
    }
}

#[derive(Message)]
struct EncodedFilter {
    #[prost(string, optional, tag = "1")]
    field: Option<String>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// Splits a dotted path or a JSON Pointer into names. Returns `None` if it is malformed.
fn parse_path(field: &str) -> Option<Vec<String>> {
    if field.is_empty() {
        return Some(Vec::new());
    }
    let Some(pointer) = field.strip_prefix('/') else {
        return field.split('.').map(|name| (!name.is_empty()).then(|| name.to_owned())).collect();
    };
    let is_escaped_well = pointer.split('~').skip(1).all(|rest| rest.starts_with(['0', '1']));
    is_escaped_well
        .then(|| pointer.split('/').map(|name| name.replace("~1", "/").replace("~0", "~")).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_compared_as_json() {
        let deep = format!("{{\"deep\":{}{},\"a\":1}}", "[".repeat(50_000), "]".repeat(50_000));
        let cases = [
            ("a", "1", r#"{"a":1.0}"#, true),
            ("a", " 100 ", r#" { "b" : [ {"a":2} ] , "a" : 1E+2 } "#, true),
            ("a", "0.050", r#"{"a":5e-2}"#, true),
            ("a", "0", r#"{"a":-0.0e99999999999999999999}"#, true),
            ("a", "1", r#"{"a":1e99999999999999999999}"#, false),
            ("a", "1", r#"{"a":-1}"#, false),
            ("a", "1", r#"{"a":10}"#, false),
            ("a", "1", r#"{"a":"1"}"#, false),
            ("a", "1", r#"{"a":true}"#, false),
            ("a", "1", r#"{"a":[1]}"#, false),
            ("a", "9007199254740993", r#"{"a":9007199254740992}"#, false),
            ("a", "9007199254740993", r#"{"a":9007199254740993.0}"#, true),
            ("a", "0.1", r#"{"a":0.10000000000000000001}"#, false),
            (
                "a",
                "123456789012345678901234567890123456789012",
                r#"{"a":123456789012345678901234567890123456789013}"#,
                false,
            ),
            ("a", "null", r#"{"a":null}"#, true),
            ("a", "null", "{}", false),
            ("a", "false", r#"{"a":null}"#, false),
            ("é", r#""😀/\n""#, r#"{"\u00e9":"\ud83d\ude00\/\u000A"}"#, true),
            ("a", r#""\ud800""#, r#"{"a":"\ud801"}"#, false),
            ("a", r#""paid""#, r#"{"a":"Paid"}"#, false),
            ("a", r#"{"x":[1,{}],"y":[]}"#, r#"{"a":{"y":[ ], "x":[1.0,{ }]}}"#, true),
            ("a", r#"{"x":1}"#, r#"{"a":{"x":1,"y":2}}"#, false),
            ("a", "[1,2]", r#"{"a":[2,1]}"#, false),
            ("a", "2", r#"{"a":1,"a":2}"#, true),
            ("a", "1", r#"{"a":1,"a":2}"#, false),
            ("a", "1", r#"{"b":"\"a\":1"}"#, false),
            ("a.b.1.c", "7", r#"{"a":{"b":[{"c":6},{"c":7}]}}"#, true),
            ("a.0", "7", r#"{"a":{"0":7}}"#, true),
            ("a.01", "7", r#"{"a":[7,7]}"#, false),
            ("a.2", "7", r#"{"a":[7,7]}"#, false),
            ("a.b", "7", r#"{"a":7}"#, false),
            ("a.b", "7", r#"{"a.b":7}"#, false),
            ("/a.b/~1~01/", "7", r#"{"a.b":{"/~1":{"":7}}}"#, true),
            ("", "5", "5.0\n", true),
            ("a", "1", r#"{"a":1"#, false),
            ("a", "1", r#"{"a":1} x"#, false),
            ("a", "1", "", false),
            ("a", "1", deep.as_str(), true),
            ("deep", "[]", deep.as_str(), false),
        ];
        let wrong: Vec<_> = cases
            .iter()
            .filter(|(field, json, value, is_match)| {
                ValueFilter::json_field(field, json).expect(json).matches(value.as_bytes()) != *is_match
            })
            .collect();
        assert!(wrong.is_empty(), "{wrong:#?}");
        assert!(!ValueFilter::json_field("a", "1").unwrap().matches(b"{\"a\":1,\"b\":\"\xff\"}"));
        assert!(ValueFilter::equals("1").matches(b"1") && !ValueFilter::equals("1").matches(b"1.0"));
    }

    #[test]
    fn malformed_filters_are_refused() {
        let deep = "[".repeat(33) + &"]".repeat(33);
        let filters = [
            ("a", "paid"),
            ("a", ""),
            ("a", "1 2"),
            ("a", deep.as_str()),
            ("a..b", "1"),
            (".a", "1"),
            ("/a~2", "1"),
            ("/a~", "1"),
        ];
        for (field, json) in filters {
            let error = ValueFilter::json_field(field, json).expect_err(json);
            assert_eq!(error.kind(), ErrorKind::Invalid, "{field} {json}");
        }
        ValueFilter::json_field("a", &deep[1..65]).expect("32 levels");
    }
}
