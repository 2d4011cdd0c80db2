//! Parses one line of the input of `load`. Does no I/O.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::{Error as _, IgnoredAny};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

/// The operation of a line that `dump` wrote for a stream or a consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum StreamLineKind {
    Stream,
    StreamPart,
    Item,
    StreamEnd,
    Consumer,
}

/// The fields of such a line that `load` needs. The server receives the whole line and validates it.
#[derive(Debug, Deserialize)]
pub(super) struct StreamLine {
    pub(super) op: StreamLineKind,
    #[serde(default)]
    pub(super) stream: String,
}

/// The operation of a line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum LineKind {
    #[default]
    Set,
    Delete,
    DeleteRange,
}

/// One input line, which serializes as one operation of a batch. Fields that describe the source tree are ignored.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Line {
    pub(super) op: LineKind,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key_base64: Option<String>,
    /// Set only for a collection, once the line is parsed. A counter is loaded as a plain value.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub(super) value_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    element: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    element_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) collection_deadline_ms: Option<Box<RawValue>>,
    /// A string, or the source text of any other JSON value.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "text_of")]
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    /// The server validates it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) deadline_ms: Option<Box<RawValue>>,
    #[serde(skip_serializing)]
    pub(super) end_key: Option<String>,
    #[serde(skip_serializing)]
    pub(super) end_key_base64: Option<String>,
    /// Present if the line is a resolved marker rather than a change.
    #[serde(skip_serializing)]
    pub(super) resolved: Option<IgnoredAny>,
    #[serde(rename = "tree", skip_serializing)]
    _tree: IgnoredAny,
    #[serde(rename = "version", skip_serializing)]
    _version: IgnoredAny,
    #[serde(rename = "hlc_ms", skip_serializing)]
    _hlc_ms: IgnoredAny,
    #[serde(rename = "origin", skip_serializing)]
    _origin: IgnoredAny,
    #[serde(rename = "dot", skip_serializing)]
    _dot: IgnoredAny,
    #[serde(rename = "cursor", skip_serializing)]
    _cursor: IgnoredAny,
    #[serde(rename = "tx", skip_serializing)]
    _tx: IgnoredAny,
    #[serde(rename = "by", skip_serializing)]
    _by: IgnoredAny,
    #[serde(rename = "count", skip_serializing)]
    _count: IgnoredAny,
}

impl Line {
    pub(super) fn has_element(&self) -> bool {
        self.element.is_some() || self.element_base64.is_some()
    }

    /// Returns the decoded key. Invalid base64 is returned as it is, because the server rejects it and names the operation.
    pub(super) fn key_bytes(&self) -> Vec<u8> {
        let decoded = |text: &String| STANDARD.decode(text).unwrap_or_else(|_| text.clone().into_bytes());
        let plain = self.key.clone().map(String::into_bytes);
        plain.or_else(|| self.key_base64.as_ref().map(decoded)).unwrap_or_default()
    }
}

/// Returns whether `name` is the type of a value that has elements.
pub(crate) fn is_collection(name: &str) -> bool {
    matches!(name, "set" | "map" | "sorted_set" | "list")
}

/// Returns whether a line names its operation, as changes do and the entries of a scan do not.
fn has_op(text: &[u8]) -> bool {
    serde_json::from_slice::<serde_json::Value>(text).is_ok_and(|line| line.get("op").is_some())
}

fn text_of<'de, D: Deserializer<'de>>(field: D) -> Result<Option<String>, D::Error> {
    let json = Option::<Box<RawValue>>::deserialize(field)?;
    let text = |json: Box<RawValue>| match json.get() {
        text if text.starts_with('"') => serde_json::from_str(text).map_err(D::Error::custom),
        other => Ok(other.to_owned()),
    };
    json.map(text).transpose()
}

/// Parses a line about a stream or a consumer. Returns `None` for any other line.
pub(super) fn parse_stream_line(text: &[u8]) -> Option<(StreamLine, Box<RawValue>)> {
    let json: Box<RawValue> =
        serde_json::from_slice(text).ok().filter(|_| text.trim_ascii().starts_with(b"{"))?;
    Some((serde_json::from_str(json.get()).ok()?, json))
}

