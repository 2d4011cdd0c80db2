//! The figures that operators look for first: memory, backups and request latency.

use serde::{Deserialize, Serialize};

/// The memory of the process that runs a site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct MemoryStatus {
    /// The memory in use, in bytes.
    pub used_bytes: u64,
    /// The use at which new values are rejected, or `None` if there is no limit.
    pub limit_bytes: Option<u64>,
}

/// The latest backups of a site, whatever their names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct BackupStatus {
    /// The number of seconds since the last complete backup began, or `None` if there has been none.
    pub age_seconds: Option<u64>,
    /// The number of attempts that have failed since then.
    pub failures: u64,
}

/// How long the reads and writes of the last five minutes took. Requests that wait for new data do not count.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct LatencyStatus {
    /// The number of requests. Redis commands that arrive together count as one.
    pub requests: u64,
    /// The median duration, accurate to 10%.
    pub median_seconds: f64,
    /// The 99th percentile, accurate to 10%.
    pub p99_seconds: f64,
}
