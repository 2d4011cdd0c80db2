//! [`ConfigError`]: the errors of a configuration, one [`Problem`] for each broken rule.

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
            write!(f, "{}: ", self.key)?;
        }
        f.write_str(&self.message)
    }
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
