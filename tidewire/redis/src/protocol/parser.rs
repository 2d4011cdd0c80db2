//! [`RequestParser`]: finds the commands in a client's input, as arrays of bulk strings or as inline commands.
//!
//! The parser remembers how far it has come, so each byte is examined once however the input is split. It allocates
//! only for arguments that have arrived. After an error the connection must be closed, because the start of the next
//! command is unknown. An oversized command of an authenticated client is not such an error: it is skipped to its end
//! and then refused.

use super::args::{Args, Span};
use super::inline::split_words;
use super::number::parse_integer;
use crate::error::CommandError;

/// The maximum length of an inline command or of a line with a length.
const MAX_LINE_BYTES: usize = 64 * 1024;
/// The longest bulk string that Redis accepts. A greater length is malformed, not just over Tidewire's limit.
const MAX_REDIS_BULK_BYTES: usize = 512 * 1024 * 1024;
/// The size of an empty bulk string, `$0\r\n\r\n`.
const MIN_ARGUMENT_BYTES: usize = 6;
/// The most arguments of a command before authentication. `HELLO` needs seven.
const UNAUTHENTICATED_ARGUMENTS: usize = 10;
/// The number of argument positions for which memory is kept between commands.
const KEPT_SPANS: usize = 256;

const INVALID_COUNT: CommandError = CommandError::fixed("ERR Protocol error: invalid multibulk length");
const INVALID_LENGTH: CommandError = CommandError::fixed("ERR Protocol error: invalid bulk length");

/// The size limits of a command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestLimits {
    argument_bytes: usize,
    /// Includes the framing.
    pub(crate) command_bytes: usize,
    is_authenticated: bool,
}

impl RequestLimits {
    pub(crate) const UNAUTHENTICATED: Self =
        Self { argument_bytes: 16 * 1024, command_bytes: 16 * 1024, is_authenticated: false };

    /// Creates the limits for authenticated clients.
    pub(crate) fn new(argument_bytes: usize, command_bytes: usize) -> Self {
        Self {
            argument_bytes,
            command_bytes: command_bytes.clamp(1, i32::MAX as usize),
            is_authenticated: true,
        }
    }

    fn check_count(self, count: usize) -> Result<(), CommandError> {
        if !self.is_authenticated && count > UNAUTHENTICATED_ARGUMENTS {
            return Err(protocol_error("unauthenticated multibulk length"));
        }
        if count > self.command_bytes / MIN_ARGUMENT_BYTES {
            return Err(self.refusal());
        }
        Ok(())
    }

    /// Checks an argument of `length` bytes that starts at `position`.
    fn check_argument(self, position: usize, length: usize) -> Result<(), CommandError> {
        if length <= self.argument_bytes && position + length + 2 <= self.command_bytes {
            Ok(())
        } else if !self.is_authenticated {
            Err(protocol_error("unauthenticated bulk length"))
        } else if length > self.argument_bytes {
            let limit = self.argument_bytes;
            Err(CommandError::new(format_args!(
                "an argument can have at most {limit} bytes (limits.max_record_bytes)"
            )))
        } else {
            Err(self.refusal())
        }
    }

    /// Returns the error for a command that is skipped because its arguments are too large together.
    fn refusal(self) -> CommandError {
        let limit = self.command_bytes;
        CommandError::new(format_args!("a command can have at most {limit} bytes (log.pending_bytes)"))
    }

    fn command_too_large(self, problem: &str) -> CommandError {
        let limit = self.command_bytes;
        let setting = if self.is_authenticated { "(log.pending_bytes)" } else { "before authentication" };
        protocol_error(&format!("{problem}: a command can have at most {limit} bytes {setting}"))
    }
}

fn protocol_error(problem: &str) -> CommandError {
    CommandError::new(format_args!("Protocol error: {problem}"))
}

/// How far the current command is parsed. Positions count from its first byte.
#[derive(Debug, Default)]
struct Progress {
    /// The first byte that is not parsed.
    position: usize,
    /// The end of the current line is not before this position.
    searched: usize,
    /// The number of arguments, once the array's header is parsed.
    count: Option<usize>,
    /// The length of the argument at `position`, once its header is parsed.
    length: Option<usize>,
}

/// The rest of an oversized command, which is discarded as it arrives.
#[derive(Debug)]
struct SkippedCommand {
    error: CommandError,
    /// What is left of the current argument, including its line break.
    bytes: usize,
    /// The number of arguments after the current one.
    arguments: usize,
}

