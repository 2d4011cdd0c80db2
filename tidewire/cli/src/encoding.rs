//! Converts an input to UTF-8 while it is read, and removes its byte order mark.

use std::io::{self, BufRead, Cursor, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};
use encoding_rs_rw::{DecodingReader, MalformedError};

use crate::input;

/// Advice for a JSON file with zero bytes.
pub(crate) const WIDE_TEXT_ADVICE: &str = "if it is UTF-16 without a byte order mark, convert it: iconv -f UTF-16LE -t UTF-8 FILE, or with UTF-16BE if it starts with a zero byte";

/// Names the cause if a line cannot be parsed because of its encoding, which the parser's error would not show.
pub(crate) fn encoding_problem(line: &[u8]) -> Option<&'static str> {
    match str::from_utf8(line) {
        Ok(text) => text.starts_with('\u{feff}').then_some(
            "it starts with a byte order mark, probably because two files were joined; load each file by itself",
        ),
        Err(_) => Some("it is not UTF-8 text; if the file is in Latin-1, convert it: iconv -f latin1 -t utf8 FILE"),
    }
}

/// Opens an input as [`input::open`] does, and decodes it. The length is known only for a plain file in UTF-8.
pub(crate) fn open_text(
    file: &Path,
    declared: Option<&'static Encoding>,
) -> io::Result<(Box<dyn Read + Send>, Option<u64>)> {
    let (input, length) = input::open(file)?;
    let (text, encoding) = decoded(input, declared)?;
    Ok((text, length.filter(|_| encoding == UTF_8)))
}

/// Returns the text of `input`, and the encoding that it had. A byte order mark takes precedence over `declared`.
/// UTF-8 is passed on unchecked, because the caller can say better where it is invalid.
pub(crate) fn decoded<'a>(
    mut input: impl BufRead + Send + 'a,
    declared: Option<&'static Encoding>,
) -> io::Result<(Box<dyn Read + Send + 'a>, &'static Encoding)> {
    let mut start = Vec::new();
    (&mut input).take(3).read_to_end(&mut start)?;
    let (encoding, mark_bytes) = Encoding::for_bom(&start).unwrap_or((declared.unwrap_or(UTF_8), 0));
    let input = Cursor::new(start.split_off(mark_bytes)).chain(input);
    if encoding == UTF_8 {
        return Ok((Box::new(input), encoding));
    }
    let text = DecodingReader::new(input, encoding.new_decoder_without_bom_handling());
    Ok((Box::new(EncodedText { text, encoding }), encoding))
}

/// Names the encoding in the error for malformed text.
struct EncodedText<R> {
    text: DecodingReader<R>,
    encoding: &'static Encoding,
}

impl<R: BufRead> Read for EncodedText<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.text.read(buffer).map_err(|error| match MalformedError::wrapped_in(&error) {
            Some(_) => io::Error::new(error.kind(), format!("it is not valid {} text", self.encoding.name())),
            None => error,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use encoding_rs::WINDOWS_1252;

    use super::*;

    /// Reads one byte at a time, as a slow pipe delivers them.
    fn read(bytes: &[u8], declared: Option<&'static Encoding>) -> Result<String, String> {
        let (text, _) = decoded(BufReader::with_capacity(1, bytes), declared).expect("in memory");
        io::read_to_string(text).map_err(|error| error.to_string())
    }

    #[test]
    fn a_mark_takes_precedence_and_only_the_first_is_removed() {
        let text = "\u{feff}🦀ä\u{fffd}\n".repeat(3);
        let marked = format!("\u{feff}{text}");
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [marked.as_bytes(), &utf16] {
            assert_eq!(read(bytes, Some(WINDOWS_1252)).as_ref(), Ok(&text));
        }
    }

    #[test]
    fn malformed_text_is_refused() {
        for bytes in [&b"\xff\xfea\0b"[..], b"\xff\xfe\0\xd8a\0", b"\xff\xfea\0\0\xdc", b"\xff\xfea\0\0\xd8"]
        {
            assert_eq!(read(bytes, None), Err("it is not valid UTF-16LE text".to_owned()));
        }
    }
}
