//! Word wrapping and number formats for the output of the demo.

use std::time::Duration;

use indicatif::HumanCount;
use tidewire_cluster::terminal::on_one_line;

/// No line is wider than this, however wide the terminal is.
pub(super) const MAX_WIDTH: usize = 100;
/// With fewer columns than this next to a label, the text is not indented below it.
const MIN_TEXT_WIDTH: usize = 20;

/// Text that is wrapped as a unit. Its further lines are indented by the width of the label.
#[derive(Debug)]
pub(super) struct Paragraph {
    label: String,
    text: String,
}

impl Paragraph {
    pub(super) fn labelled(label: impl Into<String>, text: impl Into<String>) -> Self {
        Self { label: label.into(), text: text.into() }
    }

    pub(super) fn plain(text: impl Into<String>) -> Self {
        Self::labelled("", text)
    }

    pub(super) fn blank() -> Self {
        Self::plain("")
    }

    fn lines(&self, width: usize) -> Vec<String> {
        // Paths and error messages may contain control characters, which must not reach the terminal.
        let text = on_one_line(&self.text);
        let indent = columns(&self.label);
        if indent + MIN_TEXT_WIDTH > width {
            return wrap(&format!("{} {text}", self.label), width);
        }
        let padding = " ".repeat(indent);
        let prefixes = std::iter::once(&self.label).chain(std::iter::repeat(&padding));
        prefixes.zip(wrap(&text, width - indent)).map(|(prefix, line)| format!("{prefix}{line}")).collect()
    }
}

/// Lays out paragraphs in lines of at most `width` columns, each ending with a line break.
pub(super) fn render(paragraphs: &[Paragraph], width: usize) -> String {
    paragraphs.iter().flat_map(|paragraph| paragraph.lines(width)).map(|line| line + "\n").collect()
}

/// Breaks text between words. A word that is wider than a whole line, such as a long path, is split.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let (mut lines, mut line) = (Vec::new(), String::new());
    for word in text.split(' ').filter(|word| !word.is_empty()) {
        if !line.is_empty() {
            if columns(&line) + 1 + columns(word) <= width {
                line.push(' ');
            } else {
                lines.push(std::mem::take(&mut line));
            }
        }
        for character in word.chars() {
            if !line.is_empty() && columns(&line) + columns_of(character) > width {
                lines.push(std::mem::take(&mut line));
            }
            line.push(character);
        }
    }
    lines.push(line);
    lines
}

/// An upper bound on the columns that a terminal needs for the text.
fn columns(text: &str) -> usize {
    text.chars().map(columns_of).sum()
}

/// Double-width characters start at U+1100. Counting every later one as two columns at worst wraps a line early.
fn columns_of(character: char) -> usize {
    if character < '\u{1100}' { 1 } else { 2 }
}

/// A number with thousands separators: `54,000`.
pub(super) fn number(value: u64) -> String {
    HumanCount(value).to_string()
}

/// A number with its noun: `1 write`, `4,000 writes`.
pub(super) fn count(value: u64, noun: &str) -> String {
    format!("{} {noun}{}", number(value), if value == 1 { "" } else { "s" })
}

/// A duration in milliseconds if it is below a second, otherwise in seconds: `1.4 ms`, `2.1 s`.
pub(super) fn duration(value: Duration) -> String {
    let seconds = value.as_secs_f64();
    if seconds < 1.0 { format!("{:.1} ms", seconds * 1_000.0) } else { format!("{seconds:.1} s") }
}

/// Checks that the paragraphs fit narrow and wide terminals, and contain no control characters.
#[cfg(test)]
pub(super) fn assert_fits(paragraphs: &[Paragraph]) {
    for width in [2, 20, 40, 60, 80, MAX_WIDTH] {
        for line in render(paragraphs, width).split('\n') {
            assert!(columns(line) <= width, "wider than {width} columns: {line:?}");
            assert!(!line.contains(char::is_control), "{line:?}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_wraps_between_words_and_is_indented_below_its_label() {
        let paragraph = Paragraph::labelled("ok  ", "one two three four!! five six");
        assert_eq!(
            render(&[paragraph, Paragraph::blank()], 24),
            "ok  one two three four!!\n    five six\n\n"
        );
    }

    #[test]
    fn a_narrow_terminal_gets_no_indentation() {
        assert_eq!(render(&[Paragraph::labelled("  ok  ", "one two three")], 10), "ok one two\nthree\n");
    }

    #[test]
    fn a_long_path_is_split_without_losing_a_character() {
        let path = "/directory".repeat(50);
        let paragraphs = [Paragraph::labelled("  ", path.as_str())];
        assert_fits(&paragraphs);
        assert_eq!(render(&paragraphs, MAX_WIDTH).split_whitespace().collect::<String>(), path);
    }

    #[test]
    fn double_width_characters_take_two_columns() {
        assert_eq!(wrap("日本語のé", 5), ["日本", "語のé"]);
    }

    #[test]
    fn control_characters_are_shown_as_text() {
        assert_eq!(render(&[Paragraph::plain("a\n\u{1b}[2J")], MAX_WIDTH), "a\\n\\u001b[2J\n");
    }

    #[test]
    fn figures_have_separators_and_units() {
        assert_eq!(
            [0, 1, 54_000].map(|value| count(value, "write")),
            ["0 writes", "1 write", "54,000 writes"]
        );
        assert_eq!([1_400, 2_100_000].map(Duration::from_micros).map(duration), ["1.4 ms", "2.1 s"]);
    }
}