/// The parser of one connection.
#[derive(Debug, Default)]
pub(crate) struct RequestParser {
    progress: Progress,
    spans: Vec<Span>,
    skipped: Option<SkippedCommand>,
}

impl RequestParser {
    /// Parses the command at the start of `input`, and returns its length once it is complete. Until then, each call
    /// must pass the same bytes again, followed by any new ones. An inline command is unquoted in place.
    ///
    /// An oversized command is returned in pieces that have no arguments. Call [`take_refusal`](Self::take_refusal) after
    /// each.
    pub(crate) fn parse(
        &mut self,
        input: &mut [u8],
        limits: RequestLimits,
    ) -> Result<Option<usize>, CommandError> {
        if self.progress.position == 0 {
            self.spans.clear();
            self.spans.shrink_to(KEPT_SPANS);
        }
        let allowed = input.len().min(limits.command_bytes);
        let input = &mut input[..allowed];
        let mut length = match input.first() {
            None => return Ok(None),
            Some(_) if self.skipped.is_some() => self.skip(input)?,
            Some(b'*') => self.parse_array(input, limits)?,
            Some(_) => self.parse_inline(input)?,
        };
        if length.is_none() && allowed == limits.command_bytes {
            if self.progress.count.is_none() || !limits.is_authenticated {
                let problem = if input[0] == b'*' { "too big request" } else { "too big inline request" };
                return Err(limits.command_too_large(problem));
            }
            // The limit falls within the header of an argument.
            length = Some(self.start_skipping(limits.refusal(), limits)?);
        }
        if length.is_some() {
            self.progress = Progress::default();
        }
        Ok(length)
    }

    /// Returns the arguments of the command that was just parsed. An empty line or array has none.
    pub(crate) fn args<'a>(&'a self, command: &'a [u8]) -> Args<'a> {
        Args { bytes: command, spans: &self.spans }
    }

    #[cfg(test)]
    pub(super) fn is_skipping(&self) -> bool {
        self.skipped.is_some()
    }

    /// Returns the error for an oversized command, once its last piece has been parsed.
    pub(crate) fn take_refusal(&mut self) -> Option<CommandError> {
        self.skipped.take_if(|rest| rest.bytes == 0 && rest.arguments == 0).map(|rest| rest.error)
    }

    /// Gives up the current array, and returns the length of its first piece. Before authentication, it fails instead.
    fn start_skipping(&mut self, error: CommandError, limits: RequestLimits) -> Result<usize, CommandError> {
        if !limits.is_authenticated {
            return Err(error);
        }
        let Progress { position, count, length, .. } = self.progress;
        let arguments = count.map_or(0, |count| count - self.spans.len() - usize::from(length.is_some()));
        self.skipped =
            Some(SkippedCommand { error, bytes: length.map_or(0, |length| length + 2), arguments });
        self.spans.clear();
        Ok(position)
    }

    /// Returns the length of the next piece of an oversized command: a part of an argument, or the header of one.
    fn skip(&mut self, input: &[u8]) -> Result<Option<usize>, CommandError> {
        if let Some(rest) = self.skipped.as_mut().filter(|rest| rest.bytes > 0) {
            // Without the line break, the length was wrong, and the rest of the value would be taken for commands.
            let length = match (rest.bytes, input[0]) {
                (2, b'\r') | (1, b'\n') => 1,
                (1 | 2, _) => return Err(INVALID_LENGTH),
                (bytes, _) => (bytes - 2).min(input.len()),
            };
            rest.bytes -= length;
            return Ok(Some(length));
        }
        let Some(length) = self.parse_length(input)? else { return Ok(None) };
        if let Some(rest) = &mut self.skipped {
            (rest.bytes, rest.arguments) = (length + 2, rest.arguments.saturating_sub(1));
        }
        Ok(Some(self.progress.position))
    }

    /// Returns the bytes that the parser has allocated.
    pub(crate) fn memory(&self) -> usize {
        self.spans.capacity() * size_of::<Span>()
    }

    fn parse_inline(&mut self, input: &mut [u8]) -> Result<Option<usize>, CommandError> {
        let Some(end) = self.find_line_end(input, b'\n', "too big inline request")? else { return Ok(None) };
        split_words(&mut input[..end], &mut self.spans)
            .ok_or_else(|| protocol_error("unbalanced quotes in request"))?;
        Ok(Some(end + 1))
    }

