//! [`Lines`]: splits an input into lines of limited length, without blocking longer than the caller allows.

use std::io::{self, Read};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;

/// The maximum number of bytes that are read at once.
const CHUNK_BYTES: usize = 256 * 1024;
/// The number of chunks that are read ahead.
const CHUNKS_AHEAD: usize = 4;

/// The result of [`Lines::next`].
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NextLine<'a> {
    /// A complete line.
    Line(&'a [u8]),
    /// The start of a line that is over the limit.
    TooLong(&'a [u8]),
    /// No complete line is available yet.
    Pending,
    /// The input has ended.
    End,
}

/// The lines of an input. A thread reads ahead, because a read from a pipe has no timeout.
pub(super) struct Lines {
    /// An empty chunk marks the end of the input.
    chunks: Receiver<io::Result<Vec<u8>>>,
    chunk: Vec<u8>,
    /// The number of bytes of `chunk` that were consumed.
    consumed: usize,
    has_ended: bool,
    line: Vec<u8>,
    /// Whether `line` was returned, so that the next call starts a new one.
    is_returned: bool,
    first_line: u64,
    max_line_bytes: usize,
    /// The number of the current line, counting from 1.
    pub(super) number: u64,
    /// The number of bytes consumed so far.
    pub(super) bytes: u64,
}

impl Lines {
    /// Starts reading. The lines before `first_line` are skipped, however long they are.
    pub(super) fn new(mut input: impl Read + Send + 'static, first_line: u64, max_line_bytes: usize) -> Self {
        let (sender, chunks) = sync_channel(CHUNKS_AHEAD);
        #[expect(clippy::disallowed_methods, reason = "the command line has no runtime")]
        std::thread::spawn(move || {
            let mut buffer = vec![0; CHUNK_BYTES];
            loop {
                let chunk = match input.read(&mut buffer) {
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                    read => read.map(|length| buffer[..length].to_vec()),
                };
                let has_more = chunk.as_ref().is_ok_and(|chunk| !chunk.is_empty());
                if sender.send(chunk).is_err() || !has_more {
                    return;
                }
            }
        });
        Self {
            chunks,
            chunk: Vec::new(),
            consumed: 0,
            has_ended: false,
            line: Vec::new(),
            is_returned: false,
            first_line,
            max_line_bytes,
            number: 1,
            bytes: 0,
        }
    }

    /// Returns the line that [`next`](Self::next) has just returned.
    pub(super) fn last(&self) -> &[u8] {
        &self.line
    }

    /// Skips the rest of a line that is [too long](NextLine::TooLong).
    pub(super) fn skip_line(&mut self) {
        self.first_line = self.number + 1;
        self.line = Vec::new();
    }

    /// Returns the number of the next line and the line. Waits for input at most once, and at most for `timeout`.
    pub(super) fn next(&mut self, timeout: Duration) -> io::Result<(u64, NextLine<'_>)> {
        if std::mem::take(&mut self.is_returned) {
            self.line.clear();
            self.number += 1;
        }
        if self.consumed == self.chunk.len() && !self.has_ended {
            self.chunk = match self.chunks.recv_timeout(timeout) {
                Ok(chunk) => chunk?,
                Err(RecvTimeoutError::Timeout) => return Ok((self.number, NextLine::Pending)),
                Err(RecvTimeoutError::Disconnected) => return Err(io::ErrorKind::UnexpectedEof.into()),
            };
            (self.consumed, self.has_ended) = (0, self.chunk.is_empty());
        }
        let rest = &self.chunk[self.consumed..];
        let end = memchr::memchr(b'\n', rest);
        let part = end.map_or(rest, |end| &rest[..=end]);
        self.consumed += part.len();
        self.bytes += part.len() as u64;
        let is_wanted = self.number >= self.first_line;
        if is_wanted {
            self.line.extend_from_slice(part);
        }
        self.is_returned = end.is_some() || self.has_ended;
        let next = if self.line.len() > self.max_line_bytes {
            NextLine::TooLong(&self.line)
        } else if self.has_ended && self.line.is_empty() {
            NextLine::End
        } else if self.is_returned && is_wanted {
            NextLine::Line(&self.line)
        } else {
            NextLine::Pending
        };
        Ok((self.number, next))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    /// Returns the next result other than `Pending`, as text.
    fn next(lines: &mut Lines) -> String {
        loop {
            match lines.next(Duration::MAX).expect("readable") {
                (_, NextLine::Pending) => {}
                (number, NextLine::Line(line)) => return format!("{number} {}", line.escape_ascii()),
                (number, NextLine::TooLong(_)) => return format!("{number} too long"),
                (_, NextLine::End) => return "end".to_owned(),
            }
        }
    }

    #[test]
    fn a_line_is_available_while_the_pipe_is_open() {
        let (reader, mut writer) = io::pipe().expect("a pipe");
        let mut lines = Lines::new(reader, 1, 100);
        writer.write_all(b"one\ntw").expect("written");
        assert_eq!(next(&mut lines), "1 one\\n");
        for _ in 0..3 {
            assert_eq!(lines.next(Duration::from_millis(1)).expect("readable"), (2, NextLine::Pending));
        }
        writer.write_all(b"o").expect("written");
        drop(writer);
        assert_eq!([next(&mut lines), next(&mut lines)], ["2 two", "end"]);
    }

    #[test]
    fn an_endless_line_is_refused_early_and_a_long_one_can_be_skipped() {
        let mut endless = Lines::new(io::repeat(b'x'), 1, 100);
        assert_eq!(next(&mut endless), "1 too long");
        assert!(endless.bytes <= CHUNK_BYTES as u64);
        let mut skipped = Lines::new(io::repeat(b'x').take(3_000_000).chain(&b"\nnext\n"[..]), 2, 100);
        assert_eq!([next(&mut skipped), next(&mut skipped)], ["2 next\\n", "end"]);
        assert!(skipped.line.capacity() < 100);
        let mut long = Lines::new(io::repeat(b'x').take(3_000_000).chain(&b"\nnext\n"[..]), 1, 100);
        assert_eq!(next(&mut long), "1 too long");
        long.skip_line();
        assert_eq!(next(&mut long), "2 next\\n");
    }
}
