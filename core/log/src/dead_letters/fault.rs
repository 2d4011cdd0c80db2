//! [`RecordFault`], which identifies a record that a target rejects and gives the reason.

use std::fmt;

use crate::error::Error;
use crate::id::Dot;

/// An error source that blames one record rather than the target. Retrying the record would fail again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordFault {
    /// The identity of the rejected record.
    pub dot: Dot,
    /// The reason for the rejection.
    pub reason: String,
}

impl RecordFault {
    /// Returns the source of `error` if it is a `RecordFault`.
    pub fn of(error: &Error) -> Option<&Self> {
        std::error::Error::source(error)?.downcast_ref()
    }
}

impl fmt::Display for RecordFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Dot { partition, offset, .. } = self.dot;
        write!(f, "the record at offset {offset} of partition {partition}: {}", self.reason)
    }
}

impl std::error::Error for RecordFault {}
