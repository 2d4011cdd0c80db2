//! What the [`ValueMover`] does while its tree opens. Loading and replay spill between their steps, so a start needs no
//! more memory than the running tree.

use std::sync::atomic::Ordering;

use super::mover::ValueMover;
use super::state_lock::StateLock;
use crate::error::Error;
use crate::tree::snapshot::{Snapshots, ValueLoader};
use crate::tree::store::{State, ValueFile, ValueFileInfo};

impl ValueMover {
    /// Removes the files that no snapshot names, so that repeated crashes cannot fill the disk. Blocks.
    pub(in crate::tree) fn remove_leftovers(&self, snapshots: &Snapshots) {
        let found = self.dead.find(&self.directory, &[]);
        // Without snapshots the start may be refused, and the operator may bring back some that need the files.
        let remove = |()| {
            if snapshots.found_any() { self.dead.remove_unused(&self.directory, snapshots) } else { Ok(()) }
        };
        if let Err(error) = found.and_then(remove) {
            tracing::warn!(%error, "cannot remove unused value files before loading the tree");
        }
    }

    /// Finds the files that the recovered state does not use. Blocks.
    pub(in crate::tree) fn finish_opening(&self, state: &State) -> Result<(), Error> {
        self.dead
            .find(&self.directory, state.value_files())
            .map_err(|error| self.failure("list the value files", error))
    }

    /// Spills until the buffer has room. After a failure the start continues, so that keys can be deleted. Blocks.
    pub(in crate::tree) fn make_room(&self, state: &mut State) {
        while self.is_full(state) {
            let buffered = state.buffered_bytes();
            let bytes = self.excess(buffered).unwrap_or(buffered);
            if let Err(error) = self.spill(&mut StateLock::Exclusive(state), bytes) {
                tracing::warn!(%error, "cannot move values to disk while opening a tree; keeping them in memory");
                let retry_at = buffered.saturating_add(self.directory.pressure.capacity());
                self.retry_at_bytes.store(retry_at, Ordering::Relaxed);
            }
        }
    }
}

impl ValueLoader for ValueMover {
    fn prepare(&self, state: &mut State, files: &[ValueFileInfo]) -> Result<(), Error> {
        if self.limits.values_on_disk || !files.is_empty() {
            state.track_values(self.directory.clone());
        }
        for info in files {
            let opened = ValueFile::open(&self.directory, *info);
            state.add_value_file(opened.map_err(|error| self.failure("open a value file", error))?);
        }
        Ok(())
    }

    fn is_full(&self, state: &State) -> bool {
        if state.buffered_bytes() <= self.retry_at_bytes.load(Ordering::Relaxed) {
            return false;
        }
        self.measure_memory();
        self.excess(state.buffered_bytes()).is_some()
    }

    fn spill_loaded(&self, state: &mut State) {
        self.make_room(state);
        // A snapshot normally holds up to two buffers. A larger one is from before the setting, or from a seed.
        if self.spilled_bytes.load(Ordering::Relaxed) / 2 > self.limits.value_buffer_bytes {
            self.owed_snapshots.store(2, Ordering::Relaxed);
        }
    }
}
