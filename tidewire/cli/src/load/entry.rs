//! Parses one line of the input of `load`. Does no I/O.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::{Error as _, IgnoredAny};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use tidewire_core::id::{ClusterId, Hlc, OriginTag, Version};
use tidewire_core::tree::ReadPosition;

/// The most bytes that the fields of a line may have without their escapes: a record of 16 MiB in base64. They are
/// copied several times on their way to the server.
const FIELD_BYTES: usize = 24 * 1024 * 1024;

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

/// The type of a value. If a key has several, it shows the first in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ValueShape {
    Map,
    SortedSet,
    Set,
    List,
    RedisStream,
    /// A plain value or a counter.
    Plain,
}

impl ValueShape {
    pub(super) const ALL: [Self; 6] =
        [Self::Map, Self::SortedSet, Self::Set, Self::List, Self::RedisStream, Self::Plain];

    const fn collection_name(self) -> Option<&'static str> {
        match self {
            Self::Map | Self::RedisStream => Some("map"),
            Self::SortedSet => Some("sorted_set"),
            Self::Set => Some("set"),
            Self::List => Some("list"),
            Self::Plain => None,
        }
    }
}

/// One input line, which serializes as one operation of a batch. Fields that describe the source tree are not sent.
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
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) redis_stream: bool,
    #[serde(skip)]
    pub(super) is_counter: bool,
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
    end_key: Option<String>,
    #[serde(skip_serializing)]
    end_key_base64: Option<String>,
    /// Present if the line is a resolved marker rather than a change.
    #[serde(skip_serializing)]
    pub(super) resolved: Option<IgnoredAny>,
    #[serde(rename = "retired", skip_serializing)]
    _retired: IgnoredAny,
    #[serde(rename = "late", skip_serializing)]
    _late: IgnoredAny,
    /// Whether a sink has excluded or masked fields of the value.
    #[serde(skip_serializing)]
    pub(super) redacted: bool,
    /// Present if the line is a write that lost a conflict.
    #[serde(skip_serializing)]
    winner: Option<IgnoredAny>,
    #[serde(rename = "winner_key", alias = "winner_key_base64", skip_serializing)]
    _winner_key: IgnoredAny,
    #[serde(skip_serializing, deserialize_with = "only_text")]
    pub(super) tree: Option<String>,
    #[serde(skip_serializing, deserialize_with = "only_text")]
    version: Option<String>,
    #[serde(rename = "hlc_ms", skip_serializing)]
    _hlc_ms: IgnoredAny,
    #[serde(rename = "origin", skip_serializing)]
    _origin: IgnoredAny,
    #[serde(skip_serializing)]
    dot: Option<IgnoredAny>,
    #[serde(skip_serializing, deserialize_with = "only_text")]
    cursor: Option<String>,
    #[serde(rename = "tx", skip_serializing)]
    _tx: IgnoredAny,
    #[serde(rename = "dependencies", skip_serializing)]
    _dependencies: IgnoredAny,
    #[serde(rename = "by", skip_serializing)]
    _by: IgnoredAny,
    #[serde(rename = "count", skip_serializing)]
    _count: IgnoredAny,
}

impl Line {
    fn field_bytes(&self) -> usize {
        let Self {
            key,
            key_base64,
            element,
            element_base64,
            value,
            value_base64,
            end_key,
            end_key_base64,
            tree,
            ..
        } = self;
        let texts =
            [key, key_base64, element, element_base64, value, value_base64, end_key, end_key_base64, tree];
        let deadlines = [&self.deadline_ms, &self.collection_deadline_ms].into_iter().flatten();
        texts.into_iter().flatten().map(String::len).chain(deadlines.map(|json| json.get().len())).sum()
    }

    pub(super) fn has_element(&self) -> bool {
        self.element.is_some() || self.element_base64.is_some()
    }

