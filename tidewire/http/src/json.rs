//! The JSON representation of changes, rows and positions.
//!
//! Timestamps and offsets are decimal strings, because a JSON number cannot hold them exactly. A key or value that is
//! not valid UTF-8 is encoded in base64, under a different field name.

use std::collections::BTreeMap;

use axum::body::Body;
use axum::http::HeaderValue;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;
use serde_json::value::RawValue;
use tidewire_cluster::record_text::version_text;
use tidewire_connectors::format::json::{self, text_or_base64};
use tidewire_core::causal::VersionVector;
use tidewire_core::error::Error;
use tidewire_core::id::Version;
use tidewire_core::tree::{Change, Page, ReadPosition, ResolvedMark, Tree, ValueType};

use super::failure::invalid;

/// An answer in JSON.
pub(super) fn json_answer(value: &impl Serialize) -> Response {
    json_body(written(value))
}

/// An answer that is in JSON already.
pub(super) fn json_body(body: impl Into<Body>) -> Response {
    ([(CONTENT_TYPE, HeaderValue::from_static("application/json"))], body.into()).into_response()
}

fn written(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("plain data with text for keys always serializes")
}

/// The tag of a version: its text in quotes. Each answer to a write has both, so it is put together without formatting.
pub(super) fn tag_text(tree: &Tree, version: Version) -> String {
    let (hlc, origin) = (version.hlc.get().to_string(), tree.origin_name(version.origin));
    let mut tag = String::with_capacity(hlc.len() + origin.len() + "\"@\"".len());
    for part in ["\"", &hlc, "@", &origin, "\""] {
        tag.push_str(part);
    }
    tag
}

/// Clock readings by the names of their origins.
pub(super) fn frontier_json(tree: &Tree, frontier: &VersionVector) -> BTreeMap<String, String> {
    frontier.iter().map(|(origin, hlc)| (tree.origin_name(origin), hlc.to_string())).collect()
}

/// Decodes a field that a request may give as text or as base64. Returns `None` if it gave neither.
///
/// # Errors
/// Returns `Invalid` if the request gave both, or if the base64 is invalid.
pub(super) fn bytes_of(
    name: &str,
    text: Option<String>,
    base64: Option<impl AsRef<[u8]>>,
) -> Result<Option<Vec<u8>>, Error> {
    match (text, base64) {
        (Some(_), Some(_)) => Err(invalid(format!("{name} and {name}_base64 cannot be used together"))),
        (text, None) => Ok(text.map(String::into_bytes)),
        (None, Some(encoded)) => match STANDARD.decode(encoded) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) => Err(invalid(format!("{name}_base64 is not valid base64: {error}"))),
        },
    }
}

/// Keeps the text of a value, so that numbers are not rounded and `null` differs from a missing field.
pub(super) fn any_json<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Box<RawValue>>, D::Error> {
    Box::<RawValue>::deserialize(deserializer).map(Some)
}

/// Adds bytes to an object: as `name` if they are UTF-8, and otherwise in base64 as `name_base64`.
pub(super) fn insert_bytes(
    object: &mut serde_json::Map<String, serde_json::Value>,
    name: &str,
    bytes: &[u8],
) {
    match std::str::from_utf8(bytes) {
        Ok(text) => object.insert(name.to_owned(), text.into()),
        Err(_) => object.insert(format!("{name}_base64"), STANDARD.encode(bytes).into()),
    };
}

/// Writes a change and the position after it as one line.
pub(super) fn write_change(
    line: &mut Vec<u8>,
    tree: &Tree,
    change: &Change,
    position: &ReadPosition,
    dependencies: Option<&VersionVector>,
) {
    json::write_change_at(line, &tree.identity().tree, tree, change, position);
    if let Some(dependencies) = dependencies {
        // The field goes before the closing brace.
        line.pop();
        line.extend_from_slice(br#","dependencies":"#);
        line.extend(written(&frontier_json(tree, dependencies)));
        line.push(b'}');
    }
    line.push(b'\n');
}

/// Writes a mark as one line.
pub(super) fn write_resolved(line: &mut Vec<u8>, mark: &ResolvedMark, position: &ReadPosition) {
    let [resolved, retired] = mark.as_text();
    let mut fields = json!({"resolved": resolved, "cursor": position.to_string()});
    if !retired.is_empty() {
        fields["retired"] = json!(retired);
    }
    if let Some(late) = mark.late {
        fields["late"] = json!(late.to_string());
    }
    write_line(line, &fields);
}

/// Writes anything as one line.
pub(super) fn write_line(line: &mut Vec<u8>, value: &impl Serialize) {
    serde_json::to_writer(&mut *line, value).expect("plain data into memory always serializes");
    line.push(b'\n');
}

#[derive(Serialize)]
struct EntryJson<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    /// The type of a merged value.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    value_type: Option<&'static str>,
    /// If it is text.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<&'a str>,
    value_base64: String,
    version: String,
    /// When the value expires, as changes say it.
    #[serde(skip_serializing_if = "Option::is_none")]
    deadline_ms: Option<String>,
}

#[derive(Serialize)]
struct PageJson<'a> {
    entries: Vec<EntryJson<'a>>,
    /// Null at the end; absent where the key is given in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<Option<&'a str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_base64: Option<String>,
    cursor: String,
}

/// Serializes a page of a scan: its rows, the key after which the next page starts, and the cursor for changes that the
/// page does not reflect.
pub(super) fn page_json(tree: &Tree, page: &Page, types: &[ValueType]) -> Box<[u8]> {
    let entries = page.rows.iter().enumerate().map(|(at, row)| {
        let value_type = types.get(at).filter(|found| **found != ValueType::Plain).map(|found| found.name());
        let (key, key_base64) = text_or_base64(&row.key);
        let (value, value_base64) = (std::str::from_utf8(&row.value).ok(), STANDARD.encode(&row.value));
        let deadline_ms = row.deadline_ms.map(|deadline| deadline.to_string());
        let version = version_text(tree, row.version);
        EntryJson { key, key_base64, value_type, value, value_base64, version, deadline_ms }
    });
    let next = page.rows.last().filter(|_| page.more).map(|row| &row.key[..]);
    let (text, next_base64) = next.map_or((None, None), text_or_base64);
    let next = if next_base64.is_some() { None } else { Some(text) };
    let cursor = page.position.to_string();
    written(&PageJson { entries: entries.collect(), next, next_base64, cursor }).into()
}
