//! [`GcReport`]: the result of a garbage collection pass.

use std::time::Duration;

use super::retention::{Claim, Holder, Retention};
use crate::id::{Lsn, TreeName};
use crate::tree::{OriginStability, ReapReport};
use crate::wal::Bounds;

/// The state of one consumer at the end of a pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerReport {
    /// The name of the consumer.
    pub name: String,
    /// The part of the log that the consumer still needs.
    pub claim: Claim,
    /// The number of bytes from the consumer's position to the end of the log, after the pass.
    pub bytes: u64,
}

/// The limits that applied to a pass, and the other inputs that [`GcReport`] has no field for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct GcInputs {
    /// The age limit, if there is one.
    pub wal_retention: Option<Duration>,
    /// The position below which all records are older than the age limit. Zero without such a limit.
    pub aged_before: Lsn,
    /// The size limit in bytes, if there is one. It never makes a pass trim records that are needed.
    pub wal_max_bytes: Option<u64>,
    /// The position of the first dead letter, if there is one. The log is kept from there regardless of its age.
    pub dead_letters_from: Option<Lsn>,
    /// Whether automatic passes are turned off.
    pub is_collector_off: bool,
}

/// The result of one pass over the log of a tree. For a dry run, this is the expected result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GcReport {
    /// The name of the tree.
    pub tree: TreeName,
    /// Whether this was a dry run. If so, nothing changed, and `after` is the expected result of a real pass.
    pub dry_run: bool,
    /// The bounds of the log before the pass.
    pub before: Bounds,
    /// The bounds of the log after the pass. The log may have grown during the pass.
    pub after: Bounds,
    /// The number of records trimmed.
    pub trimmed_records: u64,
    /// The total size of the trimmed groups, in bytes.
    pub trimmed_bytes: u64,
    /// The first position that had to be kept. The segment that contains it is kept in full.
    pub keep: Lsn,
    /// The reason why the log is kept from `keep` onward.
    pub holder: Holder,
    /// The number of bytes from `keep` to the end of the log.
    pub held_bytes: u64,
    /// The first position that the tree itself needs for recovery.
    pub checkpoint: Lsn,
    /// The number of snapshots taken to allow more trimming. A dry run reports 1 if it would take any.
    pub snapshots: u32,
    /// All consumers, sorted by name.
    pub consumers: Vec<ConsumerReport>,
    /// The stable frontier of each origin, sorted by name. Writes of other origins are kept until they are stable.
    pub stable: Vec<OriginStability>,
    /// The limits by age and by size, and the first dead letter.
    pub inputs: GcInputs,
    /// The tombstones that were removed from the state.
    pub reaping: ReapReport,
}

impl GcReport {
    /// Returns a human-readable description of what prevents further trimming.
    pub fn held_by(&self) -> &str {
        match &self.holder {
            Holder::Nobody => "nobody",
            Holder::Checkpoint => "the tree's own checkpoint",
            Holder::Age => "the age limit (wal_retention)",
            Holder::DeadLetters => "dead letters",
            Holder::Consumer(name) => name,
        }
    }

    /// Returns the names of the consumers whose position has been trimmed. They must start over from a snapshot.
    pub fn fell_off(&self) -> impl Iterator<Item = &str> {
        self.consumers
            .iter()
            .filter(|consumer| consumer.claim == Claim::FellOff)
            .map(|consumer| consumer.name.as_str())
    }

    pub(super) fn consumers_of(
        retention: &Retention,
        bounds: &Bounds,
        bytes_after: impl Fn(Lsn) -> u64,
    ) -> Vec<ConsumerReport> {
        let standings = retention.standings.iter().map(|standing| ConsumerReport {
            name: standing.consumer.clone(),
            claim: standing.claim.after(bounds),
            bytes: standing.claim.after(bounds).lowest(bounds).map_or(0, &bytes_after),
        });
        standings.collect()
    }
}
