//! Splits an inline command, which is one line of words as typed in a terminal.
//!
//! Double quotes allow the escapes `\n`, `\r`, `\t`, `\b`, `\a` and `\xHH`. Single quotes allow only `\'`. A quote may
//! open in the middle of a word, but must close at its end.

use super::args::Span;

/// Unquotes the words of a line in place and appends their positions. Returns `None` if the quotes are unbalanced.
pub(super) fn split_words(line: &mut [u8], spans: &mut Vec<Span>) -> Option<()> {
    let mut read = 0;
    loop {
        while line.get(read).copied().is_some_and(is_space) {
            read += 1;
        }
        if read == line.len() {
            return Some(());
        }
        let start = read;
        while line.get(read).is_some_and(|byte| !b" \t\r\"'".contains(byte)) {
            read += 1;
        }
        let mut end = read;
        if let Some(&quote @ (b'"' | b'\'')) = line.get(read) {
            read += 1;
            // Unquoting only shortens the text, so `end` never overtakes `read`.
            while *line.get(read)? != quote {
                let (byte, length) = unescape(&line[read..], quote);
                line[end] = byte;
                (end, read) = (end + 1, read + length);
            }
            read += 1;
            if !line.get(read).copied().is_none_or(is_space) {
                return None;
            }
        }
        spans.push(Span::new(start..end));
    }
}

fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

/// Returns the first byte that a nonempty quoted text stands for, and the length of its notation.
fn unescape(text: &[u8], quote: u8) -> (u8, usize) {
    let hex = |digit: u8| char::from(digit).to_digit(16).unwrap_or(0) as u8;
    match (quote, text) {
        (b'\'', [b'\\', b'\'', ..]) => (b'\'', 2),
        (b'"', [b'\\', b'x', high, low, ..]) if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() => {
            (hex(*high) * 16 + hex(*low), 4)
        }
        (b'"', [b'\\', escaped, ..]) => {
            let byte = match *escaped {
                b'n' => b'\n',
                b'r' => b'\r',
                b't' => b'\t',
                b'b' => 0x08,
                b'a' => 0x07,
                other => other,
            };
            (byte, 2)
        }
        _ => (text[0], 1),
    }
}
