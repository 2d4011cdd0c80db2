//! [`LateRows`]: the error for a seed that might restore deleted keys whose tombstones have been removed.

use crate::id::Hlc;

/// The error for a seed with rows that this site may already have deleted.
///
/// The origin of the rows was not a member when this site removed the tombstones that could have superseded them.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{rows} of its keys are missing on this site and were written at or before {reaped} by {origin} or other \
     sites that were not members then. Tombstones up to that time have been removed, so the seed might restore \
     deleted keys. On the sending site, write the keys that you want to keep again and delete the others, then \
     run `tidewire peers restart`. Alternatively, start this site over with an empty tree under a new name."
)]
pub struct LateRows {
    /// The origin of the first affected row.
    pub origin: String,
    /// The number of affected rows.
    pub rows: u64,
    /// The HLC up to which this site has removed tombstones.
    pub reaped: Hlc,
}
