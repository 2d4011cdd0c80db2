//! [`Matcher`]: Lua 5.1's string patterns, with every step charged to the script's budget.
//!
//! Lua's own matcher cannot be interrupted, and a short pattern can make it backtrack for years or overflow the stack.

use std::ops::Range;

use super::native::NativeCall;

const MAX_CAPTURES: usize = 32;
/// The most captures and repetitions that a match may pass through. Each is a level of recursion.
const MAX_NESTING: usize = 200;
const STEPS_PER_INSTRUCTION: usize = 8;
/// Steps are charged in bulk once there are this many.
const UNCHARGED_STEPS: usize = 256;

#[derive(Clone)]
pub(super) enum Capture {
    /// Its closing parenthesis has not been reached.
    Open(usize),
    Text(Range<usize>),
    /// An empty pair of parentheses.
    Position(usize),
}

/// The end of a match, if there is one.
type Matched = mlua::Result<Option<usize>>;

pub(super) struct Matcher<'a> {
    call: &'a NativeCall<'a>,
    text: &'a [u8],
    pattern: &'a [u8],
    pub(super) is_anchored: bool,
    /// The captures of the latest match.
    pub(super) captures: Vec<Capture>,
    steps: usize,
}

impl<'a> Matcher<'a> {
    /// A leading `^` is an ordinary character unless `may_anchor` is set.
    pub(super) fn new(call: &'a NativeCall<'a>, text: &'a [u8], pattern: &'a [u8], may_anchor: bool) -> Self {
        let is_anchored = may_anchor && pattern.starts_with(b"^");
        // In Lua 5.1, a zero byte ends the pattern.
        let pattern = &pattern[usize::from(is_anchored)..memchr::memchr(0, pattern).unwrap_or(pattern.len())];
        Self { call, text, pattern, is_anchored, captures: Vec::new(), steps: 0 }
    }

    /// Returns the first match that starts at `from` or later.
    pub(super) fn search(&mut self, from: usize) -> mlua::Result<Option<Range<usize>>> {
        let mut found = None;
        for start in from..=self.text.len() {
            self.captures.clear();
            found = self.match_here(start, self.pattern, 0)?.map(|end| start..end);
            if found.is_some() || self.is_anchored {
                break;
            }
        }
        self.charge()?;
        Ok(found)
    }

    fn spend(&mut self, steps: usize) -> mlua::Result<()> {
        self.steps += steps;
        if self.steps < UNCHARGED_STEPS { Ok(()) } else { self.charge() }
    }

    fn charge(&mut self) -> mlua::Result<()> {
        self.call.state.budget.charge(std::mem::take(&mut self.steps).div_ceil(STEPS_PER_INSTRUCTION))
    }

    fn match_here(&mut self, mut at: usize, mut pattern: &[u8], depth: usize) -> Matched {
        if depth > MAX_NESTING {
            return Err(self.call.error("pattern too complex"));
        }
        loop {
            self.spend(1)?;
            let (next, rest) = match pattern {
                [] => return Ok(Some(at)),
                [b'$'] => return Ok((at == self.text.len()).then_some(at)),
                [b'(', b')', rest @ ..] => return self.open_capture(Capture::Position(at), at, rest, depth),
                [b'(', rest @ ..] => return self.open_capture(Capture::Open(at), at, rest, depth),
                [b')', rest @ ..] => return self.close_capture(at, rest, depth),
                [b'%', b'b', open, close, rest @ ..] => (self.balanced(at, *open, *close)?, rest),
                [b'%', b'b', ..] => return Err(self.call.error("unbalanced pattern")),
                [b'%', b'f', rest @ ..] => {
                    if !rest.starts_with(b"[") {
                        return Err(self.call.error("missing '[' after '%f' in pattern"));
                    }
                    let (set, rest) = self.split_class(rest)?;
                    let before = at.checked_sub(1).map_or(0, |index| self.text[index]);
                    let after = self.text.get(at).copied().unwrap_or(0);
                    ((!is_in(set, before) && is_in(set, after)).then_some(at), rest)
                }
                [b'%', digit @ b'0'..=b'9', rest @ ..] => (self.repeated_capture(at, *digit)?, rest),
                _ => match self.split_class(pattern)? {
                    (class, [kind @ (b'?' | b'*' | b'+' | b'-'), rest @ ..]) => {
                        return self.repetition(at, class, *kind, rest, depth);
                    }
                    (class, rest) => (self.accepts(class, at).then_some(at + 1), rest),
                },
            };
            let Some(next) = next else { return Ok(None) };
            (at, pattern) = (next, rest);
        }
    }

