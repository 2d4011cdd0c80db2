//! [`OperationError`]: the reason why one operation of a transaction failed.

use crate::error::{Error, ErrorKind};
use crate::tree::store::ValueType;

/// The reason why an operation of a [`Transaction`](crate::tree::Transaction) failed. The operation changed nothing.
#[derive(Clone, Debug, thiserror::Error)]
pub enum OperationError {
    /// The key holds a value of another type, which is given here.
    #[error("the key holds a value of type {}; delete it to use it for another type", .0.name())]
    WrongType(ValueType),
    /// The value is not a 64-bit integer.
    #[error("the value is not a 64-bit integer in decimal form")]
    NotAnInteger,
    /// The value or the argument is not a number.
    #[error("the value is not a number")]
    NotAFloat,
    /// The result would exceed 64 bits, or be an infinite counter or NaN.
    #[error("the result would be out of range")]
    Overflow,
    /// A key, a value or the whole transaction exceeds a limit.
    #[error(transparent)]
    TooLarge(Error),
    /// The operation would add data while memory is full.
    #[error(transparent)]
    OutOfMemory(Error),
    /// Any other reason, such as an empty key or a key outside this site's interest.
    #[error(transparent)]
    Rejected(Error),
}

impl From<Error> for OperationError {
    fn from(error: Error) -> Self {
        match error.kind() {
            ErrorKind::TooLarge => Self::TooLarge(error),
            _ if error.is_memory_full() => Self::OutOfMemory(error),
            _ => Self::Rejected(error),
        }
    }
}

impl From<OperationError> for Error {
    fn from(error: OperationError) -> Self {
        use OperationError::{NotAFloat, NotAnInteger, OutOfMemory, Overflow, Rejected, TooLarge, WrongType};
        match error {
            TooLarge(error) | OutOfMemory(error) | Rejected(error) => error,
            WrongType(_) => Self::new(ErrorKind::Conflict, error.to_string()),
            NotAnInteger | NotAFloat | Overflow => Self::new(ErrorKind::Invalid, error.to_string()),
        }
    }
}

/// Returns the error for a key with a contribution that this version cannot read.
pub(super) fn unknown_kind() -> Error {
    let message = "a newer version of Tidewire wrote a part of this value; upgrade this site to read it";
    Error::new(ErrorKind::Conflict, message)
}
