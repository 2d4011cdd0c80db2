//! The JSON representation of a change, shared by the HTTP change stream and every sink that writes JSON.
//!
//! Clock timestamps, deadlines and offsets are decimal strings, because they are too large for a JSON number to hold
//! exactly. A key or value that is not UTF-8 is encoded in base64, in a field whose name ends in `_base64`.

use std::fmt::Display;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use serde_json::value::RawValue;
use tidewire_core::error::SinkError;
use tidewire_core::id::TreeName;
use tidewire_core::record::Kind;
use tidewire_core::tree::{BatchPart, Change, ChangeView, ValueType};

use super::contract::Format;
use super::message::Message;

/// The format `json`.
pub(super) struct JsonFormat {
    tree: TreeName,
    view: Arc<dyn ChangeView>,
}

impl JsonFormat {
    pub(super) fn new(tree: TreeName, view: Arc<dyn ChangeView>) -> Self {
        Self { tree, view }
    }
}

impl Format for JsonFormat {
    fn encode(&self, change: &Change, message: &mut Message) -> Result<(), SinkError> {
        write_change(message.write(), &self.tree, self.view.as_ref(), change);
        Ok(())
    }

    fn encode_redacted(&self, change: &Change, message: &mut Message) -> Result<(), SinkError> {
        let into = message.write();
        write_change(into, &self.tree, self.view.as_ref(), change);
        if into.pop().is_some() {
            into.extend_from_slice(br#","redacted":true}"#);
        }
        Ok(())
    }

    fn has_ranges(&self) -> bool {
        true
    }
}

/// Returns `(Some(text), None)` if `bytes` is valid UTF-8, and `(None, Some(base64))` otherwise.
pub fn text_or_base64(bytes: &[u8]) -> (Option<&str>, Option<String>) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (Some(text), None),
        Err(_) => (None, Some(STANDARD.encode(bytes))),
    }
}

#[derive(Serialize)]
struct ChangeJson<'a> {
    tree: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    end_key: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    end_key_base64: Option<String>,
    op: &'static str,
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    value_type: Option<&'static str>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    redis_stream: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    element: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    element_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deadline_ms: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    collection_deadline_ms: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    by: Option<&'a RawValue>,
    version: &'a str,
    hlc_ms: u64,
    origin: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    dot: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tx: Option<TxJson<'a>>,
    cursor: String,
}

/// The position of a change in its atomic batch.
#[derive(Serialize)]
struct TxJson<'a> {
    /// The version that the changes share.
    id: &'a str,
    total: u32,
    index: u32,
    /// The trees of a batch across trees.
    #[serde(skip_serializing_if = "Option::is_none")]
    trees: Option<Vec<String>>,
}

/// Returns the sorted names of the trees that the change's batch wrote to, if it is a batch across trees.
pub(super) fn tree_names(view: &dyn ChangeView, change: &Change) -> Option<Vec<String>> {
    let mut names: Vec<String> =
        change.cross_tree.as_ref()?.trees().map(|tree| view.tree_name(tree)).collect();
    names.sort_unstable();
    Some(names)
}

/// Appends a change to `into` as one JSON object, without a line break.
///
/// A range delete has a start key (inclusive) and an end key (exclusive). A snapshot row has no `dot`. Nothing is
/// written for internal maintenance changes.
pub fn write_change(into: &mut Vec<u8>, tree: &TreeName, view: &dyn ChangeView, change: &Change) {
    write_change_at(into, tree, view, change, &change.cursor);
}

/// Like [`write_change`], but with the given `cursor` as the position from which a reader resumes after this change.
pub fn write_change_at(
    into: &mut Vec<u8>,
    tree: &TreeName,
    view: &dyn ChangeView,
    change: &Change,
    cursor: &dyn Display,
) {
    let (op, has_value) = match change.kind {
        Kind::Set => ("set", true),
        Kind::Delete => ("delete", false),
        Kind::DeleteRange => ("delete_range", false),
        Kind::Mark => return,
    };
    let origin = view.origin_name(change.version.origin);
    let merged = change.merged.as_deref();
    let (key, key_base64) = text_or_base64(merged.map_or(&change.key, |merged| &merged.key));
    let (element, element_base64) =
        merged.and_then(|merged| merged.element.as_deref()).map_or((None, None), text_or_base64);
    let (end_key, end_key_base64) = change.end_key.as_deref().map_or((None, None), text_or_base64);
    let (value, value_base64) = if has_value { text_or_base64(&change.value) } else { (None, None) };
    let version = format!("{}@{origin}", change.version.hlc);
    let tx = change.part.map(|BatchPart { index, total }| TxJson {
        id: &version,
        total,
        index,
        trees: tree_names(view, change),
    });
    let json = ChangeJson {
        tree: tree.as_str(),
        key,
        key_base64,
        end_key,
        end_key_base64,
        op,
        value_type: merged
            .map(|merged| merged.value_type)
            .filter(|of| *of != ValueType::Plain)
            .map(ValueType::name),
        redis_stream: merged.is_some_and(|merged| merged.is_redis_stream),
        element,
        element_base64,
        value,
        value_base64,
        deadline_ms: change.deadline_ms.map(|deadline| deadline.to_string()),
        collection_deadline_ms: merged
            .and_then(|merged| merged.collection_deadline_ms)
            .map(|at| at.to_string()),
        by: merged.and_then(|merged| serde_json::from_str(merged.increment.as_deref()?).ok()),
        version: &version,
        hlc_ms: change.version.hlc.millis(),
        origin: &origin,
        dot: change.dot.map(|dot| format!("{origin}/{}/{}", dot.partition, dot.offset)),
        tx,
        cursor: cursor.to_string(),
    };
    serde_json::to_writer(into, &json).expect("plain data into memory always serializes");
}
