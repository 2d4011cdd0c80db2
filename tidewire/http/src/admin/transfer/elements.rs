//! The lines of an export or import that describe collections. They are a subset of the `json` format of changes.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidewire_connectors::format::json::text_or_base64;
use tidewire_core::error::Error;
use tidewire_core::tree::{ElementRecord, ValueType};

use crate::failure::invalid;
use crate::json::bytes_of;

const COLLECTIONS: [ValueType; 4] = [ValueType::Set, ValueType::Map, ValueType::SortedSet, ValueType::List];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
enum ElementOp {
    Set,
    Delete,
}

/// Milliseconds since 1970, as text or as a number.
#[derive(Debug, Deserialize, Serialize)]
#[serde(untagged)]
enum Millis {
    Number(u64),
    Text(String),
}

/// An [`ElementRecord`] as a line of a dump.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ElementJson {
    op: ElementOp,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    #[serde(rename = "type")]
    value_type: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    redis_stream: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    element: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    element_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    /// Only for a line without an element.
    #[serde(skip_serializing_if = "Option::is_none")]
    deadline_ms: Option<Millis>,
    #[serde(skip_serializing_if = "Option::is_none")]
    collection_deadline_ms: Option<Millis>,
}

/// Returns whether a line of an import is about a collection, as opposed to a stream or a consumer.
pub(super) fn is_element_line(line: &str) -> bool {
    #[derive(Deserialize)]
    struct OnlyOp {
        #[serde(rename = "op")]
        _op: ElementOp,
    }
    serde_json::from_str::<OnlyOp>(line).is_ok()
}

fn fields_of(bytes: Option<&[u8]>) -> (Option<String>, Option<String>) {
    let (text, base64) = bytes.map_or((None, None), text_or_base64);
    (text.map(str::to_owned), base64)
}

impl From<ElementRecord> for ElementJson {
    fn from(record: ElementRecord) -> Self {
        let (key, key_base64) = fields_of(Some(&record.key[..]));
        let (element, element_base64) = fields_of(record.element.as_deref());
        let (value, value_base64) = fields_of(
            record.value.as_deref().filter(|value| record.value_type != ValueType::Set || !value.is_empty()),
        );
        Self {
            op: if record.value.is_some() { ElementOp::Set } else { ElementOp::Delete },
            key,
            key_base64,
            value_type: record.value_type.name().to_owned(),
            redis_stream: record.is_redis_stream,
            element,
            element_base64,
            value,
            value_base64,
            deadline_ms: None,
            collection_deadline_ms: record.deadline_ms.map(|at| Millis::Text(at.to_string())),
        }
    }
}

impl ElementJson {
    pub(super) fn into_record(self) -> Result<ElementRecord, Error> {
        let value_type = COLLECTIONS.into_iter().find(|known| known.name() == self.value_type);
        let value_type = value_type.ok_or_else(|| invalid("type must be set, map, sorted_set or list"))?;
        if self.redis_stream && value_type != ValueType::Map {
            return Err(invalid("redis_stream needs the type map"));
        }
        let key = bytes_of("key", self.key, self.key_base64)?;
        let key = key.ok_or_else(|| invalid("the key is missing; set key or key_base64"))?;
        let element = bytes_of("element", self.element, self.element_base64)?;
        let value = match (self.op, bytes_of("value", self.value, self.value_base64)?) {
            (ElementOp::Delete, Some(_)) => return Err(invalid("a delete must not have a value")),
            (ElementOp::Set, None) if value_type == ValueType::Set || element.is_none() => Some(Vec::new()),
            (ElementOp::Set, None) => return Err(invalid("the value is missing; set value or value_base64")),
            (_, value) => value,
        };
        if element.is_some() && self.deadline_ms.is_some() {
            return Err(invalid("an element cannot expire by itself; use collection_deadline_ms"));
        }
        let deadline_ms = self.deadline_ms.or(self.collection_deadline_ms).map(|at| match at {
            Millis::Number(at) => Ok(at),
            Millis::Text(at) => {
                at.parse().map_err(|_| invalid("a deadline must be in milliseconds since 1970"))
            }
        });
        let (element, value) = (element.map(Bytes::from), value.map(Bytes::from));
        Ok(ElementRecord {
            value_type,
            is_redis_stream: self.redis_stream,
            key: key.into(),
            element,
            value,
            deadline_ms: deadline_ms.transpose()?,
        })
    }
}
