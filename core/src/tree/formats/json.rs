//! Checks the syntax of JSON, for JSON streams and for filters on values.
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
