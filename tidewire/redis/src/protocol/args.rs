//! [`Args`]: the arguments of one command, borrowed from the buffer that holds it.

use std::ops::{Index, Range};

use super::number::parse_integer;
use crate::error::CommandError;

/// The position of an argument within its command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    start: u32,
    end: u32,
}

impl Span {
    /// The request limits keep every position below 4 GiB.
    pub(crate) fn new(range: Range<usize>) -> Self {
        Self { start: range.start as u32, end: range.end as u32 }
    }

    fn of(self, bytes: &[u8]) -> &[u8] {
        &bytes[self.start as usize..self.end as usize]
    }
}

/// The arguments of a command. Argument 0 is its name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Args<'a> {
    pub(crate) bytes: &'a [u8],
    pub(crate) spans: &'a [Span],
}

impl<'a> Args<'a> {
    pub(crate) fn len(self) -> usize {
        self.spans.len()
    }

    pub(crate) fn is_empty(self) -> bool {
        self.spans.is_empty()
    }

    pub(crate) fn get(self, index: usize) -> Option<&'a [u8]> {
        self.spans.get(index).map(|span| span.of(self.bytes))
    }

    /// Returns the arguments from `first` on.
    pub(crate) fn skip(self, first: usize) -> Self {
        Self { bytes: self.bytes, spans: self.spans.get(first..).unwrap_or_default() }
    }

    pub(crate) fn iter(self) -> impl ExactSizeIterator<Item = &'a [u8]> + Clone {
        self.spans.iter().map(move |span| span.of(self.bytes))
    }

    /// Whether an argument exists and is this keyword, in any case.
    pub(crate) fn is(self, index: usize, keyword: &str) -> bool {
        self.get(index).is_some_and(|argument| argument.eq_ignore_ascii_case(keyword.as_bytes()))
    }

    /// Parses an argument as an integer. A missing argument is a syntax error.
    pub(crate) fn integer(self, index: usize) -> Result<i64, CommandError> {
        parse_integer(self.get(index).ok_or(CommandError::SYNTAX)?).ok_or(CommandError::NOT_AN_INTEGER)
    }
}

/// For the arguments that the command's arity guarantees.
impl Index<usize> for Args<'_> {
    type Output = [u8];

    fn index(&self, index: usize) -> &[u8] {
        self.spans[index].of(self.bytes)
    }
}
