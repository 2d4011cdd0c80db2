//! [`LogBounds`]: the age and size limits of a log. They can change while the tree is open.

use std::time::Duration;

use crate::limits::Limits;

/// The age and size limits of one log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogBounds {
    /// Records older than this may be trimmed even if a consumer still needs them. Zero means no age limit.
    pub wal_retention: Duration,
    /// The size in bytes above which the log raises an alarm. Zero means no size limit.
    pub wal_max_bytes: u64,
}

impl LogBounds {
    /// Returns the default bounds, which `limits` sets for every log.
    pub fn new(limits: &Limits) -> Self {
        Self { wal_retention: limits.wal_retention(), wal_max_bytes: limits.wal_max_bytes() }
    }

    /// Returns the age after which records may be trimmed even if they are needed, or `None` if there is no age limit.
    pub fn age(&self) -> Option<Duration> {
        Some(self.wal_retention).filter(|age| *age > Duration::ZERO)
    }
}
