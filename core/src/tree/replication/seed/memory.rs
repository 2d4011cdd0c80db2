//! Keeps a seed within the memory limit.
//!
//! A staged seed is on disk. Before anything is merged, a dry run computes how much the live data would grow, and that
//! much memory is reserved. A seed that does not fit is refused and requested again later. A seed that does not make
//! the tree grow always fits, which lets a full site receive deletes that are queued behind values.
//!
//! A tree with values on disk reserves memory only for their references, and moves them to files during the merge.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::Seeds;
use super::contributions::needed_bytes;
use super::import::PAUSE;
use super::join::{Join, JoinedKey, stand};
use super::rules::{MergeChoice, MergeRules};
use super::staging::room_left;
use crate::error::{Error, StorageError, StorageErrorKind};
use crate::limits::MemoryBound;
use crate::logging::{RetryLog, log_at};
use crate::record::merged::is_merged_key;
use crate::tree::snapshot::{SnapshotFault, SnapshotFile};
use crate::tree::store::{EntryImage, REFERENCE_BYTES, is_movable};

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
    /// The size of the new keys and values that will move to value files.
    spilled: u64,
}

impl MemoryChange {
    /// Returns the effect of merging some keys. Tombstones are free, as they are for deletes from the log.
    /// With `spills`, a value that can move to disk counts only as its reference.
    pub(super) fn of(rules: &MergeRules, pairs: &[JoinedKey], spills: bool) -> Self {
        let mut change = Self::default();
        for pair in pairs {
            let (here, row) = (pair.here.as_ref(), pair.row.as_ref());
            let [before, after] = if is_merged_key(&pair.key) {
                [here, rules.resolve_image(pair).as_ref()].map(needed_bytes)
            } else {
                let value = row.and_then(EntryImage::resident).unwrap_or_default();
                let [before, of_row] = [here, row].map(|entry| entry.map_or(0, EntryImage::live_bytes));
                let after = match pair.choose(rules, here.map(stand)) {
                    MergeChoice::Here => before,
                    MergeChoice::Row if spills && is_movable(&pair.key, value) => {
                        change.spilled += of_row;
                        of_row - (value.len() - REFERENCE_BYTES) as u64
                    }
                    MergeChoice::Row => of_row,
                    MergeChoice::Nothing | MergeChoice::Grave(..) => 0,
                };
                [before, after]
            };
            change.added += after.saturating_sub(before);
            change.freed += before.saturating_sub(after);
        }
        change
    }
}

impl Seeds<'_> {
    /// Returns why the last seed was not merged, if that was for lack of memory and no seed has been merged since.
    pub fn seed_memory_shortage(self) -> Option<String> {
        let wait = *self.book.memory_wait.lock();
        wait.map(|wait| self.shortage(wait.growth))
    }

    /// Refuses to receive another seed shortly after one that did not fit, unless that one would fit now.
    pub(super) fn check_memory_wait(self) -> Result<(), Error> {
        let (wait, memory) = (*self.book.memory_wait.lock(), &self.limits.memory);
        match wait {
            Some(MemoryWait { growth, until })
                if Instant::now() < until && growth > memory.room_with(self.tree.memory_allowance()) =>
            {
                Err(Error::memory_full(self.shortage(growth)))
            }
            _ => Ok(()),
        }
    }

    /// Reserves the memory for a staged seed whose transfer began at `began`.
    pub(super) async fn reserve_for_seed(
        self,
        file: &Arc<SnapshotFile>,
        rules: &Arc<MergeRules>,
        began: Instant,
    ) -> Result<SeedReservation, Error> {
        let memory = &self.limits.memory;
        let is_unlimited = memory.most() == 0 && !self.limits.values_on_disk;
        let change = if is_unlimited { MemoryChange::default() } else { self.dry_run(file, rules).await? };
        self.check_room_to_spill(change.spilled, change.added).await?;
        let growth = change.added.saturating_sub(change.freed);
        for (bytes, frees_first) in [(change.added, false), (growth, true)] {
            if memory.reserve(bytes, self.tree.memory_allowance()) {
                *self.book.memory_wait.lock() = None;
                return Ok(SeedReservation { memory: memory.clone(), bytes, frees_first });
            }
        }
        let until = Instant::now() + (began.elapsed() * WAIT_FACTOR).max(SHORTEST_WAIT);
        *self.book.memory_wait.lock() = Some(MemoryWait { growth, until });
        self.tree.note_memory_shortage();
        Err(Error::memory_full(self.shortage(growth)))
    }

    /// Checks that the disk has room to merge a seed that adds `spilled` bytes to the value files and `resident` bytes to
    /// the state. The new values are also in the joined snapshot, until two later snapshots have replaced it.
    async fn check_room_to_spill(self, spilled: u64, resident: u64) -> Result<(), Error> {
        if spilled == 0 {
            return Ok(());
        }
        let reserve = self.limits.value_reserve_bytes.max(room_left(self.limits));
        let needed = reserve.saturating_add(2 * spilled + 3 * (self.tree.bytes_of_entries() + resident));
        let seeds = self.book.clone();
        let free = self.tasks.blocking(move || seeds.disk().available(seeds.dir())).await?;
        let Some(free) = free.ok().flatten().filter(|free| *free < needed) else { return Ok(()) };
        let message = format!(
            "not enough space to merge a seed in {}: it needs {needed} more bytes, and {free} are free; free some space \
             or enlarge the disk",
            self.book.dir().display()
        );
        Err(StorageError::new(StorageErrorKind::Full, message).into())
    }

    /// Waits until there is memory for the next rows. The merge cannot be undone, so this retries until it succeeds.
    pub(super) async fn make_room_for_rows(self) -> Result<(), Error> {
        let retries = RetryLog::default();
        loop {
            match self.tree.await_value_room().await {
                Err(error) if !error.is_shutting_down() => {
                    log_at!(
                        retries.failed(), tree = %self.identity.tree, %error,
                        "cannot store the values of a seed; retrying"
                    );
                    let stop = self.tasks.stop_token();
                    stop.run_until_cancelled(tokio::time::sleep(PAUSE))
                        .await
                        .ok_or_else(Error::shutting_down)?;
                }
                made => return made,
            }
        }
    }

    async fn dry_run(self, file: &Arc<SnapshotFile>, rules: &Arc<MergeRules>) -> Result<MemoryChange, Error> {
        let (mut join, mut total) = (Join::new(file, &self.tree.interest()), MemoryChange::default());
        let spills = self.limits.values_on_disk;
        loop {
            let (applied, rules, most) =
                (self.applied.clone(), rules.clone(), self.limits.snapshot_chunk_bytes);
            let step = self.tasks.blocking(move || {
                let (pairs, bytes) = join.some(&applied, most)?;
                Ok::<_, SnapshotFault>((join, MemoryChange::of(&rules, &pairs, spills), bytes))
            });
            let (back, change, bytes) = step.await?.map_err(|fault| self.unusable(&fault))?;
            if bytes == 0 {
                return Ok(total);
            }
            join = back;
            total.added += change.added;
            total.freed += change.freed;
            total.spilled += change.spilled;
            tokio::task::yield_now().await;
        }
    }

    fn shortage(self, growth: u64) -> String {
        let memory = &self.limits.memory;
        format!(
            "the last snapshot was not merged, because memory is full: it needs {} MiB more, the process uses {} MiB, \
             and limits.max_memory_bytes is {} MiB; raise the limit on {}, or delete keys or streams there or on the \
             sending site",
            growth.div_ceil(1 << 20),
            memory.look() >> 20,
            memory.most() >> 20,
            self.identity.cluster,
        )
    }
}
