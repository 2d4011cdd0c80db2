//! `cjson.encode` and `cjson.decode`, with the output and the error messages of the library in Redis.
//!
//! Strings are bytes and need not be UTF-8, so `serde_json` cannot be used.

use mlua::{Table, Value};

use super::budget::{MAX_DEPTH, convert_to_lua};
use super::native::{NativeCall, NativeFn, Returned, as_number, one, type_name};
use crate::data::parse_c_float;
use crate::protocol::push_integer;

pub(super) const FUNCTIONS: &[(&str, NativeFn)] = &[("encode", encode), ("decode", decode)];

/// The characters that have a short escape sequence, each with what follows its backslash.
const ESCAPES: [(u8, u8); 8] = [
    (b'"', b'"'),
    (b'\\', b'\\'),
    (b'/', b'/'),
    (8, b'b'),
    (12, b'f'),
    (b'\n', b'n'),
    (b'\r', b'r'),
    (b'\t', b't'),
];

fn encode(call: &NativeCall<'_>) -> Returned {
    if call.arguments.len() != 1 {
        return Err(call.bad_argument(1, "expected 1 argument"));
    }
    let mut encoder = Encoder { call, output: Vec::new() };
    encoder.value(&call.value(1), 0)?;
    one(call.new_string(&encoder.output)?)
}

struct Encoder<'a> {
    call: &'a NativeCall<'a>,
    output: Vec<u8>,
}

impl Encoder<'_> {
    fn refuse(&self, value: &Value, reason: &str) -> mlua::Error {
        self.call.error(format_args!("Cannot serialise {}: {reason}", type_name(value)))
    }

    fn value(&mut self, value: &Value, depth: usize) -> mlua::Result<()> {
        self.call.state.budget.charge(1)?;
        match value {
            Value::Nil | Value::LightUserData(_) => self.output.extend_from_slice(b"null"),
            Value::Boolean(flag) => self.output.extend_from_slice(flag.to_string().as_bytes()),
            // Lua prints 14 significant digits.
            Value::Integer(number) if number.unsigned_abs() < 10_u64.pow(14) => {
                push_integer(&mut self.output, *number)
            }
            Value::Integer(_) | Value::Number(_) => self.number(value)?,
            Value::String(text) => self.string(&text.as_bytes())?,
            Value::Table(table) => self.table(table, depth + 1)?,
            _ => return Err(self.refuse(value, "type not supported")),
        }
        self.call.state.budget.check_buffer(self.output.len())
    }

    fn number(&mut self, value: &Value) -> mlua::Result<()> {
        let text = self
            .call
            .lua
            .coerce_string(value.clone())?
            .filter(|_| as_number(value).is_some_and(f64::is_finite));
        let text = text.ok_or_else(|| self.refuse(value, "must not be NaN or Inf"))?;
        self.output.extend_from_slice(&text.as_bytes());
        Ok(())
    }

    fn string(&mut self, text: &[u8]) -> mlua::Result<()> {
        self.call.state.budget.charge_bytes(text.len())?;
        self.output.push(b'"');
        for &byte in text {
            if !matches!(byte, 0..32 | 127 | b'"' | b'\\' | b'/') {
                self.output.push(byte);
                continue;
            }
            match ESCAPES.iter().find(|(escaped, _)| *escaped == byte) {
                Some((_, letter)) => self.output.extend_from_slice(&[b'\\', *letter]),
                None => self.output.extend_from_slice(format!("\\u{byte:04x}").as_bytes()),
            }
            self.call.state.budget.check_buffer(self.output.len())?;
        }
        self.output.push(b'"');
        Ok(())
    }

    /// Returns the greatest key if all keys are positive integers, and otherwise zero.
    fn array_length(&self, table: &Table) -> mlua::Result<usize> {
        let (mut length, mut items) = (0_usize, 0_usize);
        for entry in table.pairs::<Value, Value>() {
            self.call.state.budget.charge(1)?;
            match entry?.0 {
                Value::Integer(index @ 1..) => (length, items) = (length.max(index as usize), items + 1),
                _ => return Ok(0),
            }
        }
        if length > 10 && length > 2 * items {
            return Err(self.call.error("Cannot serialise table: excessively sparse array"));
        }
        Ok(length)
    }

    fn table(&mut self, table: &Table, depth: usize) -> mlua::Result<()> {
        if depth > MAX_DEPTH {
            return Err(self.call.error(format_args!("Cannot serialise, excessive nesting ({depth})")));
        }
        let length = self.array_length(table)?;
        if length == 0 {
            return self.object(table, depth);
        }
        for index in 1..=length {
            self.output.push(if index == 1 { b'[' } else { b',' });
            self.value(&table.raw_get::<Value>(index)?, depth)?;
        }
        self.output.push(b']');
        Ok(())
    }

    fn object(&mut self, table: &Table, depth: usize) -> mlua::Result<()> {
        self.output.push(b'{');
        for (index, entry) in table.pairs::<Value, Value>().enumerate() {
            let (key, value) = entry?;
            if index > 0 {
                self.output.push(b',');
            }
            let name = self.call.lua.coerce_string(key.clone())?;
            let name = name.ok_or_else(|| self.refuse(&key, "table key must be a number or string"))?;
            self.string(&name.as_bytes())?;
            self.output.push(b':');
            self.value(&value, depth)?;
        }
        self.output.push(b'}');
        Ok(())
    }
}

