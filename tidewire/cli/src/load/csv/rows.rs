//! [`RowReader`]: splits CSV text into rows of limited size, and refuses broken quotes.
//!
//! The `csv` crate accepts any input, so one stray quote would join many rows into a cell. Each row is therefore
//! compared with the text that it came from. That text also gives the line numbers, for all three kinds of line ending.

use std::io::{self, Read};

use csv::{ByteRecord, Reader, ReaderBuilder};
use tidewire_core::limits::MAX_RECORD_BYTES_CEILING;

/// The maximum size of a row. The parser takes up to 16 bytes for each empty cell.
pub(super) const ROW_BYTES: usize = MAX_RECORD_BYTES_CEILING;
/// The maximum number of cells in a row. Spreadsheets end at 16,384.
const MAX_CELLS: usize = 100_000;

/// The reason why a row cannot be loaded.
#[derive(Debug)]
pub(in crate::load) struct CsvProblem {
    pub(in crate::load) line: u64,
    pub(in crate::load) cause: String,
}

#[derive(Default)]
pub(super) struct CsvRow {
    /// The line on which the row starts.
    pub(super) line: u64,
    pub(super) cells: ByteRecord,
    /// Whether each cell was in quotes.
    pub(super) quoted: Vec<bool>,
    /// Whether quotes can enclose a cell. Otherwise they are data.
    pub(super) uses_quoting: bool,
}

impl CsvRow {
    /// Returns whether the row has only white space, or the end-of-file character of DOS.
    pub(super) fn is_blank(&self) -> bool {
        matches!(self.cells.as_slice().trim_ascii(), b"" | b"\x1a")
    }

    /// Returns whether every separator between the first `width` cells has a space after it.
    pub(super) fn is_padded(&self, width: usize) -> bool {
        width > 1 && (1..width).all(|index| !self.quoted[index] && self.cells[index].starts_with(b" "))
    }

    /// Walks through the `text` of the row, and checks that every quoted cell ends with its closing quote.
    fn check_quotes(&mut self, mut text: &[u8]) -> Result<(), String> {
        self.quoted.clear();
        for (index, cell) in self.cells.iter().enumerate() {
            self.quoted.push(self.uses_quoting && text.starts_with(b"\""));
            let rest = if self.quoted[index] { after_quoted(text, cell) } else { text.get(cell.len()..) };
            let rest = rest.ok_or_else(|| {
                format!(
                    "the quote that opens cell {} is not closed, or text follows the closing quote; inside quotes, \
                     write a quote as \"\", or add --no-quoting if the file never quotes its cells",
                    index + 1
                )
            })?;
            text = rest.get(1..).unwrap_or_default();
        }
        Ok(())
    }
}

/// Returns the text after a quoted cell. For the cell `a"b`, the text must start with `"a"` and then `"b"`.
fn after_quoted<'a>(text: &'a [u8], cell: &[u8]) -> Option<&'a [u8]> {
    cell.split(|byte| *byte == b'"')
        .try_fold(text, |text, part| text.strip_prefix(b"\"")?.strip_prefix(part)?.strip_prefix(b"\""))
}

/// Counts line endings. `after_return` says whether the byte before `text` was a carriage return.
pub(super) fn count_lines(text: &[u8], after_return: bool) -> u64 {
    let follows_return = |at: usize| at.checked_sub(1).map_or(after_return, |before| text[before] == b'\r');
    memchr::memchr2_iter(b'\r', b'\n', text).filter(|at| text[*at] == b'\r' || !follows_return(*at)).count()
        as u64
}

/// Keeps the text that the parser has read, from the start of the current row.
struct RecordingReader<R> {
    input: R,
    text: Vec<u8>,
    row_start: usize,
}

impl<R: Read> Read for RecordingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.text.drain(..std::mem::take(&mut self.row_start));
        if self.text.len() > ROW_BYTES {
            return Err(io::Error::other(format!(
                "the row is over the limit of {} MiB, probably because a quote is not closed; add --no-quoting if \
                 the file never quotes its cells",
                ROW_BYTES >> 20
            )));
        }
        let length = self.input.read(buffer)?;
        self.text.extend_from_slice(&buffer[..length]);
        Ok(length)
    }
}

pub(super) struct RowReader<R> {
    parser: Reader<RecordingReader<R>>,
    next_line: u64,
    after_return: bool,
    /// The number of bytes up to the end of `row`.
    pub(super) bytes: u64,
    pub(super) row: CsvRow,
}

impl<R: Read> RowReader<R> {
    pub(super) fn new(input: R, separator: u8, first_line: u64, uses_quoting: bool) -> Self {
        let input = RecordingReader { input, text: Vec::new(), row_start: 0 };
        let parser = ReaderBuilder::new()
            .has_headers(false)
            .flexible(true)
            .delimiter(separator)
            .quoting(uses_quoting)
            .from_reader(input);
        let row = CsvRow { uses_quoting, ..CsvRow::default() };
        Self { parser, next_line: first_line, after_return: false, bytes: 0, row }
    }

    /// Reads the next row into `row`. Returns `false` at the end of the input.
    pub(super) fn advance(&mut self) -> Result<bool, CsvProblem> {
        let found = self.parser.read_byte_record(&mut self.row.cells);
        let length = (self.parser.position().byte() - self.bytes) as usize;
        let recorded = self.parser.get_mut();
        let text = &recorded.text[recorded.row_start..][..length];
        let empty_lines = text.iter().take_while(|byte| b"\r\n".contains(byte)).count();
        let line = self.next_line + count_lines(&text[..empty_lines], self.after_return);
        if !found.map_err(|error| CsvProblem { line, cause: format!("it cannot be read: {error}") })? {
            return Ok(false);
        }
        if self.row.cells.len() > MAX_CELLS {
            return Err(CsvProblem {
                line,
                cause: format!("the row is over the limit of {MAX_CELLS} cells"),
            });
        }
        self.row.line = line;
        self.row.check_quotes(&text[empty_lines..]).map_err(|cause| CsvProblem { line, cause })?;
        self.next_line += count_lines(text, self.after_return);
        self.after_return = text.ends_with(b"\r");
        self.bytes += length as u64;
        recorded.row_start += length;
        Ok(true)
    }
}
