//! [`StoreError`], the error of a request to a store.

use tidewire_core::error::{Error, ErrorKind};

/// The category of a [`StoreError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StoreErrorKind {
    /// The store could not be reached, did not respond in time, or reported a temporary failure.
    Unavailable,
    /// The store has no space left, or a quota is used up.
    Full,
    /// The store rejected the credentials, or they do not allow the request.
    Denied,
    /// The request or the store's settings are invalid. For example, the bucket does not exist.
    Invalid,
}

/// An error from a [`Store`](super::Store).
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct StoreError {
    kind: StoreErrorKind,
    message: String,
}

impl StoreError {
    /// Creates an error. `message` should say which request failed and why, and must not contain secrets.
    pub fn new(kind: StoreErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }

    /// Returns the kind of the error.
    pub fn kind(&self) -> StoreErrorKind {
        self.kind
    }
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        let kind = match error.kind {
            StoreErrorKind::Unavailable | StoreErrorKind::Full => ErrorKind::Unavailable,
            StoreErrorKind::Denied => ErrorKind::Refused,
            StoreErrorKind::Invalid => ErrorKind::Invalid,
        };
        Self::new(kind, error.message)
    }
}
