//! [`ConfigError`]: the errors of a configuration, one [`Problem`] for each broken rule.

use std::borrow::Cow;
use std::fmt;

/// One error in a configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The line number, if the configuration came from a file that contains the key.
    pub line: Option<usize>,
    /// The path of the key, such as `peers[0].url`, or the name of an environment variable.
    pub key: String,
    /// A description of the error: the given value, the allowed values, and how to fix it.
    pub message: String,
}

impl Problem {
    /// Creates a problem without a line number.
    pub fn new(key: impl Into<String>, message: impl Into<String>) -> Self {
        Self { line: None, key: key.into(), message: message.into() }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(line) = self.line {
            write!(f, "line {line}: ")?;
        }
        if !self.key.is_empty() {
            write!(f, "{}: ", without_middle(&self.key))?;
        }
        f.write_str(&without_middle(&self.message))
    }
}

/// Shortens a text that quotes a huge value. Its beginning says what is wrong, and its end has the rule.
fn without_middle(text: &str) -> Cow<'_, str> {
    const KEPT_BYTES: usize = 1_000;
    if text.len() <= 4 * KEPT_BYTES {
        return text.into();
    }
    let (start, end) =
        (text.floor_char_boundary(KEPT_BYTES), text.ceil_char_boundary(text.len() - KEPT_BYTES));
    format!("{}...{}", &text[..start], &text[end..]).into()
}

/// The error for an invalid configuration. It contains at least one [`Problem`] and displays one line for each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    source: Option<String>,
    problems: Vec<Problem>,
}

impl ConfigError {
    /// `Err` if there are problems.
    #[doc(hidden)]
    pub fn unless_empty(problems: Vec<Problem>) -> Result<(), Self> {
        if problems.is_empty() { Ok(()) } else { Err(Self { source: None, problems }) }
    }

    /// Sets the file name that each displayed line starts with.
    #[must_use]
    pub fn in_file(mut self, file: impl Into<String>) -> Self {
        self.source = Some(file.into());
        self
    }

    /// Like [`in_file`](Self::in_file), unless the error is about another file.
    #[cfg(feature = "server")]
    pub(super) fn or_in_file(mut self, file: String) -> Self {
        self.source.get_or_insert(file);
        self
    }

    /// Returns the problems in the order in which they were found.
    pub fn problems(&self) -> &[Problem] {
        &self.problems
    }

    /// Returns one line of text for each problem.
    pub(crate) fn lines(&self) -> impl Iterator<Item = String> {
        let source = self.source.as_ref().map_or_else(String::new, |source| format!("{source}: "));
        self.problems.iter().map(move |problem| format!("{source}{problem}"))
    }
}

impl From<Problem> for ConfigError {
    fn from(problem: Problem) -> Self {
        Self { source: None, problems: vec![problem] }
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.lines().collect::<Vec<_>>().join("\n"))
    }
}

impl std::error::Error for ConfigError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_does_not_repeat_a_huge_value() {
        let message = format!("{:?} is too long: a name has at most 63 characters", "é".repeat(1 << 20));
        let text = Problem { line: None, key: "k".repeat(1 << 20), message }.to_string();
        assert!(text.len() < 5_000 && text.ends_with("at most 63 characters"), "{} bytes", text.len());
    }
}
