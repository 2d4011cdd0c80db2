//! Reads a CSV file for `load --key-column`.
//!
//! `header` finds the header and the separator, `rows` splits the text, and `columns` makes a key and a value of each
//! row. A file that can be read in two ways is refused, because a wrong guess would store wrong data unnoticed.

mod columns;
mod header;
mod rows;
#[cfg(test)]
mod tests;

use std::io::{Cursor, Read};

use clap::Args;
use encoding_rs::Encoding;

use self::columns::{CellType, ColumnLayout, parse_column_type};
use self::header::{SAMPLE_BYTES, find_header, supply_header};
use self::rows::{CsvProblem, RowReader, count_lines};

#[derive(Debug, Args)]
#[command(next_help_heading = "CSV")]
pub(super) struct CsvArgs {
    /// Read the file as CSV, and store each row as a JSON object under the key in this column. Repeat it to join
    /// several columns with slashes
    #[arg(long, value_name = "NAME")]
    pub(super) key_column: Vec<String>,
    /// Store only the text of this column instead of a JSON object
    #[arg(long, value_name = "NAME", requires = "key_column")]
    value_column: Option<String>,
    /// Store a column as integer, number, boolean or json instead of text; may be repeated
    #[arg(long, value_name = "NAME=TYPE", value_parser = parse_column_type, requires = "key_column", conflicts_with = "value_column")]
    column_type: Vec<(String, CellType)>,
    /// The character between cells. Commas, semicolons, tabs and vertical bars are recognized without this option
    #[arg(long, value_name = "CHARACTER", value_parser = parse_separator, requires = "key_column")]
    separator: Option<u8>,
    /// The encoding of a file that is not UTF-8 and has no byte order mark, such as windows-1252 or utf-16le
    #[arg(long, value_name = "NAME", value_parser = parse_encoding, requires = "key_column")]
    pub(super) encoding: Option<&'static Encoding>,
    /// The line with the names of the columns; by default, the one that names the key column
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..), requires = "key_column")]
    header_line: Option<u64>,
    /// The file has no header. Other options refer to columns by number, counting from 1
    #[arg(long, requires = "key_column", conflicts_with = "header_line")]
    no_header: bool,
    /// The names of the columns of a file without a header, separated by commas
    #[arg(
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        requires = "key_column",
        conflicts_with = "header_line"
    )]
    columns: Vec<String>,
    /// Treat cells that are missing at the end of a row as empty
    #[arg(long, requires = "key_column")]
    allow_short_rows: bool,
    /// Store unquoted cells with exactly this text as null. The text may be empty, as in exports from PostgreSQL
    #[arg(long, value_name = "TEXT", requires = "key_column", conflicts_with = "value_column")]
    null: Option<String>,
    /// Treat quotes as ordinary text, for files that never quote their cells
    #[arg(long, requires = "key_column")]
    no_quoting: bool,
}

impl CsvArgs {
    fn has_header(&self) -> bool {
        !self.no_header && self.columns.is_empty()
    }
}

fn parse_separator(text: &str) -> Result<u8, &'static str> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err("give one ASCII character other than a quote, or the word tab"),
    }
}

fn parse_encoding(name: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(name.as_bytes())
        .ok_or("give a name such as windows-1252, latin2 or shift_jis")
}

/// What a row stores.
#[derive(Debug)]
pub(super) struct CsvEntry {
    /// The line on which the row starts.
    pub(super) line: u64,
    pub(super) key: String,
    pub(super) value: String,
}

/// The entries of a CSV file.
pub(super) struct CsvEntries<'a> {
    rows: RowReader<Box<dyn Read + 'a>>,
    layout: ColumnLayout,
    skipped_title: Option<String>,
    doubtful_header: Option<String>,
    repeated_header: Option<String>,
}

impl<'a> CsvEntries<'a> {
    /// Reads UTF-8 text up to the end of its header.
    pub(super) fn open(mut text: impl Read + 'a, args: &CsvArgs) -> Result<Self, String> {
        let mut sample = Vec::new();
        if let Err(error) = (&mut text).take(SAMPLE_BYTES).read_to_end(&mut sample) {
            return Err(format!("line {}: it cannot be read: {error}", 1 + count_lines(&sample, false)));
        }
        let read = |start: Vec<u8>, separator, line| {
            let rest: Box<dyn Read + 'a> = Box::new(Cursor::new(start).chain(text));
            RowReader::new(rest, separator, line, !args.no_quoting)
        };
        let (mut skipped_title, mut doubtful_header) = (None, None);
        let (layout, rows) = if args.has_header() {
            let header = find_header(&sample, args)?;
            let line = header.line;
            let mut rows = read(sample.split_off(header.offset), header.separator, line);
            let layout = rows
                .advance()
                .map_err(|problem| problem.cause)
                .and_then(|_| ColumnLayout::new(&rows.row, args));
            let layout = layout.map_err(|cause| format!("line {line}: {cause}"))?;
            if args.header_line.is_none() {
                skipped_title = (!sample.trim_ascii().is_empty())
                    .then(|| format!("line {line} is the header, so the text above it was skipped"));
                doubtful_header = layout.has_data_in_header().then(|| {
                    format!(
                        "line {line} looks like data, but was taken for the header and not stored; delete the keys \
                         of this run and load the file again with --no-header, or confirm the header with --header-line {line}"
                    )
                });
            }
            (layout, rows)
        } else {
            let (header, separator) = supply_header(&sample, args)?;
            (ColumnLayout::new(&header, args)?, read(sample, separator, 1))
        };
        Ok(Self { rows, layout, skipped_title, doubtful_header, repeated_header: None })
    }

    /// Returns the next entry whose row starts at `first_line` or later.
    pub(super) fn next(&mut self, first_line: u64) -> Result<Option<CsvEntry>, CsvProblem> {
        while self.rows.advance()? {
            let (row, line) = (&self.rows.row, self.rows.row.line);
            if row.is_blank() {
                continue;
            }
            if self.layout.is_header(row) {
                self.repeated_header.get_or_insert_with(|| {
                    format!("line {line} repeats the header; such lines were skipped")
                });
                continue;
            }
            // A resumed load must judge the width of a row as the first load did.
            let width = self.layout.check_width(row);
            if line < first_line {
                continue;
            }
            let (key, value) =
                width.and_then(|()| self.layout.entry(row)).map_err(|cause| CsvProblem { line, cause })?;
            return Ok(Some(CsvEntry { line, key, value }));
        }
        Ok(None)
    }

    /// Returns the number of bytes that were read, and the line on which the last row starts.
    pub(super) fn progress(&self) -> (u64, u64) {
        (self.rows.bytes, self.rows.row.line)
    }

    /// Says which text of the file has not been stored.
    pub(super) fn warnings(&self) -> impl Iterator<Item = &String> {
        [&self.skipped_title, &self.doubtful_header, &self.repeated_header].into_iter().flatten()
    }
}
