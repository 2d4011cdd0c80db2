//! [`SourceError`]: why a run of a source ended.

use tidewire_core::error::{Error, ErrorKind};

/// The category of a [`SourceError`], which determines what happens next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SourceErrorKind {
    /// The fault may pass. The source runs again after a backoff.
    Retry,
    /// The fault needs an operator. The source stops until it is resumed or reset, or the site restarts.
    Halt,
}

/// An error from a source. Its message should say what failed and what to do, and must not contain secrets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct SourceError {
    kind: SourceErrorKind,
    message: String,
}

impl SourceError {
    /// Creates the error for a fault that may pass, such as a lost connection.
    pub fn retry(message: impl Into<String>) -> Self {
        Self { kind: SourceErrorKind::Retry, message: message.into() }
    }

    /// Creates the error for a fault that needs an operator, such as a position that the other system no longer has.
    pub fn halt(message: impl Into<String>) -> Self {
        Self { kind: SourceErrorKind::Halt, message: message.into() }
    }

    /// Returns the kind of the error.
    pub fn kind(&self) -> SourceErrorKind {
        self.kind
    }

    /// Returns whether the source runs again by itself after this error.
    pub fn is_retryable(&self) -> bool {
        self.kind == SourceErrorKind::Retry
    }
}

/// `Busy` and `Unavailable` are retried. All other kinds halt the source.
impl From<Error> for SourceError {
    fn from(error: Error) -> Self {
        match error.kind() {
            ErrorKind::Busy | ErrorKind::Unavailable => Self::retry(error.to_string()),
            _ => Self::halt(error.to_string()),
        }
    }
}

impl From<SourceError> for Error {
    fn from(error: SourceError) -> Self {
        let kind = if error.is_retryable() { ErrorKind::Unavailable } else { ErrorKind::Refused };
        Self::new(kind, error.message)
    }
}
