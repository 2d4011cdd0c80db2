//! Describes the internal keys of streams, consumers, merged values, sagas, sources and sinks in words.

use crate::contract::stream_keys::SINK_OWNERS;
use crate::record::merged::{EntryId, HiddenKey, ItemName, Part};
use crate::tree::consumers::describe_consumer_key;
use crate::tree::sagas::describe_saga_key;
use crate::tree::sources::describe_source_key;
use crate::tree::streams::describe_stream_key;

/// Returns what a stored key holds, or `None` for an ordinary key.
pub(super) fn describe(key: &[u8]) -> Option<String> {
    if let Some(hidden) = HiddenKey::parse(key) {
        return Some(describe_merged(&hidden));
    }
    if let Some(sink) = key.strip_prefix(&SINK_OWNERS) {
        return Some(format!("owner of sink {}", quoted(sink)));
    }
    describe_stream_key(key)
        .or_else(|| describe_consumer_key(key))
        .or_else(|| describe_saga_key(key))
        .or_else(|| describe_source_key(key))
}

fn describe_merged(hidden: &HiddenKey<'_>) -> String {
    let (key, name) = (quoted(&hidden.key), quoted(hidden.name));
    match hidden.part {
        Part::Own => format!("counter or deadline of {key}"),
        Part::Map => format!("field {name} of map {key}"),
        Part::SortedSet => format!("member {name} of sorted set {key}"),
        Part::Set => format!("member {name} of set {key}"),
        Part::Stream => {
            format!("entry {} of Redis stream {key}", EntryId::from_name(hidden.name).unwrap_or_default())
        }
        Part::List => {
            format!("item at place {} of list {key}", ItemName::place_of(hidden.name).unwrap_or_default())
        }
    }
}

/// Quotes a name. If it is not UTF-8, its unprintable bytes are escaped.
fn quoted(name: &[u8]) -> String {
    std::str::from_utf8(name)
        .map_or_else(|_| format!("\"{}\"", name.escape_ascii()), |text| format!("{text:?}"))
}
