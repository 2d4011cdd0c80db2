//! [`LogBounds`]: the age and size limits of a log, and the pace of its collector. They can change while the tree is open.

use std::time::Duration;

use crate::limits::Limits;

/// The age and size limits of one log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogBounds {
    /// Records older than this may be trimmed even if a consumer still needs them. Zero means no age limit.
    pub wal_retention: Duration,
    /// The size in bytes above which the log raises an alarm. Zero means no size limit.
    pub wal_max_bytes: u64,
    /// Overrides `Limits::gc_floor` for this log. Zero turns automatic passes off.
    pub gc_interval: Option<Duration>,
}

impl LogBounds {
    /// Returns the default bounds, which `limits` sets for every log.
    pub fn new(limits: &Limits) -> Self {
        Self {
            wal_retention: limits.wal_retention(),
            wal_max_bytes: limits.wal_max_bytes(),
            gc_interval: None,
        }
    }

    /// Returns the shortest time between two automatic passes, or `None` if they are turned off.
    pub fn pass_interval(&self, limits: &Limits) -> Option<Duration> {
        Some(self.gc_interval.unwrap_or_else(|| limits.gc_floor())).filter(|interval| !interval.is_zero())
    }

    /// Returns the age after which records may be trimmed even if they are needed, or `None` if there is no age limit.
    pub fn age(&self) -> Option<Duration> {
        Some(self.wal_retention).filter(|age| *age > Duration::ZERO)
    }
}
