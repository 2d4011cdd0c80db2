//! Keeps a seed within the memory limit.
//!
//! A staged seed is on disk. Before anything is merged, a dry run computes how much the live data would grow, and that
//! much memory is reserved. A seed that does not fit is refused and requested again later. A seed that does not make
//! the tree grow always fits, which lets a full site receive deletes that are queued behind values.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::contributions::needed_bytes;
use super::join::{Join, JoinedKey, stand};
use super::rules::{MergeChoice, MergeRules};
use crate::error::Error;
use crate::limits::MemoryBound;
use crate::record::merged::is_merged_key;
use crate::tree::Tree;
use crate::tree::snapshot::{SnapshotFault, SnapshotFile};
use crate::tree::store::EntryImage;

/// After a seed that did not fit, the tree waits this many times as long as the attempt took, unless room appears. The
/// next attempt shows whether the sender's data has shrunk.
const WAIT_FACTOR: u32 = 4;
/// The shortest such wait.
const SHORTEST_WAIT: Duration = Duration::from_secs(2);

/// A seed that did not fit in memory.
#[derive(Clone, Copy, Debug)]
pub(super) struct MemoryWait {
    /// The number of bytes by which the tree would have grown.
    growth: u64,
    /// When to accept another seed, even if there is still no room for this one.
    until: Instant,
}

/// The memory that is set aside for a seed. Dropping this releases what is left of it.
pub(super) struct SeedReservation {
    memory: Arc<MemoryBound>,
    bytes: u64,
    /// Whether the seed fits only if its deletes are merged before its values.
    pub(super) frees_first: bool,
}

impl SeedReservation {
    /// Releases the reservation for `bytes` that have been merged, and therefore show in the measured usage.
    pub(super) fn consume(&mut self, bytes: u64) {
        let bytes = bytes.min(self.bytes);
        if bytes > 0 {
            self.bytes -= bytes;
            self.memory.release(bytes);
        }
    }
}

impl Drop for SeedReservation {
    fn drop(&mut self) {
        self.consume(self.bytes);
    }
}

/// The effect of a merge on the live data, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct MemoryChange {
    pub(super) added: u64,
    pub(super) freed: u64,
}

impl MemoryChange {
    /// Returns the effect of merging some keys. Tombstones are free, as they are for deletes from the log.
    pub(super) fn of(rules: &MergeRules, pairs: &[JoinedKey]) -> Self {
        let mut change = Self::default();
        for pair in pairs {
            let (here, row) = (pair.here.as_ref(), pair.row.as_ref());
            let [before, after] = if is_merged_key(&pair.key) {
                [here, rules.resolve_image(pair).as_ref()].map(needed_bytes)
            } else {
                let after = match rules.resolve(&pair.key, here.map(stand), row.map(stand)) {
                    MergeChoice::Here => here,
                    MergeChoice::Row => row,
                    MergeChoice::Nothing | MergeChoice::Grave(..) => None,
                };
                [here, after].map(|entry| entry.map_or(0, EntryImage::live_bytes))
            };
            change.added += after.saturating_sub(before);
            change.freed += before.saturating_sub(after);
        }
        change
    }
}

impl Tree {
    /// Returns why the last seed was not merged, if that was for lack of memory and no seed has been merged since.
    #[doc(hidden)]
    pub fn seed_memory_shortage(&self) -> Option<String> {
        let wait = *self.0.seeds.memory_wait.lock();
        wait.map(|wait| self.shortage(wait.growth))
    }

    /// Refuses to receive another seed shortly after one that did not fit, unless that one would fit now.
    pub(super) fn check_memory_wait(&self) -> Result<(), Error> {
        let (wait, memory) = (*self.0.seeds.memory_wait.lock(), &self.0.limits.memory);
        match wait {
            Some(MemoryWait { growth, until })
                if Instant::now() < until && growth > memory.room_with(self.memory_allowance()) =>
            {
                Err(Error::memory_full(self.shortage(growth)))
            }
            _ => Ok(()),
        }
    }

    /// Reserves the memory for a staged seed whose transfer began at `began`.
    pub(super) async fn reserve_for_seed(
        &self,
        file: &Arc<SnapshotFile>,
        rules: &Arc<MergeRules>,
        began: Instant,
    ) -> Result<SeedReservation, Error> {
        let memory = &self.0.limits.memory;
        let change =
            if memory.most() == 0 { MemoryChange::default() } else { self.dry_run(file, rules).await? };
        let growth = change.added.saturating_sub(change.freed);
        for (bytes, frees_first) in [(change.added, false), (growth, true)] {
            if memory.reserve(bytes, self.memory_allowance()) {
                *self.0.seeds.memory_wait.lock() = None;
                return Ok(SeedReservation { memory: memory.clone(), bytes, frees_first });
            }
        }
        let until = Instant::now() + (began.elapsed() * WAIT_FACTOR).max(SHORTEST_WAIT);
        *self.0.seeds.memory_wait.lock() = Some(MemoryWait { growth, until });
        self.note_memory_shortage();
        Err(Error::memory_full(self.shortage(growth)))
    }

    async fn dry_run(
        &self,
        file: &Arc<SnapshotFile>,
        rules: &Arc<MergeRules>,
    ) -> Result<MemoryChange, Error> {
        let (mut join, mut total) = (Join::new(file, &self.interest()), MemoryChange::default());
        loop {
            let (applied, rules, most) =
                (self.0.applied.clone(), rules.clone(), self.0.limits.snapshot_chunk_bytes);
            let step = self.0.tasks.blocking(move || {
                let (pairs, bytes) = join.some(&applied, most)?;
                Ok::<_, SnapshotFault>((join, MemoryChange::of(&rules, &pairs), bytes))
            });
            let (back, change, bytes) = step.await?.map_err(|fault| self.unusable(&fault))?;
            if bytes == 0 {
                return Ok(total);
            }
            join = back;
            total.added += change.added;
            total.freed += change.freed;
            tokio::task::yield_now().await;
        }
    }

    fn shortage(&self, growth: u64) -> String {
        let memory = &self.0.limits.memory;
        format!(
            "the last snapshot was not merged, because memory is full: it needs {} MiB more, the process uses {} MiB, \
             and limits.max_memory_bytes is {} MiB; raise the limit on {}, or delete keys or streams there or on the \
             sending site",
            growth.div_ceil(1 << 20),
            memory.look() >> 20,
            memory.most() >> 20,
            self.0.identity.cluster,
        )
    }
}