    /// Returns the decoded key. Invalid base64 is returned as it is, because the server rejects it and names the operation.
    pub(super) fn key_bytes(&self) -> Vec<u8> {
        let key = bytes_of(self.key.as_deref(), self.key_base64.as_deref());
        key.map(|key| key.unwrap_or_else(|invalid| invalid)).unwrap_or_default()
    }

    /// Returns the decoded element, like [`key_bytes`](Self::key_bytes).
    pub(super) fn element_bytes(&self) -> Option<Vec<u8>> {
        Some(
            bytes_of(self.element.as_deref(), self.element_base64.as_deref())?
                .unwrap_or_else(|invalid| invalid),
        )
    }

    /// Returns the decoded value, like [`key_bytes`](Self::key_bytes).
    pub(super) fn value_bytes(&self) -> Vec<u8> {
        let value = bytes_of(self.value.as_deref(), self.value_base64.as_deref());
        value.map(|value| value.unwrap_or_else(|invalid| invalid)).unwrap_or_default()
    }

    /// Returns the bounds of a range delete.
    pub(super) fn range(&self) -> Result<(Vec<u8>, Vec<u8>), &'static str> {
        let from = bytes_of(self.key.as_deref(), self.key_base64.as_deref()).and_then(Result::ok);
        let to = bytes_of(self.end_key.as_deref(), self.end_key_base64.as_deref()).and_then(Result::ok);
        from.zip(to).ok_or("key_base64 or end_key_base64 is not valid base64")
    }

    pub(super) fn shape(&self) -> ValueShape {
        if self.redis_stream {
            return ValueShape::RedisStream;
        }
        let named =
            ValueShape::ALL.into_iter().find(|shape| shape.collection_name() == self.value_type.as_deref());
        named.unwrap_or(ValueShape::Plain)
    }

    /// Returns the deadline of the value, or of the collection that the line is about.
    pub(super) fn deadline(&self) -> Option<u64> {
        self.deadline_ms.as_deref().or(self.collection_deadline_ms.as_deref()).and_then(millis)
    }

    /// Returns whether the line comes from a change feed, as opposed to a scan or another program.
    pub(super) fn is_change(&self) -> bool {
        self.cursor.is_some()
    }

    /// Returns whether the line is a change from the log, as opposed to a snapshot row.
    pub(super) fn has_dot(&self) -> bool {
        self.dot.is_some()
    }

    pub(super) fn position(&self) -> Option<ReadPosition> {
        self.cursor.as_ref()?.parse().ok()
    }

    pub(super) fn version(&self) -> Option<Version> {
        let (hlc, origin) = self.version.as_ref()?.split_once('@')?;
        // A site whose name was not known appears as its tag.
        let origin = match origin.strip_prefix("origin ") {
            Some(tag) => OriginTag::new(u64::from_str_radix(tag, 16).ok()?),
            None => ClusterId::new(origin).ok()?.tag(),
        };
        Some(Version { hlc: Hlc::new(hlc.parse().ok()?), origin })
    }

    /// Returns a write of a plain value.
    pub(super) fn set(key: String, value: String) -> Self {
        Self { key: Some(key), value: Some(value), ..Self::default() }
    }

    /// Returns a delete of a whole key.
    pub(super) fn delete(key: &[u8]) -> Self {
        Self { op: LineKind::Delete, key_base64: Some(STANDARD.encode(key)), ..Self::default() }
    }

    /// Returns a line that gives this line's deadline to a collection of the type `shape`.
    pub(super) fn as_deadline(&self, shape: ValueShape) -> Self {
        Self { op: LineKind::Set, deadline_ms: self.deadline_ms.clone(), ..self.as_delete(shape) }
    }

    /// Returns a delete of this line's element from a collection of the type `shape`.
    pub(super) fn as_delete(&self, shape: ValueShape) -> Self {
        Self {
            op: LineKind::Delete,
            key: self.key.clone(),
            key_base64: self.key_base64.clone(),
            value_type: shape.collection_name().map(str::to_owned),
            redis_stream: shape == ValueShape::RedisStream,
            element: self.element.clone(),
            element_base64: self.element_base64.clone(),
            ..Self::default()
        }
    }
}