    /// Splits off the first item of a nonempty pattern: a character, a class such as `%d`, or a set in brackets.
    fn split_class<'p>(&mut self, pattern: &'p [u8]) -> mlua::Result<(&'p [u8], &'p [u8])> {
        let length = match pattern {
            [b'%'] => return Err(self.call.error("malformed pattern (ends with '%')")),
            [b'%', ..] => 2,
            [b'[', rest @ ..] => {
                // The first member may be a closing bracket.
                let mut index = 1 + usize::from(rest.starts_with(b"^"));
                loop {
                    match pattern.get(index) {
                        None => return Err(self.call.error("malformed pattern (missing ']')")),
                        Some(b'%') => index += 2,
                        Some(_) => index += 1,
                    }
                    if pattern.get(index) == Some(&b']') {
                        break index + 1;
                    }
                }
            }
            _ => 1,
        };
        self.steps += length / 4;
        Ok(pattern.split_at(length))
    }

    fn accepts(&self, class: &[u8], at: usize) -> bool {
        self.text.get(at).is_some_and(|byte| is_in(class, *byte))
    }

    fn repetition(&mut self, start: usize, class: &[u8], kind: u8, rest: &[u8], depth: usize) -> Matched {
        let mut at = start;
        while (kind != b'?' || at == start) && self.accepts(class, at) {
            self.spend(1 + class.len() / 4)?;
            if kind == b'-'
                && let Some(end) = self.match_here(at, rest, depth + 1)?
            {
                return Ok(Some(end));
            }
            at += 1;
        }
        let shortest = if kind == b'-' { at } else { start + usize::from(kind == b'+') };
        for at in (shortest..=at).rev() {
            if let Some(end) = self.match_here(at, rest, depth + 1)? {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    fn open_capture(&mut self, capture: Capture, at: usize, rest: &[u8], depth: usize) -> Matched {
        if self.captures.len() == MAX_CAPTURES {
            return Err(self.call.error("too many captures"));
        }
        self.captures.push(capture);
        let end = self.match_here(at, rest, depth + 1)?;
        if end.is_none() {
            self.captures.pop();
        }
        Ok(end)
    }

    fn close_capture(&mut self, at: usize, rest: &[u8], depth: usize) -> Matched {
        let innermost = self.captures.iter().enumerate().rev().find_map(|(index, capture)| match capture {
            Capture::Open(start) => Some((index, *start)),
            _ => None,
        });
        let (index, start) = innermost.ok_or_else(|| self.call.error("invalid pattern capture"))?;
        self.captures[index] = Capture::Text(start..at);
        let end = self.match_here(at, rest, depth + 1)?;
        if end.is_none() {
            self.captures[index] = Capture::Open(start);
        }
        Ok(end)
    }

    fn repeated_capture(&mut self, at: usize, digit: u8) -> Matched {
        match digit.checked_sub(b'1').and_then(|index| self.captures.get(usize::from(index))).cloned() {
            Some(Capture::Text(range)) => {
                let length = range.len();
                self.spend(length / 8)?;
                Ok(self.text[at..].starts_with(&self.text[range]).then_some(at + length))
            }
            Some(Capture::Position(_)) => Ok(None),
            _ => Err(self.call.error("invalid capture index")),
        }
    }

    fn balanced(&mut self, start: usize, open: u8, close: u8) -> Matched {
        let text = self.text;
        if text.get(start) != Some(&open) {
            return Ok(None);
        }
        let mut unclosed = 1_usize;
        for (at, byte) in text.iter().enumerate().skip(start + 1) {
            self.spend(1)?;
            unclosed = if *byte == close { unclosed - 1 } else { unclosed + usize::from(*byte == open) };
            if unclosed == 0 {
                return Ok(Some(at + 1));
            }
        }
        Ok(None)
    }
}

fn is_in(class: &[u8], byte: u8) -> bool {
    match class {
        [b'.'] => true,
        [b'%', letter] => is_in_named_class(*letter, byte),
        [b'[', b'^', members @ .., b']'] => !is_in_set(members, byte),
        [b'[', members @ .., b']'] => is_in_set(members, byte),
        _ => class.first() == Some(&byte),
    }
}

fn is_in_set(mut members: &[u8], byte: u8) -> bool {
    loop {
        let (is_member, rest) = match members {
            [] => return false,
            [b'%', letter, rest @ ..] => (is_in_named_class(*letter, byte), rest),
            [low, b'-', high, rest @ ..] => ((*low..=*high).contains(&byte), rest),
            [member, rest @ ..] => (*member == byte, rest),
        };
        if is_member {
            return true;
        }
        members = rest;
    }
}

fn is_in_named_class(letter: u8, byte: u8) -> bool {
    let is_member = match letter.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | b'\t'..=b'\r'),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return letter == byte,
    };
    is_member != letter.is_ascii_uppercase()
}