fn decode(call: &NativeCall<'_>) -> Returned {
    if call.arguments.len() != 1 {
        return Err(call.bad_argument(1, "expected 1 argument"));
    }
    let text = call.string(1)?.as_bytes();
    call.state.budget.charge_bytes(text.len())?;
    if matches!(text[..], [0, _, ..] | [_, 0, ..]) {
        return Err(call.error("JSON parser does not support UTF-16 or UTF-32"));
    }
    let mut decoder = Decoder { call, text: &text, at: 0, token_start: 0 };
    let value = convert_to_lua(call.lua, text.len(), || {
        let first = decoder.token()?;
        decoder.value(first, 0)
    })?;
    match decoder.token()? {
        Token::End => one(value),
        other => Err(decoder.unexpected("the end", &other)),
    }
}

enum Token {
    Scalar(Value),
    Punctuation(u8),
    End,
    Invalid(&'static str),
}

struct Decoder<'a> {
    call: &'a NativeCall<'a>,
    text: &'a [u8],
    at: usize,
    /// The position that an error names.
    token_start: usize,
}

impl Decoder<'_> {
    fn unexpected(&self, expected: &str, token: &Token) -> mlua::Error {
        let found = match token {
            Token::Scalar(Value::String(_)) => "T_STRING",
            Token::Scalar(Value::Number(_)) => "T_NUMBER",
            Token::Scalar(Value::Boolean(_)) => "T_BOOLEAN",
            Token::Scalar(_) => "T_NULL",
            Token::Punctuation(b'{') => "T_OBJ_BEGIN",
            Token::Punctuation(b'}') => "T_OBJ_END",
            Token::Punctuation(b'[') => "T_ARR_BEGIN",
            Token::Punctuation(b']') => "T_ARR_END",
            Token::Punctuation(b':') => "T_COLON",
            Token::Punctuation(_) => "T_COMMA",
            Token::End => "T_END",
            Token::Invalid(reason) => reason,
        };
        self.call.error(format_args!(
            "Expected {expected} but found {found} at character {}",
            self.token_start + 1
        ))
    }

    fn value(&mut self, first: Token, depth: usize) -> mlua::Result<Value> {
        self.call.state.budget.charge(1)?;
        match first {
            Token::Scalar(value) => Ok(value),
            Token::Punctuation(b'[' | b'{') if depth >= MAX_DEPTH => Err(self.call.error(format_args!(
                "Found too many nested data structures ({}) at character {}",
                depth + 1,
                self.at
            ))),
            Token::Punctuation(b'[') => self.table(b']', depth + 1),
            Token::Punctuation(b'{') => self.table(b'}', depth + 1),
            other => Err(self.unexpected("value", &other)),
        }
    }

    /// Reads the rest of an array or an object, up to the closing bracket.
    fn table(&mut self, closing: u8, depth: usize) -> mlua::Result<Value> {
        let (table, is_array) = (self.call.lua.create_table()?, closing == b']');
        let mut count = 0_u32;
        loop {
            let mut token = match self.token()? {
                Token::Punctuation(byte) if byte == closing => return Ok(Value::Table(table)),
                first if count == 0 => first,
                Token::Punctuation(b',') => self.token()?,
                other if is_array => return Err(self.unexpected("comma or array end", &other)),
                other => return Err(self.unexpected("comma or object end", &other)),
            };
            count += 1;
            let mut key = Value::Number(count.into());
            if !is_array {
                key = self.key(token)?;
                token = self.token()?;
            }
            table.raw_set(key, self.value(token, depth)?)?;
        }
    }

    /// Checks the key of an object's field, and reads the colon after it.
    fn key(&mut self, token: Token) -> mlua::Result<Value> {
        match token {
            Token::Scalar(key @ Value::String(_)) => match self.token()? {
                Token::Punctuation(b':') => Ok(key),
                other => Err(self.unexpected("colon", &other)),
            },
            other => Err(self.unexpected("object key string", &other)),
        }
    }

    fn token(&mut self) -> mlua::Result<Token> {
        let text = self.text;
        self.at +=
            text[self.at..].iter().take_while(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r')).count();
        self.token_start = self.at;
        let rest = &text[self.at..];
        let (length, token) = match rest {
            [] | [0, ..] => (0, Token::End),
            [byte @ (b'{' | b'}' | b'[' | b']' | b':' | b','), ..] => (1, Token::Punctuation(*byte)),
            [b'"', ..] => return self.string(),
            _ if rest.starts_with(b"true") => (4, Token::Scalar(Value::Boolean(true))),
            _ if rest.starts_with(b"false") => (5, Token::Scalar(Value::Boolean(false))),
            _ if rest.starts_with(b"null") => (4, Token::Scalar(Value::NULL)),
            [first, ..] => match (leading_number(rest), first) {
                (None, b'+' | b'-' | b'0'..=b'9') => (0, Token::Invalid("invalid number")),
                (None, _) | (_, b'.') => (0, Token::Invalid("invalid token")),
                (Some((length, number)), _) => (length, Token::Scalar(Value::Number(number))),
            },
        };
        self.at += length;
        Ok(token)
    }

    fn string(&mut self) -> mlua::Result<Token> {
        let (text, mut decoded) = (self.text, Vec::new());
        self.at += 1;
        let reason = loop {
            match &text[self.at..] {
                [] | [0, ..] => break "unexpected end of string",
                [b'"', ..] => {
                    self.at += 1;
                    return self.call.new_string(&decoded).map(Token::Scalar);
                }
                escape @ [b'\\', b'u', ..] => {
                    let Some(character) = unicode_escape(escape) else { break "invalid unicode escape code" };
                    decoded.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
                    self.at += 6 * character.len_utf16();
                }
                [b'\\', rest @ ..] => {
                    let escape = ESCAPES.iter().find(|(_, letter)| rest.first() == Some(letter));
                    let Some((byte, _)) = escape else { break "invalid escape code" };
                    decoded.push(*byte);
                    self.at += 2;
                }
                [byte, ..] => {
                    decoded.push(*byte);
                    self.at += 1;
                }
            }
        };
        self.token_start = self.at;
        Ok(Token::Invalid(reason))
    }
}

