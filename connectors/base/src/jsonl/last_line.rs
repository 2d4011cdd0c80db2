//! Repairs the last line of a file before a sink appends to it.
//!
//! The line break may be missing because a crash interrupted the sink, or because another program's content ends that
//! way. The sink's own torn line is removed, and any other line is completed. Nothing else records how far the sink
//! got, so the bytes must decide:
//!
//! - A line of the sink is a complete JSON object with a known prefix and no spaces, such as `{"tree":"NAME","key`. A
//!   line that has this prefix but ends early is torn. It was never durable, so it will be written again.
//! - A torn line that is shorter than the prefix is also removed. The next line starts with the same bytes, so they are
//!   restored even if another program wrote them.
//! - After a power failure, a file may end in zero bytes where data was never written. They are removed if they follow
//!   a line of the sink. The sink's lines never contain a zero byte.
//!
//! Anything else is kept and gets a line break. The same applies to every line in a file that the sink has not written
//! to before, because a removed line would not be written again.

use std::io;

use bytes::Bytes;
use serde::de::IgnoredAny;
use tidewire_core::disk::DiskFile;
use tidewire_core::limits::MAX_RECORD_BYTES_CEILING;

/// The chunk size for searching backwards for the start of a line.
const PIECE: u64 = 64 * 1024;
/// An upper bound on the length of a sink's line. JSON escapes a byte as at most six, and the other fields are short.
const LONGEST: u64 = 7 * MAX_RECORD_BYTES_CEILING as u64;

/// The text with which a sink's changes start, and the text with which its `resolved` marks start.
pub(super) type LinePrefixes = [Bytes; 2];

/// Makes the file end with a complete line. A torn line that has one of `prefixes` is removed, and any other line is
/// completed. If `prefixes` is `None`, nothing is removed.
pub(super) fn mend(file: &dyn DiskFile, prefixes: Option<&LinePrefixes>) -> io::Result<()> {
    let Some([change, mark]) = prefixes else { return finish(file) };
    let end = file.len()?;
    let torn = match line_before(file, end)? {
        Some(start)
            if start < end && (is_torn(file, start, end, change)? || is_torn(file, start, end, mark)?) =>
        {
            Some(start)
        }
        _ => None,
    };
    match torn {
        Some(start) => file.set_len(start),
        None => finish(file),
    }
}

/// Completes the last line with a line break if it lacks one.
pub(super) fn finish(file: &dyn DiskFile) -> io::Result<()> {
    let end = file.len()?;
    if end == 0 || read(file, end - 1, end)? == b"\n" {
        return Ok(());
    }
    file.append(b"\n").map(drop)
}

/// Whether the last line of the file has one of `prefixes`.
pub(super) fn is_of(file: &dyn DiskFile, prefixes: &LinePrefixes) -> io::Result<bool> {
    let end = file.len()?;
    let Some(start) = line_before(file, end.saturating_sub(1))? else { return Ok(false) };
    let longest = prefixes.iter().map(Bytes::len).max().unwrap_or_default();
    let line = read(file, start, end.min(start + longest as u64))?;
    Ok(prefixes.iter().any(|prefix| line.starts_with(prefix)))
}

fn is_torn(file: &dyn DiskFile, start: u64, end: u64, beginning: &[u8]) -> io::Result<bool> {
    let first = |start: u64, end: u64| read(file, start, end.min(start + beginning.len() as u64));
    if beginning.starts_with(&first(start, end)?) {
        let line = read(file, start, end)?;
        return Ok(line.contains(&0) || ends_early(line));
    }
    if start == 0 || read(file, start, end)?.iter().any(|byte| *byte != 0) {
        return Ok(false);
    }
    match line_before(file, start - 1)? {
        Some(before) => Ok(first(before, start - 1)? == beginning),
        None => Ok(false),
    }
}

/// Whether `line` is the beginning of a JSON object.
fn ends_early(mut line: Vec<u8>) -> bool {
    let is_eof = |line: &[u8]| serde_json::from_slice::<IgnoredAny>(line).is_err_and(|error| error.is_eof());
    if is_eof(&line) {
        return true;
    }
    // The parser takes a number that ends early, such as `12.` or `-`, for an invalid one. A digit completes it.
    line.push(b'0');
    is_eof(&line)
}

/// Returns the start of the line that ends at `end`, or `None` if it is longer than any line of a sink.
fn line_before(file: &dyn DiskFile, end: u64) -> io::Result<Option<u64>> {
    let mut at = end;
    while at > 0 {
        if end - at > LONGEST {
            return Ok(None);
        }
        let start = at.saturating_sub(PIECE);
        if let Some(found) = read(file, start, at)?.iter().rposition(|byte| *byte == b'\n') {
            return Ok(Some(start + found as u64 + 1));
        }
        at = start;
    }
    Ok(Some(0))
}

fn read(file: &dyn DiskFile, start: u64, end: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(end - start).map_err(io::Error::other)?];
    let read = file.read_at(&mut bytes, start)?;
    bytes.truncate(read);
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_torn_wherever_it_is_cut_even_within_a_number() {
        let line = r#"{"key":"ä\u001b","a":-12.5e-7,"b":1E+3,"c":true,"d":null}"#.as_bytes();
        for length in 1..line.len() {
            assert!(ends_early(line[..length].to_vec()), "{}", line[..length].escape_ascii());
        }
        assert!(!ends_early(line.to_vec()));
        assert!(!ends_early(br#"{"key":12.x"#.to_vec()));
    }
}
