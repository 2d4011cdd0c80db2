//! Finds the header of a CSV file and its separator, by looking for the name of the key column. Does no I/O.

use std::cmp::Reverse;

use super::CsvArgs;
use super::rows::{CsvRow, RowReader, count_lines};
use crate::file_form::container_of;

/// The size of the start of a file in which the header has to be.
pub(super) const SAMPLE_BYTES: u64 = 1024 * 1024;
/// The number of lines that are searched, not counting empty ones.
const SEARCHED_LINES: usize = 100;
const SEPARATORS: &[u8] = b",;\t|";
/// The maximum length of a list of columns in a message.
const LISTED_CHARS: usize = 300;

/// One way to read a line as the header.
#[derive(Clone)]
pub(super) struct HeaderCandidate {
    pub(super) line: u64,
    pub(super) offset: usize,
    pub(super) separator: u8,
    width: usize,
    /// The number of cells that are not empty.
    names: usize,
    has_key: bool,
    follows_gap: bool,
    is_padded: bool,
    listing: String,
}

/// Returns the form in which the names of columns are compared.
pub(super) fn folded(name: &[u8]) -> String {
    let is_decoration = |c: char| c.is_whitespace() || matches!(c, '\u{feff}' | '"');
    String::from_utf8_lossy(name).trim_matches(is_decoration).to_lowercase()
}

/// Lists the names of columns for a message.
pub(super) fn listing(names: &[String]) -> String {
    names.join(", ").chars().take(LISTED_CHARS).collect()
}

pub(super) fn find_header(sample: &[u8], args: &CsvArgs) -> Result<HeaderCandidate, String> {
    let key = args.key_column.first().map_or("", String::as_str);
    let (all, malformed) = candidates(sample, &folded(key.as_bytes()), args);
    let with_key = || all.iter().filter(|candidate| candidate.has_key);
    // A line with one name is the header only in a file with one column. Otherwise it is a title, such as "Customer".
    let first =
        with_key().min_by_key(|candidate| (candidate.names == 1, candidate.line, Reverse(candidate.width)));
    let Some(first) = first else {
        return Err(other_format(sample)
            .map(str::to_owned)
            .or(malformed)
            .unwrap_or_else(|| missing_key(&all, key)));
    };
    for other in with_key().filter(|other| other.names > 1 && other.listing != first.listing) {
        if other.line == first.line {
            let [one, another] = [first, other].map(|candidate| char::from(candidate.separator));
            return Err(format!(
                "line {}: both {one:?} and {another:?} could separate the columns; choose one with --separator",
                first.line
            ));
        }
        // The first line may be a note such as "Sorted by,id", or the second a row that happens to contain "id".
        if other.names > first.names || other.follows_gap {
            return Err(format!(
                "line {} and line {} both name the column {key:?}, so either could be the header; choose one with --header-line",
                first.line, other.line
            ));
        }
    }
    Ok(first.clone())
}

/// Returns a header for a file that has none, and the separator of its first row.
pub(super) fn supply_header(sample: &[u8], args: &CsvArgs) -> Result<(CsvRow, u8), String> {
    // A cell may contain zero bytes, but two in the first four bytes are UTF-16 or UTF-32, whatever the separator.
    let is_wide = sample.iter().take(4).filter(|byte| **byte == 0).count() >= 2;
    if let Some(problem) = other_format(sample).filter(|_| args.separator.is_none() || is_wide) {
        return Err(problem.to_owned());
    }
    let (all, malformed) = candidates(sample, "", args);
    let first = all.first().ok_or_else(|| malformed.unwrap_or_else(|| "the file is empty".to_owned()))?;
    let split: Vec<_> = all.iter().filter(|other| other.line == first.line && other.width > 1).collect();
    let chosen = match split[..] {
        [only] => only,
        [] if args.separator.is_some() || all.iter().all(|other| other.width == 1) => first,
        _ => {
            return Err(format!(
                "line {}: it does not show which character separates the columns; choose one with --separator, or \
                 remove the line if it is a title",
                first.line
            ));
        }
    };
    let numbered = || (1..=chosen.width).map(|number| format!("column_{number}")).collect();
    let names: Vec<String> = if args.columns.is_empty() { numbered() } else { args.columns.clone() };
    // The header decides whether spaces around cells are data, so it gets the spacing of the first row.
    let space = if chosen.is_padded { " " } else { "" };
    let cells = names.iter().map(|name| format!("{space}{}", name.trim())).collect();
    Ok((CsvRow { cells, quoted: vec![false; names.len()], ..CsvRow::default() }, chosen.separator))
}

