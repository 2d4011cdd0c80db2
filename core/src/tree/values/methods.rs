//! The methods of [`Tree`] for values on disk, and [`ValueUsage`].

use std::path::PathBuf;
use std::sync::atomic::Ordering;

use super::upkeep::ValueUpkeep;
use super::{file_format, policy};
use crate::error::Error;
use crate::tree::Tree;
use crate::tree::store::FileUse;

/// Where the values of a tree are, and what is wrong with its value files.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ValueUsage {
    /// Whether the tree is set to keep its values on disk.
    pub is_on_disk: bool,
    /// The size of the values in memory that can move to disk. It is an estimate unless the tree is set to move them.
    pub buffered_bytes: u64,
    /// The size of all value files.
    pub file_bytes: u64,
    /// The size of the current values in those files, with their keys.
    pub live_bytes: u64,
    /// The size of the overwritten and deleted values in those files.
    pub reclaimable_bytes: u64,
    /// The number of files in use. Each takes one file descriptor.
    pub files: u64,
    /// The number of values on disk.
    pub values: u64,
    /// The bytes that have moved from memory to disk since the tree was opened.
    pub spilled_bytes: u64,
    /// The bytes that cleaning has copied since the tree was opened.
    pub cleaned_bytes: u64,
    /// The number of values that are known to be unreadable.
    pub damaged_values: u64,
    /// The files that have failed a check and still hold values.
    pub damaged_files: Vec<PathBuf>,
    /// Why files cannot be written or removed at the moment.
    pub failure: Option<Error>,
    /// The error that new values get while the disk is nearly full.
    pub disk_full: Option<Error>,
}

impl Tree {
    /// Returns how much of the tree's values is in memory and on disk. This reads no file.
    #[doc(hidden)]
    pub fn value_usage(&self) -> ValueUsage {
        let (upkeep, mover) = (&self.0.values, &self.0.values.mover);
        let (pressure, dead_bytes) = (&mover.directory.pressure, mover.dead.bytes());
        let mut usage = ValueUsage {
            is_on_disk: pressure.spills,
            file_bytes: dead_bytes,
            reclaimable_bytes: dead_bytes,
            spilled_bytes: mover.spilled_bytes.load(Ordering::Relaxed),
            cleaned_bytes: mover.cleaned_bytes.load(Ordering::Relaxed),
            failure: pressure.spill_failure().or_else(|| upkeep.failure.lock().clone()),
            disk_full: pressure.disk_full(),
            ..ValueUsage::default()
        };
        let state = self.0.applied.read();
        usage.buffered_bytes = state.buffered_bytes() + state.movable_bytes();
        for used in state.value_files() {
            usage.files += 1;
            usage.values += used.live_values;
            usage.file_bytes += used.file.info.bytes;
            usage.live_bytes += used.live_bytes;
            usage.reclaimable_bytes += policy::dead_bytes(used);
            if used.file.has_failed() && used.live_values > 0 {
                usage.damaged_values += used.file.damaged_among(used.live_values);
                usage.damaged_files.push(used.file.path());
            }
        }
        usage
    }

    /// Returns whether the tree is set to keep its values on disk, or still has files from that setting.
    #[doc(hidden)]
    #[inline]
    pub fn has_values_on_disk(&self) -> bool {
        self.0.values.is_active.load(Ordering::Acquire)
    }

    /// Moves the buffered values to disk now. Does nothing in a tree that keeps its values in memory.
    ///
    /// # Errors
    /// Returns `Unavailable` if a file cannot be written.
    #[doc(hidden)]
    pub async fn spill_values(&self) -> Result<(), Error> {
        let mut left = self.0.applied.read().buffered_bytes();
        while left > 0 {
            let written = self.0.values.exclusively(|upkeep| upkeep.spill(u64::MAX)).await?;
            left = left.saturating_sub(written.saturating_sub(file_format::HEADER_BYTES));
            if written == 0 {
                break;
            }
        }
        Ok(())
    }

    /// Reads every value file, marks the damaged values, and moves the other values out of damaged files.
    /// [`value_usage`](Self::value_usage) then reports the damage.
    ///
    /// # Errors
    /// Returns `Unavailable` if a file cannot be written.
    #[doc(hidden)]
    pub async fn check_values(&self) -> Result<(), Error> {
        for FileUse { file, .. } in self.0.values.files_in_use() {
            let check = move |upkeep: &ValueUpkeep| {
                file_format::check(&file);
                file.retry_salvage();
                if file.needs_salvage() { upkeep.salvage(&file) } else { Ok(()) }
            };
            self.0.values.exclusively(check).await?;
        }
        Ok(())
    }

    /// Reports that a value file could not be copied intact. Its values move to a new file, and new snapshots follow.
    #[doc(hidden)]
    pub fn suspect_value_file(&self, id: u64) {
        let mover = &self.0.values.mover;
        for used in self.0.applied.read().value_files().iter().filter(|used| used.file.info.id == id) {
            used.file.fail(&used.file.corrupt("could not be copied intact"));
        }
        mover.dead.fail(id);
        mover.directory.pressure.urgent.notify_one();
    }

    /// Returns whether a file has failed a check, even if no entry refers to it anymore.
    pub(in crate::tree) fn has_failed_value_files(&self) -> bool {
        let is_in_use = self.0.applied.read().value_files().iter().any(|used| used.file.has_failed());
        is_in_use || self.0.values.mover.dead.need_snapshot(u64::MAX)
    }

    /// Spills until the buffer has room. Changes that bypass the log call this between their steps.
    pub(in crate::tree) async fn await_value_room(&self) -> Result<(), Error> {
        while self.0.values.mover.directory.pressure.is_overfull() {
            self.0.values.exclusively(ValueUpkeep::spill_if_due).await?;
        }
        Ok(())
    }
}
