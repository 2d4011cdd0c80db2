//! The functions of Lua's `string` library that take a pattern. Those that call back into Lua are in `sandbox.lua`.

use std::ops::Range;

use mlua::{MultiValue, Value};

use super::native::{NativeCall, NativeFn, Returned, one};
use super::pattern::{Capture, Matcher};

pub(super) const FUNCTIONS: &[(&str, NativeFn)] =
    &[("find", find), ("match", first_match), ("search", search), ("gsub", gsub)];

/// Returns the offset for the third argument, which counts from 1, or from the end if it is negative.
fn start_offset(call: &NativeCall<'_>, length: usize) -> mlua::Result<usize> {
    let (position, length) = (call.integer_or(3, 1)?, length as i64);
    Ok((if position < 0 { position + length } else { position - 1 }).clamp(0, length) as usize)
}

fn bounds(found: &Range<usize>) -> MultiValue {
    MultiValue::from_vec(vec![Value::Number((found.start + 1) as f64), Value::Number(found.end as f64)])
}

fn append_captures(
    call: &NativeCall<'_>,
    text: &[u8],
    captures: &[Capture],
    mut values: MultiValue,
) -> Returned {
    for capture in captures {
        values.push_back(match capture {
            Capture::Text(range) => call.new_string(&text[range.clone()])?,
            Capture::Position(at) => Value::Number((at + 1) as f64),
            Capture::Open(_) => return Err(call.error("unfinished capture")),
        });
    }
    Ok(values)
}

/// A pattern without captures captures its whole match.
fn captures_or_whole<'a>(matcher: &'a mut Matcher<'_>, found: &Range<usize>) -> &'a [Capture] {
    if matcher.captures.is_empty() {
        matcher.captures.push(Capture::Text(found.clone()));
    }
    &matcher.captures
}

fn find(call: &NativeCall<'_>) -> Returned {
    let (text, pattern) = (call.string(1)?.as_bytes(), call.string(2)?.as_bytes());
    let from = start_offset(call, text.len())?;
    let mut characters = pattern.iter().take_while(|byte| **byte != 0);
    if call.is_true(4) || !characters.any(|byte| b"^$*+?.([%-".contains(byte)) {
        let offset = memchr::memmem::find(&text[from..], &pattern);
        call.state.budget.charge_bytes(offset.unwrap_or(text.len() - from) + pattern.len())?;
        let Some(offset) = offset else { return one(Value::Nil) };
        return Ok(bounds(&(from + offset..from + offset + pattern.len())));
    }
    let mut matcher = Matcher::new(call, &text, &pattern, true);
    let Some(found) = matcher.search(from)? else { return one(Value::Nil) };
    append_captures(call, &text, &matcher.captures, bounds(&found))
}

fn first_match(call: &NativeCall<'_>) -> Returned {
    let (text, pattern) = (call.string(1)?.as_bytes(), call.string(2)?.as_bytes());
    let mut matcher = Matcher::new(call, &text, &pattern, true);
    let Some(found) = matcher.search(start_offset(call, text.len())?)? else { return one(Value::Nil) };
    append_captures(call, &text, captures_or_whole(&mut matcher, &found), MultiValue::new())
}

/// `search(text, pattern, from, may_anchor)` returns the bounds and captures of the next match, for `gmatch` and `gsub`.
fn search(call: &NativeCall<'_>) -> Returned {
    let (text, pattern) = (call.string(1)?.as_bytes(), call.string(2)?.as_bytes());
    let mut matcher = Matcher::new(call, &text, &pattern, call.is_true(4));
    let Some(found) = matcher.search((call.integer(3)? - 1) as usize)? else { return one(Value::Nil) };
    append_captures(call, &text, captures_or_whole(&mut matcher, &found), bounds(&found))
}

/// `string.gsub` with a string as the replacement.
fn gsub(call: &NativeCall<'_>) -> Returned {
    let (text, pattern) = (call.string(1)?.as_bytes(), call.string(2)?.as_bytes());
    let template =
        call.string(3).map_err(|_| call.bad_argument(3, "string/function/table expected"))?.as_bytes();
    let mut matcher = Matcher::new(call, &text, &pattern, true);
    let limit = call.integer_or(4, i64::MAX)?.min(if matcher.is_anchored { 1 } else { i64::MAX });
    let (mut output, mut count, mut from, mut copied) = (Vec::new(), 0_i64, 0, 0);
    while count < limit
        && let Some(found) = matcher.search(from)?
    {
        call.state.budget.charge(template.len() / 8)?;
        output.extend_from_slice(&text[copied..found.start]);
        let captures = captures_or_whole(&mut matcher, &found);
        let mut bytes = template.iter().copied();
        while let Some(byte) = bytes.next() {
            match (byte == b'%').then(|| bytes.next().unwrap_or(0)) {
                Some(b'0') => output.extend_from_slice(&text[found.clone()]),
                Some(digit @ b'1'..=b'9') => match captures.get(usize::from(digit - b'1')) {
                    Some(Capture::Text(range)) => output.extend_from_slice(&text[range.clone()]),
                    Some(Capture::Position(at)) => output.extend_from_slice((at + 1).to_string().as_bytes()),
                    Some(Capture::Open(_)) => return Err(call.error("unfinished capture")),
                    None => return Err(call.error("invalid capture index")),
                },
                escaped => output.push(escaped.unwrap_or(byte)),
            }
            call.state.budget.check_buffer(output.len())?;
        }
        (count, from, copied) = (count + 1, found.end.max(found.start + 1), found.end);
    }
    output.extend_from_slice(&text[copied..]);
    call.state.budget.charge_bytes(output.len())?;
    Ok(MultiValue::from_vec(vec![call.new_string(&output)?, Value::Number(count as f64)]))
}