/// Decodes a field that is given as text or in base64. Invalid base64 is returned as the error.
fn bytes_of(text: Option<&str>, base64: Option<&str>) -> Option<Result<Vec<u8>, Vec<u8>>> {
    let decode = |base64: &str| STANDARD.decode(base64).map_err(|_| base64.as_bytes().to_vec());
    text.map(|text| Ok(text.as_bytes().to_vec())).or_else(|| base64.map(decode))
}

/// Parses a deadline, which is a number or its text.
pub(super) fn millis(deadline: &RawValue) -> Option<u64> {
    deadline.get().trim_matches('"').parse().ok()
}

/// Returns whether `name` is the type of a value that has elements.
pub(crate) fn is_collection(name: &str) -> bool {
    matches!(name, "set" | "map" | "sorted_set" | "list")
}

/// Returns whether a line names its operation, as changes do and the entries of a scan do not.
fn has_op(text: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Operation {
        op: Option<IgnoredAny>,
    }
    serde_json::from_slice::<Operation>(text).is_ok_and(|line| line.op.is_some())
}

/// Skips any JSON value other than a string. Parsing a list would take 16 times its size.
fn only_text<'de, D: Deserializer<'de>>(field: D) -> Result<Option<String>, D::Error> {
    let json = <&RawValue>::deserialize(field)?.get();
    json.starts_with('"').then(|| serde_json::from_str(json).map_err(D::Error::custom)).transpose()
}

fn text_of<'de, D: Deserializer<'de>>(field: D) -> Result<Option<String>, D::Error> {
    let json = Option::<&RawValue>::deserialize(field)?;
    let text = |json: &RawValue| match json.get() {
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
    if line.field_bytes() > FIELD_BYTES {
        return Err(format!("its key and value are over the limit of {} MiB", FIELD_BYTES >> 20));
    }
    let values = usize::from(line.value.is_some()) + usize::from(line.value_base64.is_some());
    let ends = usize::from(line.end_key.is_some()) + usize::from(line.end_key_base64.is_some());
    line.is_counter = line.value_type.as_deref() == Some("counter");
    line.value_type.take_if(|name| matches!(name.as_str(), "plain" | "counter"));
    let has_element = line.has_element();
    let is_typed = line.value_type.is_some();
    if line.is_change() && line.key.is_none() && line.key_base64.is_none() && values == 0 && !has_op(text) {
        // A feed with a prefix sends such a line for the changes that it skips.
        line.resolved = Some(IgnoredAny);
    }
    let wrong = match line.op {
        _ if line.resolved.is_some() && line.key.is_none() && line.key_base64.is_none() => return Ok(line),
        _ if line.resolved.is_some() => {
            "a line with a key cannot be a resolved mark; remove the field resolved"
        }
        _ if line.winner.is_some() => {
            "it is a write that lost a conflict; to write it again all the same, remove the field winner"
        }
        _ if line.key.is_some() == line.key_base64.is_some() => "it needs exactly one of key and key_base64",
        _ if line.value_type.as_deref().is_some_and(|name| !is_collection(name)) => {
            "its type must be counter, set, map, sorted_set or list"
        }
        _ if !is_typed && (has_element || line.collection_deadline_ms.is_some()) => {
            "an element needs the type of its collection: set, map, sorted_set or list"
        }
        _ if line.redis_stream && line.value_type.as_deref() != Some("map") => {
            "redis_stream needs the type map"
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
            r#"{"key":"k","value":"v","dependencies":{"a":"1"}}"#,
            r#"{"cursor":"c"}"#,
            r#"{"cursor":"c","resolved":{"a":"1"}}"#,
            r#"{"cursor":"c","resolved":{"a":"1"},"retired":{"b":"1"},"late":"1"}"#,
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
            r#"{"key":"k","value":"v","resolved":true}"#,
            r#"{"key":"k","value":"v","winner":"2@b"}"#,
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
