//! Marks the first and the last line of a dump, so that `load` notices a dump without its end.
//!
//! The marks are blanks and tabs before the line break. JSON ignores them, so every line remains one record for other
//! tools and for older releases.

use std::io::{self, Write};

const START: &[u8] = b" \t ";
const END: &[u8] = b"\t \t";

/// Adds the marks to the lines that are written to it. Each line break is delayed until more follows.
pub(crate) struct MarkedLines<W> {
    out: W,
    has_started: bool,
    owes_line_break: bool,
}

impl<W: Write> MarkedLines<W> {
    pub(crate) fn new(out: W) -> Self {
        Self { out, has_started: false, owes_line_break: false }
    }

    /// Marks the last line as the end of a complete dump.
    pub(crate) fn finish(mut self) -> io::Result<W> {
        if self.owes_line_break {
            self.out.write_all(END)?;
            self.out.write_all(b"\n")?;
        }
        Ok(self.out)
    }
}

impl<W: Write> Write for MarkedLines<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            if self.owes_line_break {
                self.out.write_all(b"\n")?;
            }
            let line = part.strip_suffix(b"\n");
            self.out.write_all(line.unwrap_or(part))?;
            self.owes_line_break = line.is_some();
            if self.owes_line_break && !std::mem::replace(&mut self.has_started, true) {
                self.out.write_all(START)?;
            }
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Counts the marks in the input of `load`, which may have several dumps, and their lines in any order.
#[derive(Default)]
pub(crate) struct DumpMarks {
    starts: u64,
    ends: u64,
}

impl DumpMarks {
    pub(crate) fn note(&mut self, line: &[u8]) {
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        let before_end = line.strip_suffix(END);
        self.ends += u64::from(before_end.is_some());
        self.starts += u64::from(before_end.unwrap_or(line).ends_with(START));
    }

    /// Returns whether the input has the first line of a dump without its last.
    pub(crate) fn lacks_end(&self) -> bool {
        self.starts > self.ends
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dump(lines: usize) -> String {
        let mut out = MarkedLines::new(Vec::new());
        for number in 0..lines {
            writeln!(out, "{{\"key\":\"{number}\"}}").expect("written");
        }
        String::from_utf8(out.finish().expect("written")).expect("text")
    }

    fn lacks_end(text: &str) -> bool {
        let mut marks = DumpMarks::default();
        text.split_inclusive('\n').for_each(|line| marks.note(line.as_bytes()));
        marks.lacks_end()
    }

    #[test]
    fn only_a_dump_without_its_last_line_lacks_its_end() {
        for count in 0..4 {
            let whole = dump(count);
            let lines: Vec<&str> = whole.split_inclusive('\n').collect();
            assert_eq!(lines.len(), count);
            assert!(lines.iter().all(|line| serde_json::from_str::<serde_json::Value>(line).is_ok()));
            let reversed: String = lines.iter().rev().copied().collect();
            for text in [&whole, &whole.repeat(2), &whole.replace('\n', "\r\n"), &reversed] {
                assert!(!lacks_end(text), "{text:?}");
            }
            for kept in 1..count {
                let cut = lines[..kept].concat();
                assert!(lacks_end(&cut) && lacks_end(&(cut + &whole)), "{kept} of {count}");
                assert!(!lacks_end(&lines[kept..].concat()));
            }
        }
    }
}
