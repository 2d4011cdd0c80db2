//! [`RestoredTree`]: the facts about a restore that sinks need in order to resume correctly.

use crate::id::{Lsn, SeedNumber};

/// A tree that was restored from a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoredTree {
    /// The position after the last restored record. Higher positions issued before the restore belong to lost history.
    pub end: Lsn,
    /// The number of the last seed, before and after the restore.
    pub seeds: (SeedNumber, SeedNumber),
}
