//! Walks through JSON text without converting its values, so that numbers keep their digits.
//!
//! Only [`validate`] checks the syntax. The other functions expect text that it has accepted, or a part of such text.

use std::borrow::Cow;

use serde_json::value::RawValue;

/// Returns the JSON value in `bytes` without the whitespace around it, or `None` if it is not valid JSON.
pub fn validate(bytes: &[u8]) -> Option<&str> {
    serde_json::from_slice::<&RawValue>(bytes).ok().map(RawValue::get)
}

/// A member of an object or an item of an array.
#[derive(Clone, Copy)]
pub struct Child<'a> {
    /// The name of a member as it was written, with its quotes.
    pub quoted_name: Option<&'a str>,
    /// The JSON text of the value.
    pub value: &'a str,
}

impl<'a> Child<'a> {
    /// Returns the name of a member with its escapes resolved, or `None` if it is not valid Unicode.
    pub fn name(&self) -> Option<Cow<'a, str>> {
        unquote(self.quoted_name?)
    }
}

/// Returns the members of an object, including duplicates, or the items of an array. Other values have no children.
pub fn children(json: &str) -> impl Iterator<Item = Child<'_>> {
    let is_object = json.starts_with('{');
    let mut rest = if is_object || json.starts_with('[') { &json[1..json.len() - 1] } else { "" };
    let mut next_value = move || {
        rest = rest.trim_start_matches([' ', '\t', '\n', '\r', ',', ':']);
        let value;
        (value, rest) = rest.split_at(value_length(rest.as_bytes()));
        (!value.is_empty()).then_some(value)
    };
    std::iter::from_fn(move || {
        let quoted_name = if is_object { Some(next_value()?) } else { None };
        Some(Child { quoted_name, value: next_value()? })
    })
}

/// Returns the contents of a JSON string, or `None` if it has half of a surrogate pair.
pub fn unquote(string: &str) -> Option<Cow<'_, str>> {
    if string.contains('\\') {
        serde_json::from_str(string).ok().map(Cow::Owned)
    } else {
        Some(Cow::Borrowed(&string[1..string.len() - 1]))
    }
}

/// Appends a value without the whitespace between its tokens, so that it fits on one line.
pub(crate) fn write_compact(into: &mut Vec<u8>, json: &str) {
    let mut rest = json.as_bytes();
    while let Some(first) = rest.first() {
        let length = if *first == b'"' { string_length(rest) } else { 1 };
        if !first.is_ascii_whitespace() {
            into.extend_from_slice(&rest[..length]);
        }
        rest = &rest[length..];
    }
}

/// Returns the length of the value at the start of `json`.
fn value_length(json: &[u8]) -> usize {
    match json.first() {
        Some(b'"') => string_length(json),
        Some(b'{' | b'[') => container_length(json),
        _ => json.iter().position(|byte| *byte == b',' || byte.is_ascii_whitespace()).unwrap_or(json.len()),
    }
}

fn container_length(json: &[u8]) -> usize {
    let (mut at, mut depth) = (0, 0_usize);
    loop {
        match json[at] {
            b'"' => at += string_length(&json[at..]) - 1,
            b'{' | b'[' => depth += 1,
            b'}' | b']' if depth == 1 => return at + 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        at += 1;
    }
}

fn string_length(json: &[u8]) -> usize {
    let mut at = 1;
    while json[at] != b'"' {
        at += if json[at] == b'\\' { 2 } else { 1 };
    }
    at + 1
}
