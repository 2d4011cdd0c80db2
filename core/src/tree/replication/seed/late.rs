//! [`LateRows`]: the error for a seed that might bring back deleted keys, because their tombstones were removed here.

use crate::id::Hlc;

/// Rows of a seed that may have been deleted here by tombstones that are gone: their origin was no member when those
/// were removed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{rows} of its keys are not here, and were written at or before {reaped} by {origin} or others that were no members here \
     then: tombstones up to that time are gone here, so deleted keys might come back. On the cluster that gives \
     it, write anew those of them that are to stay and delete the others, then let the link begin again \
     (`tidewire peers restart`). Or let this cluster begin again with an empty tree under a new name"
)]
pub struct LateRows {
    /// The origin of the first of them.
    pub origin: String,
    /// How many.
    pub rows: u64,
    /// Up to which HLC tombstones were removed here.
    pub reaped: Hlc,
}
