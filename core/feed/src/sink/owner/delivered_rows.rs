//! [`DeliveredRows`]: decides which snapshot rows a successor may skip because the destination has them.
//!
//! Suppose that the site `eu` has delivered `order-1` at version 10 and again at 20, and `order-2` at 30. Then `us`
//! takes over the sink. The progress that it inherits covers all three writes, but on `us` the last two are dead
//! letters. Its tree therefore has `order-1` at version 10, and lacks `order-2`.
//!
//! 1. Until the tree gets another seed, snapshots skip every covered row. Delivering `order-1` would replace
//!    version 20 at the destination with version 10.
//! 2. A snapshot or a resend that makes the destination equal to the tree removes `order-2` there. The inherited
//!    progress still covers that write, although the destination no longer has it.
//! 3. A seed, or a replay of its dead letter, brings `order-2` back. Skipping its row now would leave it missing at
//!    the destination, so these later snapshots deliver covered rows too.
//! 4. They still skip `order-1`, as long as a dead letter holds a newer write of that key. The key is sent again
//!    when that dead letter is replayed or dropped.
//!
//! Deletes and the rows of merged values are never skipped.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;

use super::host::SinkHost;
use super::inherited::{DeletedRange, deletes};
use super::progress::SinkProgress;
use crate::contract::Change;
use crate::dead_letters::Letter;
use crate::id::{SeedNumber, Version};
use crate::record::Kind;

/// The filter for the snapshot rows of one tenure.
pub(super) struct DeliveredRows {
    /// The tree's last seed at the takeover.
    takeover_seed: SeedNumber,
    /// The tree's dead letters, read once for each later seed.
    parked: Mutex<Option<(SeedNumber, ParkedWrites)>>,
}

impl DeliveredRows {
    pub(super) fn new(takeover_seed: SeedNumber) -> Self {
        Self { takeover_seed, parked: Mutex::default() }
    }

    /// Removes the rows that must not be delivered from a part of the snapshot for `seed`.
    pub(super) fn remove(
        &self,
        host: &dyn SinkHost,
        progress: &SinkProgress,
        seed: SeedNumber,
        rows: &mut Vec<Change>,
    ) {
        // The version of a merged value says nothing about its other contributions, and a delete that came with a seed
        // can have the version of the covered value that it removes.
        let is_covered = |row: &Change| {
            row.kind == Kind::Set && row.merged.is_none() && progress.covers_version(row.version)
        };
        if seed <= self.takeover_seed {
            rows.retain(|row| !is_covered(row));
            return;
        }
        // Later snapshots repeat covered rows, unless that could replace a newer write that the former owner delivered.
        // The key is sent again when the dead letter with that write is replayed or dropped.
        let mut cached = self.parked.lock();
        cached.take_if(|(known, _)| *known != seed);
        let (_, parked) = cached.get_or_insert_with(|| (seed, ParkedWrites::of(&host.parked_letters())));
        rows.retain(|row| !is_covered(row) || !parked.has_newer(row));
    }
}

/// The writes in a tree's dead letters, without their values. The size limit of the dead letters bounds it.
#[derive(Default)]
struct ParkedWrites {
    /// The newest version of each key.
    keys: BTreeMap<Bytes, Version>,
    ranges: Vec<DeletedRange>,
}

impl ParkedWrites {
    fn of(letters: &[Letter]) -> Self {
        let mut parked = Self::default();
        for letter in letters {
            for record in letter.parsed().filter(|record| record.kind != Kind::Mark) {
                let version = Version { hlc: record.hlc, origin: letter.origin };
                let key = Bytes::copy_from_slice(record.key);
                if let Some(end) = record.end_key {
                    parked.ranges.push((key, Bytes::copy_from_slice(end), version));
                } else {
                    let newest = parked.keys.entry(key).or_insert(version);
                    *newest = version.max(*newest);
                }
            }
        }
        parked
    }

    fn has_newer(&self, row: &Change) -> bool {
        self.keys.get(&row.key).is_some_and(|version| *version > row.version)
            || self.ranges.iter().any(|range| deletes(range, &row.key, row.version))
    }
}
