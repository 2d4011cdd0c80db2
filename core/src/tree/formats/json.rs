//! Checks and splits JSON, for JSON streams, filters on values and the entries of Redis streams.
//!
//! The syntax is checked without `serde_json`. Linking that crate adds `PartialEq` implementations to the integer types,
//! which breaks type inference in programs that use this crate without it.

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

/// Iterates over the quoted names and the values in an object or an array. The names of an array's items are empty.
pub(in crate::tree) fn children(container: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let (is_object, mut rest) = (container.starts_with(b"{"), container);
    std::iter::from_fn(move || {
        // Each child follows the opening bracket or a comma. In an empty container, no child can be parsed there.
        let [b'{' | b'[' | b',', after @ ..] = after_space(rest) else { return None };
        let (mut name, mut value) = (&after[..0], after_space(after));
        if is_object {
            let after_name = after_string(value)?;
            name = &value[..value.len() - after_name.len()];
            value = after_space(after_space(after_name).strip_prefix(b":")?);
        }
        rest = after_value(value)?;
        Some((name, &value[..value.len() - rest.len()]))
    })
}

/// Decodes a string, including its quotes.
pub(in crate::tree) fn unquote(quoted: &[u8]) -> Option<Vec<u16>> {
    let mut rest = std::str::from_utf8(quoted).ok()?.strip_prefix('"')?.strip_suffix('"')?;
    let mut units = Vec::new();
    while let Some((plain, escape)) = rest.split_once('\\') {
        units.extend(plain.encode_utf16());
        let (unit, length) = match *escape.as_bytes().first()? {
            b'u' => (u16::from_str_radix(escape.get(1..5)?, 16).ok()?, 5),
            b'b' => (0x08, 1),
            b't' => (0x09, 1),
            b'n' => (0x0a, 1),
            b'f' => (0x0c, 1),
            b'r' => (0x0d, 1),
            other => (u16::from(other), 1),
        };
        units.push(unit);
        rest = escape.get(length..)?;
    }
    units.extend(rest.encode_utf16());
    Some(units)
}
