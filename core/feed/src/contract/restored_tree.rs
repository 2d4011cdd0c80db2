//! [`RestoredTree`]: the facts about a restore that sinks need in order to resume correctly.

use crate::id::{Lsn, SeedNumber};

/// A tree that was restored from a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoredTree {
    /// The position after its last record. Positions above it that were given out before are of a history that was lost.
    pub end: Lsn,
    /// The last seed before it was restored, and now.
    pub seeds: (SeedNumber, SeedNumber),
}
