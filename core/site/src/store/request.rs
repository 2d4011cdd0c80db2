//! [`RequestKind`], and the rule for object names that every store enforces.

use serde::Serialize;

use super::error::{StoreError, StoreErrorKind};

/// The kind of a request, named after its method of [`Store`](super::Store).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RequestKind {
    /// An unconditional write.
    Put,
    /// A conditional write.
    Swap,
    /// A read.
    Get,
    /// A deletion.
    Delete,
    /// A listing.
    List,
}

impl RequestKind {
    /// All kinds, in the order of their declaration.
    pub const ALL: [Self; 5] = [Self::Put, Self::Swap, Self::Get, Self::Delete, Self::List];

    /// Returns the name of the method.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Swap => "swap",
            Self::Get => "get",
            Self::Delete => "delete",
            Self::List => "list",
        }
    }
}

/// Checks that `name` is a valid object name.
///
/// # Errors
/// Returns `Invalid` if a part of the name is empty, is `.` or `..`, or contains a character that is not allowed.
pub fn validate_name(name: &str) -> Result<(), StoreError> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    if name.split('/').all(|part| !matches!(part, "" | "." | "..") && part.bytes().all(is_allowed)) {
        return Ok(());
    }
    let message = format!(
        "{name:?} is not a valid name in a store; use ASCII letters, digits, '-', '_' and '.', with single slashes \
         between the parts"
    );
    Err(StoreError::new(StoreErrorKind::Invalid, message))
}

/// Checks that `prefix` is a valid prefix for a listing.
///
/// # Errors
/// Returns `Invalid` unless the prefix is empty, or is a valid name followed by `/`.
pub fn validate_prefix(prefix: &str) -> Result<(), StoreError> {
    match prefix.strip_suffix('/') {
        Some(name) => validate_name(name),
        None if prefix.is_empty() => Ok(()),
        None => {
            let message = format!("cannot list {prefix:?}: a prefix must end with '/'");
            Err(StoreError::new(StoreErrorKind::Invalid, message))
        }
    }
}
