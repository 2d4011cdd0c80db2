//! Lets a tree trim its log although the disk has no room for the two snapshots that this normally takes.
//!
//! The tree relies on its newest snapshot alone. If that frees nothing, it first writes a *partial* one: the state at an
//! earlier position, without the keys that the log overwrites later. For example, if ten keys were overwritten until the
//! disk was full, a snapshot without any entries covers everything before their last writes.

use std::sync::Arc;

use crate::contract::Progress;
use crate::contract::stream_keys::is_stream_key;
use crate::error::{Error, ErrorKind};
use crate::id::Lsn;
use crate::limits::DiskSpace;
use crate::record::merged::is_merged_key;
use crate::tree::Tree;
use crate::tree::snapshot::{ChunkBuilder, ENTRY_BYTES, SnapshotHeader, SnapshotInfo, ValueLoader, load};
use crate::tree::store::{Entry, RangeImage, State, ValueFileInfo};
use crate::tree::write::applied_state::AppliedState;

/// What the header of a snapshot needs to know about the start of a segment.
struct SegmentStart {
    lsn: Lsn,
    progress: Progress,
    ranges: Vec<RangeImage>,
}

/// Leaves all values in memory.
struct InMemory;

impl ValueLoader for InMemory {
    fn prepare(&self, _: &mut State, _: &[ValueFileInfo]) -> Result<(), Error> {
        Ok(())
    }

    fn is_full(&self, _: &State) -> bool {
        false
    }

    fn spill_loaded(&self, _: &mut State) {}
}

/// Returns whether a snapshot that covers the log up to `covered` must have this entry. The replay restores the others.
/// Merged values depend on earlier writes, and so do the checks of streams.
fn is_needed(entry: Entry<'_>, covered: Lsn) -> bool {
    entry.lsn < covered || is_merged_key(entry.key()) || is_stream_key(entry.key())
}

/// Returns the uncompressed size of the entries of a partial snapshot.
fn partial_bytes(state: &State, covered: Lsn) -> u64 {
    let mut bytes = 0;
    state.walk(
        |_| false,
        |entry| {
            bytes += if is_needed(entry, covered) { entry.resident_bytes() as u64 + ENTRY_BYTES } else { 0 };
            true
        },
    );
    bytes
}

impl Tree {
    /// Returns the account of the disk that holds the tree.
    #[doc(hidden)]
    pub fn disk_space(&self) -> &Arc<DiskSpace> {
        &self.0.limits.disk
    }

    /// Returns the uncompressed size of the next snapshot, and the part of it that exceeds the log before the newest one.
    #[doc(hidden)]
    pub fn snapshot_needs(&self) -> (u64, u64) {
        let after_trim = self.bounds_after_trim(self.last_snapshot().map_or(Lsn::ZERO, |last| last.covered));
        let covered = self.bounds().retained_bytes.saturating_sub(after_trim.retained_bytes);
        let bytes = self.bytes_of_entries();
        (bytes, bytes.saturating_sub(covered))
    }

    /// Takes the space that a first snapshot needs in addition to its file, once the log has a segment to trim. Blocks.
    #[doc(hidden)]
    pub fn prepare_first_snapshot(&self) {
        let bounds = self.bounds();
        if self.last_snapshot().is_none() && self.bounds_after_trim(bounds.next).first > bounds.first {
            // The next call tries again.
            let _ = self.0.snapshots.create_dir();
        }
    }

    /// Moves the checkpoint toward `wanted` without a full snapshot, if the disk has no room for one. Returns whether
    /// that frees a segment.
    pub(crate) async fn advance_checkpoint_without_room(&self, wanted: Lsn) -> Result<bool, Error> {
        let space = self.0.limits.disk.clone();
        let free = self.0.tasks.blocking(move || space.measure()).await?;
        let Some(free) = free.filter(|_| self.0.limits.disk.is_tight()) else { return Ok(false) };
        let _one = self.0.snapshots.writing.lock().await;
        let frees = |last: &SnapshotInfo| {
            self.bounds_after_trim(last.covered.min(wanted)).first > self.bounds().first
        };
        if self.last_snapshot().filter(frees).is_none() {
            self.write_partial_snapshot(free.max(self.0.limits.disk.lent_bytes())).await?;
        }
        let Some(newest) = self.last_snapshot().filter(frees) else { return Ok(false) };
        self.rely_on_snapshot(newest.number).await.map(|()| true)
    }

    /// Gives up the older of two snapshots if the disk has no room even for the small files of a trim.
    pub(crate) async fn make_room_for_a_trim(&self) -> Result<(), Error> {
        let (space, wanted) = (self.0.limits.disk.clone(), DiskSpace::room_for_a_trim(&self.0.limits));
        if self.0.tasks.blocking(move || space.measure()).await?.is_none_or(|free| free >= wanted) {
            return Ok(());
        }
        let _one = self.0.snapshots.writing.lock().await;
        match self.last_snapshot().filter(|_| self.0.snapshots.count() > 1) {
            Some(newest) => self.rely_on_snapshot(newest.number).await,
            None => Ok(()),
        }
    }

