//! Checks and splits JSON, for JSON streams, filters on values and the entries of Redis streams.

use std::fmt;

use serde::de::{Deserializer as _, IgnoredAny, Visitor};
use serde_json::Deserializer;

/// Quotes a string for JSON. The result is stored and reaches sinks, so its bytes are fixed: every control character
/// becomes a `\u` escape, whereas `serde_json` writes `\n` and leaves U+007F to U+009F as they are.
pub(in crate::tree) fn quoted(text: &str) -> String {
    let mut quoted = String::from("\"");
    for letter in text.chars() {
        match letter {
            '"' | '\\' => quoted.extend(['\\', letter]),
            letter if letter.is_control() => quoted += &format!("\\u{:04x}", letter as u32),
            letter => quoted.push(letter),
        }
    }
    quoted + "\""
}

/// Returns whether `bytes` is one JSON value as defined by RFC 8259. Nesting and the size of numbers are not limited,
/// and an escape may stand for half of a surrogate pair.
pub(in crate::tree) fn is_json(bytes: &[u8]) -> bool {
    // Parsing a `RawValue` would accept the same, but takes twice as long.
    str::from_utf8(bytes).is_ok_and(|text| serde_json::from_str::<IgnoredAny>(text).is_ok())
}

/// Returns the first value in `text`, and what follows it.
fn split_value(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let text = text.trim_ascii_start();
    let mut values = Deserializer::from_slice(text).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    Some(text.split_at(values.byte_offset()))
}

/// Iterates over the quoted names and the values in an object or an array. The names of an array's items are empty.
pub(in crate::tree) fn children(container: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let (is_object, mut rest) = (container.starts_with(b"{"), container);
    std::iter::from_fn(move || {
        // Each child follows the opening bracket or a comma. In an empty container, no child can be parsed there.
        let [b'{' | b'[' | b',', after @ ..] = rest.trim_ascii_start() else { return None };
        let (name, after) = if is_object {
            let (name, after) = split_value(after)?;
            (name, after.trim_ascii_start().strip_prefix(b":")?)
        } else {
            (&after[..0], after)
        };
        let value;
        (value, rest) = split_value(after)?;
        Some((name, value))
    })
}

/// Decodes a string, including its quotes. The result is UTF-8, unless an escape stands for half of a surrogate pair.
pub(in crate::tree) fn unquote(quoted: &[u8]) -> Option<Vec<u8>> {
    struct StringBytes;

    impl Visitor<'_> for StringBytes {
        type Value = Vec<u8>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a string")
        }

        fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
            Ok(bytes.to_vec())
        }
    }

    Deserializer::from_slice(quoted).deserialize_bytes(StringBytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_syntax_of_a_value_is_checked() {
        let deep = "[".repeat(100_000) + &"]".repeat(100_000);
        for text in [&deep, "1e999", "-0", "123456789012345678901234567890", r#""\ud800""#, " {\"\":[]}\r\n"]
        {
            assert!(is_json(text.as_bytes()), "{text:.40}");
        }
        for text in
            [&b""[..], b"01", b"1.", b"-", b"[1,]", b"{1:2}", b"\"\n\"", br#""\u12""#, b"\"\xff\"", b"\x0c1"]
        {
            assert!(!is_json(text), "{}", text.escape_ascii());
        }
    }

    #[test]
    fn children_keep_their_text() {
        let found: Vec<_> = children(br#"{ "a" : 1.50 , "\u0061":[ true,{} ] }"#).collect();
        assert_eq!(found, [(&br#""a""#[..], &b"1.50"[..]), (br#""\u0061""#, b"[ true,{} ]")]);
        assert_eq!([&b"[ ]"[..], b"{}", b"7", b"[null,0]"].map(|text| children(text).count()), [0, 0, 0, 2]);
    }

    #[test]
    fn strings_keep_their_stored_form_and_halves_of_pairs() {
        assert_eq!(quoted("\"\\\n\u{7f}ä"), r#""\"\\\u000a\u007fä""#);
        assert_eq!(unquote(br#""\ud83e\udd80\n""#), Some("🦀\n".into()));
        let [high, low] = [br#""\ud83e""#, br#""\udd80""#].map(|half| unquote(half).expect("a string"));
        assert_ne!(high, low);
    }
}