/// Returns the length and the value of the longest number at the start of a text, such as `2024` in `2024-01-01`.
///
/// Like `cjson`, this accepts more than JSON does: a plus sign, leading zeros, hexadecimal, `inf` and `nan`.
fn leading_number(text: &[u8]) -> Option<(usize, f64)> {
    let has = |at: usize, word: &str| {
        text.get(at..at + word.len()).is_some_and(|found| found.eq_ignore_ascii_case(word.as_bytes()))
    };
    let after_sign = |at: usize| at + usize::from(has(at, "+") || has(at, "-"));
    let after_digits = |at: usize, radix: u32| {
        at + text[at..].iter().take_while(|byte| char::from(**byte).is_digit(radix)).count()
    };
    let start = after_sign(0);
    if let Some(word) = ["infinity", "inf", "nan"].into_iter().find(|word| has(start, word)) {
        let end = start + word.len();
        return Some((end, std::str::from_utf8(&text[..end]).ok()?.parse().ok()?));
    }
    let is_hexadecimal = has(start, "0x") && text.get(start + 2).is_some_and(u8::is_ascii_hexdigit);
    let (start, radix, exponent_marker) =
        if is_hexadecimal { (start + 2, 16, "p") } else { (start, 10, "e") };
    let mut end = after_digits(start, radix);
    if has(end, ".") {
        end = after_digits(end + 1, radix);
    }
    let exponent = after_sign(end + 1);
    if has(end, exponent_marker) && text.get(exponent).is_some_and(u8::is_ascii_digit) {
        end = after_digits(exponent, 10);
    }
    Some((end, parse_c_float(&text[..end])?))
}

/// Decodes the `\uXXXX` at the start of a text, or two of them if they are a surrogate pair.
fn unicode_escape(text: &[u8]) -> Option<char> {
    let units = text.as_chunks::<6>().0.iter().take(2).map_while(|escape| {
        let digits = escape.strip_prefix(b"\\u")?;
        digits.iter().try_fold(0_u16, |unit, digit| Some(unit * 16 + char::from(*digit).to_digit(16)? as u16))
    });
    char::decode_utf16(units).next()?.ok()
}
