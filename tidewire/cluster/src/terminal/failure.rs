//! [`CommandFailure`], the error message and exit code of a failed command.

use std::io;
use std::process::ExitCode;

use tidewire_core::error::{Error, ErrorDetail, ErrorKind};

use super::on_one_line;
use crate::config::ConfigError;

/// The error of a command. The exit code is 1 for a negative result, 2 for a usage or configuration error, and 3 if the
/// server is unreachable or failing.
#[derive(Debug)]
pub struct CommandFailure {
    code: u8,
    too_large: bool,
    missing: bool,
    conflict: bool,
    operation: Option<usize>,
    message: String,
}

impl CommandFailure {
    /// Escapes `message` to one line, since it may quote arbitrary names and responses.
    fn new(code: u8, message: &str) -> Self {
        Self {
            code,
            too_large: false,
            missing: false,
            conflict: false,
            operation: None,
            message: on_one_line(message),
        }
    }

    /// The command ran, but its result is negative.
    pub fn negative(message: impl Into<String>) -> Self {
        Self::new(1, &message.into())
    }

    /// The command or its configuration is wrong.
    pub fn usage(message: impl Into<String>) -> Self {
        Self::new(2, &message.into())
    }

    /// Condenses the error of a command-line parser to one line, without the usage text.
    pub fn of_command_line(message: &str) -> Self {
        let parts: Vec<&str> = message
            .lines()
            .map(|line| line.trim().trim_start_matches("error: "))
            .take_while(|line| !line.starts_with("Usage:"))
            .filter(|line| !line.is_empty() && !line.starts_with("For more information"))
            .collect();
        Self::usage(format!("{}; see `tidewire --help`", parts.join("; ").replace(":; ", ": ")))
    }

    /// The server cannot be reached or fails.
    pub fn server(message: impl Into<String>) -> Self {
        Self::new(3, &message.into())
    }

    /// Creates a failure from an HTTP error status, with the exit code of the matching error kind. Other 4xx statuses
    /// are usage errors, except 408, which may succeed on a retry.
    pub fn status(status: u16, message: impl Into<String>) -> Self {
        let kind = ErrorKind::ALL.iter().find(|kind| kind.http_status() == status);
        let other = match status {
            410 => ErrorDetail::FellOff.exit_code(),
            412 => ErrorDetail::ConditionFailed.exit_code(),
            408 => 3,
            400..500 => 2,
            _ => 3,
        };
        let failure = Self::new(kind.map_or(other, |kind| kind.exit_code()), &message.into());
        Self {
            too_large: kind == Some(&ErrorKind::TooLarge),
            missing: kind == Some(&ErrorKind::NotFound),
            conflict: kind == Some(&ErrorKind::Conflict),
            ..failure
        }
    }

    /// Returns whether the request conflicts with the server's current state.
    pub fn is_conflict(&self) -> bool {
        self.conflict
    }

    /// Returns whether the request was too large, so that a smaller one may succeed.
    pub fn is_too_large(&self) -> bool {
        self.too_large
    }

    /// Returns whether the resource was not found.
    pub fn is_missing(&self) -> bool {
        self.missing
    }

    /// Whether the server cannot be reached or fails, so that the same request may succeed later.
    pub fn is_servers(&self) -> bool {
        self.code == 3
    }

    /// Sets the index of the operation that the server rejected.
    #[must_use]
    pub fn in_operation(self, operation: Option<usize>) -> Self {
        Self { operation, ..self }
    }

    /// Returns the index of the operation that the server rejected, if it named one.
    pub fn operation(&self) -> Option<usize> {
        self.operation
    }

    /// Appends advice to the message.
    #[must_use]
    pub fn with(mut self, advice: &str) -> Self {
        self.message = format!("{}; {advice}", self.message);
        self
    }

    /// Prints the failure and turns it into the process's exit code.
    pub fn into_exit_code(self) -> ExitCode {
        self.report();
        ExitCode::from(self.code)
    }

    /// Prints the failure.
    pub fn report(&self) {
        if !self.message.is_empty() {
            for line in self.message.lines() {
                #[expect(
                    clippy::print_stderr,
                    reason = "the one place where the command line reports failures"
                )]
                {
                    eprintln!("tidewire: {line}");
                }
            }
        }
    }
}

impl std::fmt::Display for CommandFailure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)
    }
}

impl From<Error> for CommandFailure {
    fn from(error: Error) -> Self {
        Self::new(error.exit_code(), &error.to_string())
    }
}

impl From<ConfigError> for CommandFailure {
    fn from(error: ConfigError) -> Self {
        let lines: Vec<String> = error.lines().map(|line| on_one_line(&line)).collect();
        Self { message: lines.join("\n"), ..Self::new(2, "") }
    }
}

impl From<io::Error> for CommandFailure {
    /// Converts an error on stdin or stdout. A closed pipe is not a failure, because its reader wants no more output.
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Self::new(0, "");
        }
        Self::new(2, &format!("standard input or output: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_has_the_exit_code_of_its_kind() {
        for kind in ErrorKind::ALL {
            assert_eq!(
                CommandFailure::status(kind.http_status(), "").code,
                kind.exit_code(),
                "{}",
                kind.name()
            );
        }
        for (status, code) in [(412, 1), (415, 2), (408, 3), (502, 3), (504, 3)] {
            assert_eq!(CommandFailure::status(status, "").code, code, "{status}");
        }
    }

    #[test]
    fn a_closed_pipe_is_no_failure() {
        assert_eq!(CommandFailure::from(io::Error::from(io::ErrorKind::BrokenPipe)).code, 0);
        assert_eq!(CommandFailure::from(io::Error::from(io::ErrorKind::StorageFull)).code, 2);
    }
}
