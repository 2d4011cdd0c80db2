//! [`InvalidSettings`]: the error for wrong settings of a connector, one entry for each broken rule.

use std::fmt;

use tidewire_core::error::{Error, ErrorKind, SinkError, SinkErrorKind};

/// The error for invalid connector settings. It contains at least one problem, and displays all of them on one line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidSettings(Vec<(String, String)>);

impl InvalidSettings {
    /// Returns `Ok` if `problems` is empty.
    ///
    /// Each problem is a key and a message. The message should state the given value, the allowed values and how to fix
    /// it.
    ///
    /// # Errors
    /// Returns the problems if there are any.
    pub fn unless_empty(problems: Vec<(String, String)>) -> Result<(), Self> {
        if problems.is_empty() { Ok(()) } else { Err(Self(problems)) }
    }

    /// Creates an error with one problem that is not tied to a key, such as settings that cannot be parsed.
    pub fn form(message: impl Into<String>) -> Self {
        Self(vec![(String::new(), message.into())])
    }

    /// Returns the key and message of each problem.
    pub fn problems(&self) -> &[(String, String)] {
        &self.0
    }
}

impl fmt::Display for InvalidSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (key, message)) in self.0.iter().enumerate() {
            let gap = if index > 0 { "; " } else { "" };
            let colon = if key.is_empty() { "" } else { ": " };
            write!(f, "{gap}{key}{colon}{message}")?;
        }
        Ok(())
    }
}

impl std::error::Error for InvalidSettings {}

impl From<InvalidSettings> for SinkError {
    fn from(invalid: InvalidSettings) -> Self {
        Self::new(SinkErrorKind::Config, invalid.to_string())
    }
}

impl From<InvalidSettings> for Error {
    fn from(invalid: InvalidSettings) -> Self {
        Self::new(ErrorKind::Invalid, invalid.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_problems_are_told_on_one_line() {
        let problems = [("path", "is empty"), ("", "odd")].map(|(key, said)| (key.into(), said.into()));
        let invalid = InvalidSettings::unless_empty(problems.into()).expect_err("two");
        assert_eq!(SinkError::from(invalid).to_string(), "path: is empty; odd");
        assert_eq!(InvalidSettings::unless_empty(Vec::new()), Ok(()));
    }
}