/// Reads each of the first lines with each separator. Also reports a line that mentions the key but has broken quotes.
fn candidates(sample: &[u8], key: &str, args: &CsvArgs) -> (Vec<HeaderCandidate>, Option<String>) {
    let separators = if args.separator.is_some() { args.separator.as_slice() } else { SEPARATORS };
    let (mut found, mut malformed) = (Vec::new(), None);
    let (mut end, mut next_line, mut previous_line, mut searched) = (0, 1, 0, 0);
    for text in sample.split_inclusive(|byte| b"\r\n".contains(byte)) {
        let line = next_line;
        next_line += count_lines(text, sample[..end].ends_with(b"\r"));
        end += text.len();
        let is_blank = text.iter().all(|byte| byte.is_ascii_whitespace() || separators.contains(byte));
        if is_blank || args.header_line.is_some_and(|wanted| wanted != line) {
            continue;
        }
        let (offset, follows_gap) =
            (end - text.len(), std::mem::replace(&mut previous_line, line) + 1 < line);
        let (before, mut cause) = (found.len(), None);
        for &separator in separators {
            let mut rows = RowReader::new(&sample[offset..], separator, line, !args.no_quoting);
            if let Err(problem) = rows.advance() {
                cause = Some(problem.cause);
                continue;
            }
            let names: Vec<String> =
                rows.row.cells.iter().map(folded).filter(|name| !name.is_empty()).collect();
            found.push(HeaderCandidate {
                line,
                offset,
                separator,
                width: rows.row.cells.len(),
                names: names.len(),
                has_key: names.iter().any(|name| name == key),
                follows_gap,
                is_padded: rows.row.is_padded(rows.row.cells.len()),
                listing: listing(&names),
            });
        }
        if found[before..].iter().all(|candidate| candidate.width == 1) && folded(text).contains(key) {
            malformed = malformed.or(cause.map(|cause| format!("line {line}: {cause}")));
        }
        searched += 1;
        if searched == SEARCHED_LINES {
            break;
        }
    }
    (found, malformed)
}

fn other_format(sample: &[u8]) -> Option<&'static str> {
    if sample.starts_with(b"PK\x03\x04") || sample.starts_with(b"\xd0\xcf\x11\xe0") {
        Some("the file is a spreadsheet or a zip archive; save the sheet as CSV, or extract the file")
    } else if sample.starts_with(b"{") {
        Some("the file looks like JSON, but --key-column is for CSV; remove the option")
    } else {
        let binary = "the file is not text; if it is UTF-16 without a byte order mark, add --encoding utf-16le or \
                      utf-16be, and if it is UTF-32, save it as UTF-8";
        container_of(sample).or(sample.contains(&0).then_some(binary))
    }
}

fn missing_key(candidates: &[HeaderCandidate], key: &str) -> String {
    let likeliest = candidates.iter().min_by_key(|candidate| Reverse(candidate.names));
    let Some(HeaderCandidate { line, listing, .. }) = likeliest else {
        return format!(
            "the header is empty or missing; the file needs a line that names the column {key:?}"
        );
    };
    let advice = if listing.contains(char::REPLACEMENT_CHARACTER) {
        "it is not UTF-8 text, so name its encoding, for example with --encoding windows-1252"
    } else {
        "check --key-column, which takes one name each time, or give --no-header, --separator or --header-line"
    };
    format!("no header names the column {key:?}; line {line} has: {listing}; {advice}")
}
