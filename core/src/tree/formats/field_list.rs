//! [`FieldList`]: pairs of byte strings as a JSON object, which sinks can read and mask like any other value.
//!
//! The entries of Redis streams are stored in this form, and changes use it for elements with long names.

use std::borrow::Cow;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::{Deserializer as _, Error as _, MapAccess, Visitor};
use serde::ser::Serializer as _;

/// Marks a string that holds its bytes in base64.
const BINARY_PREFIX: &str = "base64:";

/// Names and values, in their order. A name may appear several times.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FieldList(pub Vec<(Vec<u8>, Vec<u8>)>);

impl FieldList {
    /// Encodes names and values.
    pub fn encode<'a>(fields: impl IntoIterator<Item = (&'a [u8], &'a [u8])>) -> Vec<u8> {
        let mut json = serde_json::Serializer::new(Vec::new());
        let strings = fields.into_iter().map(|(name, value)| (to_text(name), to_text(value)));
        json.collect_map(strings).expect("strings can always be written to a vector");
        json.into_inner()
    }

    /// Decodes a list. Returns `None` unless `json` is an object of strings.
    pub fn decode(json: &[u8]) -> Option<Self> {
        let mut parser = serde_json::Deserializer::from_slice(json);
        let fields = parser.deserialize_map(Self::default()).ok()?;
        parser.end().ok().map(|()| fields)
    }

    /// Returns the first value with this name.
    pub fn get(&self, name: &str) -> Option<&[u8]> {
        self.0.iter().find(|field| field.0 == name.as_bytes()).map(|field| &field.1[..])
    }

    /// Encodes the value of a change to an element with a long name.
    pub fn encode_long_element(name: &[u8], value: &[u8]) -> Vec<u8> {
        Self::encode([(&b"element"[..], name), (&b"value"[..], value)])
    }

    /// Returns the whole name and the value in such a change.
    pub fn decode_long_element(json: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
        let fields = Self::decode(json)?;
        Some((fields.get("element")?.to_vec(), fields.get("value")?.to_vec()))
    }
}

impl<'de> Visitor<'de> for FieldList {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object of strings")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        let to_bytes = |text: String| match text.strip_prefix(BINARY_PREFIX) {
            Some(encoded) => STANDARD.decode(encoded).map_err(A::Error::custom),
            None => Ok(text.into_bytes()),
        };
        while let Some((name, value)) = map.next_entry()? {
            self.0.push((to_bytes(name)?, to_bytes(value)?));
        }
        Ok(self)
    }
}

fn to_text(bytes: &[u8]) -> Cow<'_, str> {
    // JSON would need six bytes for each of these.
    let has_controls = bytes.iter().any(|byte| *byte < b' ' && !byte.is_ascii_whitespace());
    match std::str::from_utf8(bytes) {
        Ok(text) if !has_controls && !text.starts_with(BINARY_PREFIX) => text.into(),
        _ => format!("{BINARY_PREFIX}{}", STANDARD.encode(bytes)).into(),
    }
}
