//! Escapes untrusted text before it is printed to a terminal.
//!
//! Keys, values, file names and server messages can contain bytes that a terminal interprets as commands. Such
//! characters are printed as JSON escapes, such as `\u001b`, so text stays readable and JSON keeps its meaning.
//!
//! Every byte of a scan passes through here, so this must stay in a crate that the release profile optimizes.

use std::io::{self, Write};

/// Escapes all control characters in `text`, including line breaks and tabs.
pub fn on_one_line(text: &str) -> String {
    String::from_utf8_lossy(&bytes_on_one_line(text.as_bytes())).into_owned()
}

/// Like [`on_one_line`], for bytes. Invalid UTF-8 is kept, except for bytes that older terminals treat as control
/// characters.
pub fn bytes_on_one_line(bytes: &[u8]) -> Vec<u8> {
    if are_all(bytes, |byte| matches!(byte, b' '..=b'~')) { bytes.to_vec() } else { shown(bytes, "") }
}

/// Like `Iterator::all`, whose early exit would keep the compiler from checking many bytes at once.
fn are_all(bytes: &[u8], is_plain: impl Fn(u8) -> bool) -> bool {
    bytes.iter().fold(true, |all, byte| all & is_plain(*byte))
}

/// A writer that escapes control characters other than line breaks and tabs. Each write must contain whole characters.
pub struct Printable<'a>(pub &'a mut dyn Write);

impl Write for Printable<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if are_all(bytes, |byte| matches!(byte, b'\n' | b'\t' | b' '..=b'~')) {
            self.0.write_all(bytes)?;
        } else {
            self.0.write_all(&shown(bytes, "\n\t"))?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

fn shown(bytes: &[u8], kept: &str) -> Vec<u8> {
    let mut shown = Vec::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            if is_obeyed(character) && !kept.contains(character) {
                shown.extend_from_slice(escaped(character).as_bytes());
            } else {
                shown.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            }
        }
        for byte in chunk.invalid() {
            match byte {
                0x80..=0x9f => shown.extend_from_slice(format!("\\x{byte:02x}").as_bytes()),
                _ => shown.push(*byte),
            }
        }
    }
    shown
}

/// Whether a terminal does something for a character instead of showing it: control characters, and those that change the
/// direction of the text around them.
fn is_obeyed(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn escaped(character: char) -> String {
    match character {
        '\n' => "\\n".to_owned(),
        '\r' => "\\r".to_owned(),
        '\t' => "\\t".to_owned(),
        other => format!("\\u{:04x}", u32::from(other)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_terminal_obeys_is_shown_and_the_rest_stays() {
        for (text, line) in [
            ("plain ä 🦀 \\n", "plain ä 🦀 \\n"),
            ("a\u{1b}[2Jb\u{7}", "a\\u001b[2Jb\\u0007"),
            ("a\nb\r\tc\0", "a\\nb\\r\\tc\\u0000"),
            ("\u{7f}\u{9b}2J", "\\u007f\\u009b2J"),
            ("\u{202e}txt", "\\u202etxt"),
        ] {
            assert_eq!(on_one_line(text), line);
        }
        assert_eq!(bytes_on_one_line(b"\xff\x9b2J\xc3"), b"\xff\\x9b2J\xc3");
    }

    #[cfg(feature = "json")]
    #[test]
    fn json_stays_the_same_json() {
        let value = serde_json::json!({"key": "a\u{9b}\u{7f}\u{1b}\n\u{202e}ä"});
        let mut line = Vec::new();
        writeln!(Printable(&mut line), "{value}").expect("into memory");
        let text = std::str::from_utf8(&line).expect("text");
        assert!(!text.trim_end().chars().any(is_obeyed), "{text}");
        assert_eq!(serde_json::from_str::<serde_json::Value>(text).expect("json"), value);
    }
}
