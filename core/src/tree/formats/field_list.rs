//! [`FieldList`]: pairs of byte strings as a JSON object, which sinks can read and mask like any other value.
//!
//! The entries of Redis streams are stored in this form, and changes use it for elements with long names.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::json::{children, is_json, quoted};

/// Marks a string that holds its bytes in base64.
const BINARY_PREFIX: &str = "base64:";

/// Names and values, in their order. A name may appear several times.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FieldList(pub Vec<(Vec<u8>, Vec<u8>)>);

impl FieldList {
    /// Encodes names and values.
    pub fn encode<'a>(fields: impl IntoIterator<Item = (&'a [u8], &'a [u8])>) -> Vec<u8> {
        let member = |(name, value)| format!("{}:{}", quoted(&to_text(name)), quoted(&to_text(value)));
        let members: Vec<String> = fields.into_iter().map(member).collect();
        format!("{{{}}}", members.join(",")).into_bytes()
    }

    /// Decodes a list. Returns `None` unless `json` is an object of strings.
    pub fn decode(json: &[u8]) -> Option<Self> {
        let object = json.trim_ascii_start();
        if !object.starts_with(b"{") || !is_json(json) {
            return None;
        }
        let fields = children(object).map(|(name, value)| Some((to_bytes(name)?, to_bytes(value)?)));
        fields.collect::<Option<Vec<_>>>().map(Self)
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

/// Returns the bytes that a JSON string stands for, or `None` for any other value.
fn to_bytes(string: &[u8]) -> Option<Vec<u8>> {
    let text = if string.contains(&b'\\') {
        serde_json::from_slice::<String>(string).ok()?.into_bytes()
    } else {
        string.strip_prefix(b"\"")?.strip_suffix(b"\"")?.to_vec()
    };
    match text.strip_prefix(BINARY_PREFIX.as_bytes()) {
        Some(encoded) => STANDARD.decode(encoded).ok(),
        None => Some(text),
    }
}

fn to_text(bytes: &[u8]) -> Cow<'_, str> {
    // JSON needs six bytes for a control character, so a text with many of them counts as binary.
    let is_compact = |text: &str| text.matches(char::is_control).count() <= text.len() / 8;
    match std::str::from_utf8(bytes) {
        // PostgreSQL refuses JSON that contains a zero.
        Ok(text) if is_compact(text) && !bytes.contains(&0) && !text.starts_with(BINARY_PREFIX) => {
            text.into()
        }
        _ => format!("{BINARY_PREFIX}{}", STANDARD.encode(bytes)).into(),
    }
}