/// Parses a line about keys.
pub(super) fn parse(text: &[u8]) -> Result<Line, String> {
    // Serde would read an array as the fields in order, which is never intended.
    if text.trim_ascii_start().starts_with(b"[") {
        return Err("each line must be an object, such as {\"key\":\"k\",\"value\":\"v\"}".to_owned());
    }
    let mut line: Line = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    if line.value_base64.is_some() {
        // A scan returns a text value in both forms.
        line.value = None;
    }
    let values = usize::from(line.value.is_some()) + usize::from(line.value_base64.is_some());
    let ends = usize::from(line.end_key.is_some()) + usize::from(line.end_key_base64.is_some());
    line.value_type.take_if(|name| matches!(name.as_str(), "plain" | "counter"));
    let has_element = line.has_element();
    let is_typed = line.value_type.is_some();
    let wrong = match line.op {
        _ if line.resolved.is_some() => return Ok(line),
        _ if line.key.is_some() == line.key_base64.is_some() => "it needs exactly one of key and key_base64",
        _ if line.value_type.as_deref().is_some_and(|name| !is_collection(name)) => {
            "its type must be counter, set, map, sorted_set or list"
        }
        _ if !is_typed && (has_element || line.collection_deadline_ms.is_some()) => {
            "an element needs the type of its collection: set, map, sorted_set or list"
        }
        LineKind::DeleteRange if is_typed => "a delete_range cannot have a type",
        _ if is_typed && !has_element && !has_op(text) => {
            "it names a collection but has no element; scan leaves out the elements, so use dump to copy collections"
        }
        LineKind::Set if !is_typed && values != 1 => "it needs exactly one of value and value_base64",
        LineKind::Delete | LineKind::DeleteRange if values > 0 => "a delete must not have a value",
        LineKind::DeleteRange if ends != 1 => "it needs exactly one of end_key and end_key_base64",
        LineKind::Set | LineKind::Delete if ends > 0 => "only a delete_range can have an end_key",
        _ => return Ok(line),
    };
    Err(wrong.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_one_key_and_one_value() {
        for good in [
            r#"{"key":"k","value":""}"#,
            r#"{"key_base64":"/w==","value_base64":"/w=="} "#,
            r#"{"key":"k","value":"v","value_base64":"dg=="}"#,
            r#"{"key":"k","value_base64":"","version":"1@a","deadline_ms":"5"}"#,
            r#"{"tree":"t","key":"k","op":"delete","version":"1@a","hlc_ms":1,"origin":"a","dot":"a/0/0","tx":{"id":"1@a","total":2,"index":1},"cursor":"c"}"#,
            r#"{"key":"k","end_key_base64":"/w==","op":"delete_range"}"#,
            r#"{"key":"k","op":"set","type":"counter","value":"7","by":2}"#,
            r#"{"key":"k","type":"set","element":"red","collection_deadline_ms":"5"}"#,
            r#"{"key":"k","op":"delete","type":"map","element_base64":"/w=="}"#,
            r#"{"key":"k","op":"set","type":"list","value":"{}","deadline_ms":"5"}"#,
            r#"{"cursor":"c","resolved":{"a":"1"}}"#,
        ] {
            parse(good.as_bytes()).expect(good);
        }
        for bad in [
            "",
            "{}",
            r#"{"key":"k"}"#,
            r#"{"value":"v"}"#,
            r#"{"key":"k","key_base64":"aw==","value":"v"}"#,
            r#"{"key":"k","value":"v","vlaue":"v"}"#,
            r#"{"key":"k","op":"delete","value":""}"#,
            r#"{"key":"k","op":"delete_range"}"#,
            r#"{"key":"k","value":"v","end_key":"l"}"#,
            r#"{"key":"k","op":"rename"}"#,
            r#"{"key":"k","element":"red","value":""}"#,
            r#"{"key":"k","type":"counter","element":"red","value":"1"}"#,
            r#"{"key":"k","type":"bag","element":"red"}"#,
            r#"{"key":"k","type":"set","value":"{\"type\":\"set\",\"count\":3}"}"#,
            r#"{"key":"k","type":"set","op":"delete_range","end_key":"l"}"#,
            r#"{"error":{"kind":"conflict","message":"gone"}}"#,
            r#"["k","v"]"#,
            r#"["set","k",null,"v"]"#,
        ] {
            parse(bad.as_bytes()).expect_err(bad);
        }
    }

    #[test]
    fn a_value_that_is_no_text_stays_json_as_it_is_written() {
        for (written, value) in [
            (r#""a\"b""#, "a\"b"),
            (r#"{ "b":1.50, "a":[null] }"#, r#"{ "b":1.50, "a":[null] }"#),
            ("12345678901234567890123", "12345678901234567890123"),
            ("true", "true"),
        ] {
            let line = parse(format!("{{\"key\":\"k\",\"value\":{written}}}").as_bytes()).expect(written);
            assert_eq!(line.value.as_deref(), Some(value));
        }
        parse(br#"{"key":"k","value":null}"#).expect_err("it may mean a delete");
    }
}