    fn parse_array(&mut self, input: &[u8], limits: RequestLimits) -> Result<Option<usize>, CommandError> {
        if self.progress.count.is_none() {
            let Some(count) = self.parse_header(input, "too big mbulk count string", INVALID_COUNT)? else {
                return Ok(None);
            };
            // Redis skips an array with a negative count, like an empty one.
            let count = i32::try_from(count.max(0)).map_err(|_| INVALID_COUNT)?.unsigned_abs() as usize;
            self.progress.count = Some(count);
            if let Err(error) = limits.check_count(count) {
                return self.start_skipping(error, limits).map(Some);
            }
        }
        while Some(self.spans.len()) != self.progress.count {
            let Some(length) = self.parse_length(input)? else { return Ok(None) };
            if let Err(error) = limits.check_argument(self.progress.position, length) {
                return self.start_skipping(error, limits).map(Some);
            }
            let (start, end) = (self.progress.position, self.progress.position + length);
            let Some(terminator) = input.get(end..end + 2) else { return Ok(None) };
            if terminator != b"\r\n" {
                return Err(INVALID_LENGTH);
            }
            self.spans.push(Span::new(start..end));
            (self.progress.position, self.progress.length) = (end + 2, None);
        }
        Ok(Some(self.progress.position))
    }

    /// Returns the length of the current argument, once its header has arrived.
    fn parse_length(&mut self, input: &[u8]) -> Result<Option<usize>, CommandError> {
        if self.progress.length.is_some() {
            return Ok(self.progress.length);
        }
        match input.get(self.progress.position) {
            None => return Ok(None),
            Some(b'$') => {}
            Some(other) => {
                return Err(CommandError::quoting("Protocol error: expected '$', got ", &[*other], ""));
            }
        }
        let Some(length) = self.parse_header(input, "too big bulk count string", INVALID_LENGTH)? else {
            return Ok(None);
        };
        let length = usize::try_from(length).ok().filter(|length| *length <= MAX_REDIS_BULK_BYTES);
        self.progress.length = Some(length.ok_or(INVALID_LENGTH)?);
        Ok(length)
    }

    /// Parses a line such as `*3` or `$5`, and returns its number. Most numbers have one or two digits.
    #[inline]
    fn parse_header(
        &mut self,
        input: &[u8],
        too_long: &str,
        invalid: CommandError,
    ) -> Result<Option<i64>, CommandError> {
        let (number, line_bytes) = match input[self.progress.position..] {
            [_, ones @ b'0'..=b'9', b'\r', b'\n', ..] => (ones - b'0', 4),
            [_, tens @ b'1'..=b'9', ones @ b'0'..=b'9', b'\r', b'\n', ..] => {
                ((tens - b'0') * 10 + (ones - b'0'), 5)
            }
            _ => return self.parse_any_header(input, too_long, invalid),
        };
        self.progress.position += line_bytes;
        Ok(Some(number.into()))
    }

    fn parse_any_header(
        &mut self,
        input: &[u8],
        too_long: &str,
        invalid: CommandError,
    ) -> Result<Option<i64>, CommandError> {
        let Some(end) = self.find_line_end(input, b'\r', too_long)? else { return Ok(None) };
        match input[end..] {
            [b'\r'] => Ok(None),
            [b'\r', b'\n', ..] => {
                let number = parse_integer(&input[self.progress.position + 1..end]).ok_or(invalid)?;
                self.progress.position = end + 2;
                Ok(Some(number))
            }
            _ => Err(invalid),
        }
    }

    /// Returns the position of the first `terminator` or line feed in the current line.
    fn find_line_end(
        &mut self,
        input: &[u8],
        terminator: u8,
        too_long: &str,
    ) -> Result<Option<usize>, CommandError> {
        let Progress { position, searched, .. } = &mut self.progress;
        let (from, to) = ((*searched).max(*position), input.len().min(*position + MAX_LINE_BYTES));
        let end = input[from..to].iter().position(|byte| *byte == terminator || *byte == b'\n');
        *searched = end.map_or(to, |end| from + end);
        match end {
            Some(_) => Ok(Some(*searched)),
            None if to - *position == MAX_LINE_BYTES => Err(protocol_error(too_long)),
            None => Ok(None),
        }
    }
}
