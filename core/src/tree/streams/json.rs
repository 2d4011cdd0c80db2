//! Keeps JSON streams readable. Readers get their items as the elements of one JSON array, so a single item that is not
//! JSON would spoil every response that contains it.
//!
//! The syntax is checked without `serde_json`. Linking that crate adds `PartialEq` implementations to the integer types,
//! which breaks type inference in programs that use this crate without it.

use bytes::Bytes;

use super::handle::StreamOptions;
use crate::error::{Error, ErrorKind};

/// Checks that each item is one JSON value, if `options` are those of a JSON stream.
pub(super) fn check_items<'i>(
    path: &str,
    options: &StreamOptions,
    items: impl IntoIterator<Item = &'i [u8]>,
) -> Result<(), Error> {
    if !has_json_type(options) {
        return Ok(());
    }
    for item in items {
        if !is_json(item) {
            let message = format!(
                "the stream {path:?} has the content type application/json, but an item is not valid JSON; \
                 append one JSON value, and put text in double quotes"
            );
            return Err(Error::new(ErrorKind::Invalid, message));
        }
    }
    Ok(())
}

fn has_json_type(options: &StreamOptions) -> bool {
    let media_type = options.content_type.split(';').next().unwrap_or_default();
    media_type.trim().eq_ignore_ascii_case("application/json")
}

/// Converts an item of another stream for a stream with these options. In a JSON stream, other text becomes a string.
pub(super) fn fit_item(options: &StreamOptions, item: Bytes) -> Bytes {
    match std::str::from_utf8(&item) {
        Ok(text) if has_json_type(options) && !is_json(&item) => quoted(text).into(),
        _ => item,
    }
}

/// Quotes a string for JSON.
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

/// Returns whether `bytes` is one JSON value as defined by RFC 8259. Nesting is not limited, so nothing recurses.
pub(in crate::tree) fn is_json(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_ok() && after_value(bytes).is_some_and(|rest| after_space(rest).is_empty())
}

/// Returns the input after its first value. Like the functions below, it returns `None` for a syntax error.
pub(in crate::tree) fn after_value(mut rest: &[u8]) -> Option<&[u8]> {
    // The closing brackets of the arrays and objects that contain the current value, outermost first.
    let mut closers = Vec::new();
    loop {
        if closers.last() == Some(&b'}') {
            rest = after_space(after_string(after_space(rest))?).strip_prefix(b":")?;
        }
        rest = after_space(rest);
        rest = match rest.first()? {
            opener @ (b'[' | b'{') => {
                let closer = if *opener == b'[' { b']' } else { b'}' };
                let inside = after_space(&rest[1..]);
                let Some(after_empty) = inside.strip_prefix(&[closer]) else {
                    closers.push(closer);
                    rest = inside;
                    continue;
                };
                after_empty
            }
            b'"' => after_string(rest)?,
            b't' => rest.strip_prefix(b"true")?,
            b'f' => rest.strip_prefix(b"false")?,
            b'n' => rest.strip_prefix(b"null")?,
            _ => after_number(rest)?,
        };
        // A value has ended. Close the containers that end with it, until a comma announces another value.
        loop {
            let Some(&closer) = closers.last() else { return Some(rest) };
            let (&next, after) = after_space(rest).split_first()?;
            rest = after;
            if next == b',' {
                break;
            }
            if next != closer {
                return None;
            }
            closers.pop();
        }
    }
}

pub(in crate::tree) fn after_space(input: &[u8]) -> &[u8] {
    &input[input.iter().take_while(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r')).count()..]
}

pub(in crate::tree) fn after_string(input: &[u8]) -> Option<&[u8]> {
    let mut rest = input.strip_prefix(b"\"")?;
    loop {
        let special = rest.iter().position(|byte| matches!(byte, b'"' | b'\\' | 0..0x20))?;
        rest = match &rest[special..] {
            [b'"', after @ ..] => return Some(after),
            [b'\\', b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't', after @ ..] => after,
            [b'\\', b'u', code @ ..] if code.get(..4)?.iter().all(u8::is_ascii_hexdigit) => &code[4..],
            _ => return None,
        };
    }
}

fn after_number(input: &[u8]) -> Option<&[u8]> {
    let unsigned = input.strip_prefix(b"-").unwrap_or(input);
    let mut rest = unsigned.strip_prefix(b"0").or_else(|| after_digits(unsigned))?;
    if let [b'.', fraction @ ..] = rest {
        rest = after_digits(fraction)?;
    }
    match rest {
        [b'e' | b'E', b'+' | b'-', exponent @ ..] | [b'e' | b'E', exponent @ ..] => after_digits(exponent),
        _ => Some(rest),
    }
}

fn after_digits(input: &[u8]) -> Option<&[u8]> {
    let digits = input.iter().take_while(|byte| byte.is_ascii_digit()).count();
    (digits > 0).then(|| &input[digits..])
}

#[cfg(test)]
mod tests {
    use super::super::tests::{items, opened};
    use super::super::{Append, Fork, ForkPart, StreamStart};
    use super::*;
    use crate::tree::Batch;

    #[tokio::test(start_paused = true)]
    async fn no_kind_of_write_puts_text_into_a_json_stream() {
        let (_site, _disk, tree) = opened(1).await;
        let options =
            StreamOptions { content_type: "Application/JSON; charset=utf-8".into(), ..Default::default() };
        let of = |item: &'static [u8]| Append { items: vec![item.into()], ..Append::default() };
        let stream = tree.stream("s");
        stream.create(options.clone(), of(b"[1]")).await.expect("created");
        for text in [&b"paid"[..], b"", b"1,2", b"1 2", b"{\"a\":", b"\"\xff\""] {
            let mut batch = Batch::new();
            batch.put("key", "value").append("s", "2").append("s", text);
            let results = [
                tree.commit(batch).await.map(drop),
                stream.append(text).await.map(drop),
                stream.write_here(of(text)).await.map(drop),
                stream.fork("fork", Fork { items: vec![text.into()], ..Fork::default() }).await.map(drop),
                tree.stream("new").create(options.clone(), of(text)).await.map(drop),
            ];
            assert_eq!(
                results.map(|result| result.map_err(|error| error.kind())),
                [Err(ErrorKind::Invalid); 5],
                "{text:?}"
            );
        }
        let half = Fork { from: StreamStart::Beginning, part: ForkPart::Bytes(2), ..Fork::default() };
        assert_eq!(stream.fork("fork", half).await.expect_err("half an item").kind(), ErrorKind::Invalid);
        stream.append("\"paid\"\n").await.expect("a string is JSON");
        assert_eq!((items(&tree, "s").len(), tree.get("key")), (2, None));
    }
}
