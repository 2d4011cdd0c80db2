//! [`FallOffStatus`]: when the age limit of a log will trim records that a reader still needs.

use serde::{Deserialize, Serialize};

/// A peer, site, sink or named reader that will lose its position in the log unless it catches up.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct FallOffStatus {
    /// The name under which it holds the log, such as `peer us-east` or `sink search`.
    pub consumer: String,
    /// The number of seconds until `wal_retention` allows its position to be trimmed. The next run of the collector after
    /// that time trims it.
    pub in_seconds: u64,
    /// The number of bytes from its position to the end of the log.
    pub bytes: u64,
}