    /// Writes the latest partial snapshot that fits into `free` bytes, if there is one.
    async fn write_partial_snapshot(&self, free: u64) -> Result<(), Error> {
        let data_bytes = self.bytes_of_entries() + self.0.applied.read().spilled_bytes();
        let log_bytes =
            self.0.storage.bytes_after(self.last_snapshot().map_or(Lsn::ZERO, |last| last.covered));
        // Replayed dead letters are in neither the snapshot nor the log. The second state has its values in memory.
        if self.0.letters.iter().any(|letters| !letters.replayed().is_empty())
            || 2 * data_bytes > log_bytes.min(self.0.limits.memory.room_with(0))
        {
            return Ok(());
        }
        let Some(base) = self.load_newest_snapshot().await? else { return Ok(()) };
        let (state, starts) = self.replay_log(base).await?;
        let choose =
            move || (starts.into_iter().rfind(|start| partial_bytes(&state, start.lsn) < free / 2), state);
        let (Some(start), state) = self.0.tasks.blocking(choose).await? else { return Ok(()) };
        let SegmentStart { lsn: covered, progress, ranges } = start;
        let (current, _reading) = self.snapshot_header(self.0.snapshots.next_number());
        let header = SnapshotHeader { covered, progress, ranges, ..current };
        let state = parking_lot::Mutex::new(state);
        let read = move |_: &AppliedState, chunk: &mut ChunkBuilder, after: Option<&[u8]>, most: usize| {
            let (state, mut taken, mut last) = (state.lock(), 0, None);
            state.walk(
                |key| after.is_some_and(|after| key <= after),
                |entry| {
                    if is_needed(entry, covered) {
                        chunk.push_entry(entry);
                        (taken, last) = (taken + entry.resident_bytes(), Some(entry.key()));
                    }
                    taken < most
                },
            );
            (last.map(bytes::Bytes::copy_from_slice), taken as u64)
        };
        let written = self.write_snapshot_of_size(&header, 0, Arc::new(read), 0).await;
        if written.is_err() {
            let snapshots = self.0.snapshots.clone();
            self.0.tasks.blocking(move || snapshots.discard(header.number)).await?;
        }
        written.map(drop)
    }

    /// Returns the state that a replay starts from, unless it refers to value files.
    async fn load_newest_snapshot(&self) -> Result<Option<State>, Error> {
        let (identity, snapshots) = (&self.0.identity, self.0.snapshots.clone());
        let Some(newest) = self.last_snapshot() else {
            let mut state = State::new(identity.origin(), identity.partitions);
            state.set_interest(self.interest());
            return Ok(Some(state));
        };
        let opened = self.0.tasks.blocking(move || snapshots.open(newest.number)).await?;
        let Some(file) = opened.ok().filter(|file| file.footer.value_files.is_empty()) else {
            return Ok(None);
        };
        let (file, interest, values) = (Arc::new(file), self.interest(), Arc::new(InMemory));
        Ok(load(&file, identity.origin(), identity.partitions, &interest, values, &self.0.tasks).await?.ok())
    }

    /// Applies the rest of the log to `state`, as a start does. Also returns the starts of the segments that are newer
    /// than every entry of the snapshot, which may have come from a seed instead of the log.
    async fn replay_log(&self, mut state: State) -> Result<(State, Vec<SegmentStart>), Error> {
        let (after, end) = (self.last_snapshot().map_or(Lsn::ZERO, |last| last.end), self.applied_end());
        state.set_parked(self.0.letters.as_ref().map(|letters| letters.parked()).unwrap_or_default());
        let mut starts = Vec::new();
        while state.next_lsn() < end {
            let mut groups = self.0.storage.read(state.next_lsn(), self.0.limits.read_bytes).await?;
            groups.retain(|group| group.first_lsn() < end);
            if groups.is_empty() {
                return Err(Error::new(ErrorKind::Corrupt, format!("the log ends before {end}")));
            }
            let (tree, known) = (self.clone(), self.0.known.get());
            let apply = move || {
                for group in groups {
                    let lsn = group.first_lsn();
                    if lsn > after && tree.bounds_after_trim(lsn).first == lsn {
                        starts.push(SegmentStart {
                            lsn,
                            progress: state.progress().clone(),
                            ranges: state.ranges(),
                        });
                    }
                    state.apply(&group, |origin| known.incarnation_of(origin).unwrap_or(known.incarnation));
                }
                (state, starts)
            };
            (state, starts) = self.0.tasks.blocking(apply).await?;
        }
        Ok((state, starts))
    }
}
