//! [`Tree::snapshot`]: writes a snapshot while writes continue.
//!
//! The covered position and its progress are recorded first, under one lock. The entries are then copied in pieces,
//! each under a short lock, and compressed and written outside the lock. Any change in the meantime is in the log after
//! the covered position. Finally, the end of the applied log is recorded as an upper bound on the positions of the
//! entries.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::time::Instant;

use super::chunk::ChunkBuilder;
use super::header::SnapshotHeader;
use super::store::{SnapshotInfo, Snapshots};
use super::writer::SnapshotWriter;
use crate::error::{Error, ErrorKind, StorageError, StorageErrorKind};
use crate::id::Lsn;
use crate::limits::DiskSpace;
use crate::tree::Tree;
use crate::tree::store::{ReapGuard, State};
use crate::tree::write::applied_state::AppliedState;

/// The number of parts in which a chunk is read. The lock is released between parts so that groups can be applied.
const LOCKS_PER_CHUNK: usize = 4;
/// The number of chunks per step. Each step ends by writing, syncing, yielding and applying the rate limit.
pub(super) const CHUNKS_PER_STEP: usize = 4;
/// A snapshot that holds tombstones no longer pauses once this fraction of the free memory is gone.
const ROOM_DIVISOR: u64 = 8;
/// The size of an entry without its key and value.
pub(in crate::tree) const ENTRY_BYTES: u64 = 33;

/// Adds the next entries to a chunk. The arguments and the result are those of [`read_some`].
type ReadEntries =
    Arc<dyn Fn(&AppliedState, &mut ChunkBuilder, Option<&[u8]>, usize) -> (Option<Bytes>, u64) + Send + Sync>;

/// The result of [`Tree::snapshot`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotReport {
    /// Information about the new snapshot.
    pub snapshot: SnapshotInfo,
    /// The path of the snapshot file.
    pub path: PathBuf,
    /// The time that it took to write the snapshot.
    pub took: Duration,
}

impl Tree {
    /// Writes a snapshot, so that the next startup replays the log only from the current position.
    ///
    /// Writes continue in the meantime. Only one snapshot is written at a time, so a second call waits for the first.
    /// Dropping the future abandons the snapshot.
    ///
    /// # Errors
    /// Returns `Unavailable` if the snapshot cannot be written or the disk has too little space. The existing snapshots
    /// are unaffected.
    pub async fn snapshot(&self) -> Result<SnapshotReport, Error> {
        self.snapshot_boxed().await
    }

    #[inline(never)]
    fn snapshot_boxed(&self) -> BoxFuture<'_, Result<SnapshotReport, Error>> {
        Box::pin(async move {
            let limits = &self.0.limits;
            // On a full disk, there are no writes to spare, and they all wait for this snapshot.
            let pace = if limits.disk.is_full() { 0 } else { limits.snapshot_bytes_per_second };
            let report = self.take_snapshot(pace).await?;
            self.letters().forget_letters().await;
            Ok(report)
        })
    }

    /// Returns the position below which recovery does not need the log, even if the newest snapshot is damaged.
    ///
    /// This is the position that the older of the two snapshots covers, or zero if there are fewer than two.
    #[doc(hidden)]
    pub fn checkpoint(&self) -> Lsn {
        self.0.snapshots.checkpoint()
    }

    /// Returns the newest snapshot, if there is one.
    #[doc(hidden)]
    pub fn last_snapshot(&self) -> Option<SnapshotInfo> {
        self.0.snapshots.newest()
    }

    /// Writes a snapshot before a clean shutdown if a replay would take about a second or more. A failure loses no data
    /// and only makes the next replay longer.
    #[doc(hidden)]
    pub async fn snapshot_before_stop(&self) {
        self.snapshot_before_stop_boxed().await
    }

    #[inline(never)]
    fn snapshot_before_stop_boxed(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let limits = &self.0.limits;
            let since = self.last_snapshot().map_or(Lsn::ZERO, |last| last.covered);
            let records = self.0.storage.bounds().next.since(since);
            let bytes = self.0.storage.bytes_after(since);
            if records < limits.snapshot_stop_records && bytes < limits.snapshot_stop_bytes {
                return;
            }
            if let Err(error) = self.take_snapshot(0).await {
                tracing::warn!(
                    tree = %self.0.identity.tree,
                    %error,
                    "cannot write a snapshot before shutdown; the next start will replay more of the log"
                );
            }
        })
    }

    /// Writes a snapshot at `pace` bytes per second, where zero means unlimited.
    async fn take_snapshot(&self, pace: u64) -> Result<SnapshotReport, Error> {
        let snapshots = &self.0.snapshots;
        let _one = snapshots.writing.lock().await;
        let began = Instant::now();
        let number = snapshots.next_number();
        let (header, _reading) = self.snapshot_header(number);
        let taken = self.write_snapshot(&header, pace).await;
        match taken {
            Ok(snapshot) => {
                let (tree, took) = (&self.0.identity.tree, began.elapsed());
                let SnapshotInfo { covered, entries, bytes, .. } = snapshot;
                tracing::info!(%tree, number, %covered, entries, bytes, ?took, "snapshot written");
                let space = self.0.limits.disk.clone();
                if space.is_tight()
                    && self.0.tasks.blocking(move || space.measure().is_some() && space.is_full()).await?
                {
                    self.rely_on_snapshot(number).await?;
                }
                Ok(SnapshotReport { snapshot, path: snapshots.path(number), took })
            }
            Err(error) => {
                let snapshots = snapshots.clone();
                self.0.tasks.blocking(move || snapshots.discard(number)).await?;
                Err(error)
            }
        }
    }

    /// Makes the newest snapshot the checkpoint and the only one, once it has been read back. This is for a disk that has
    /// no room for two. The caller must hold the `writing` lock.
    pub(in crate::tree) async fn rely_on_snapshot(&self, number: u64) -> Result<(), Error> {
        let snapshots = self.0.snapshots.clone();
        self.0.tasks.blocking(move || snapshots.keep_only(number)).await??;
        self.store_snapshots().await?;
        self.0.snapshots.rely_on(number);
        tracing::info!(tree = %self.0.identity.tree, number, "the disk is full; keeping only the newest snapshot");
        Ok(())
    }

    /// Captures the header for the current position.
    ///
    /// The observed versions are read afterwards, so they cover at least the rows at that position, and the replay adds
    /// those of later rows. The guard prevents further reaping while the rows are read. Otherwise the replay could not
    /// tell that a late write had lost to a delete.
    pub(in crate::tree) fn snapshot_header(&self, number: u64) -> (SnapshotHeader, ReapGuard) {
        self.snapshot_header_with(number, State::begin_reading)
    }

    /// Captures the header, and calls `begin` on the state at exactly its position.
    pub(in crate::tree) fn snapshot_header_with<T>(
        &self,
        number: u64,
        begin: impl FnOnce(&State) -> T,
    ) -> (SnapshotHeader, T) {
        let (covered, progress, ranges, reading) = {
            let state = self.0.applied.read();
            (state.next_lsn(), state.progress().clone(), state.ranges(), begin(&state))
        };
        let header = SnapshotHeader {
            incarnation: self.0.identity.incarnation,
            number,
            covered,
            written_ms: self.0.clock.wall_millis(),
            clock: self.0.clock.last(),
            partitions: self.0.identity.partitions,
            progress,
            observed: self.0.writer.observed(),
            ranges,
        };
        (header, reading)
    }

    async fn write_snapshot(&self, header: &SnapshotHeader, pace: u64) -> Result<SnapshotInfo, Error> {
        self.write_snapshot_with(header, pace, Arc::new(read_some)).await
    }

    /// Writes and registers a snapshot whose entries come from `read`. The caller must hold the `writing` lock.
    pub(in crate::tree) async fn write_snapshot_with(
        &self,
        header: &SnapshotHeader,
        pace: u64,
        read: ReadEntries,
    ) -> Result<SnapshotInfo, Error> {
        // A snapshot that took the last blocks would leave none for the trim that follows it.
        let needed = self.bytes_of_entries() + DiskSpace::room_for_a_trim(&self.0.limits);
        self.write_snapshot_of_size(header, pace, read, needed).await
    }

    /// Like [`write_snapshot_with`](Self::write_snapshot_with), for a snapshot that may take `needed` bytes.
    pub(in crate::tree) async fn write_snapshot_of_size(
        &self,
        header: &SnapshotHeader,
        pace: u64,
        read: ReadEntries,
        needed: u64,
    ) -> Result<SnapshotInfo, Error> {
        let tasks = &self.0.tasks;
        let (snapshots, first, chunk_bytes) =
            (self.0.snapshots.clone(), header.clone(), self.0.limits.snapshot_chunk_bytes);
        let mut unfinished = self.0.limits.disk.begin_snapshot();
        let mut writer = tasks.blocking(move || begin(&snapshots, &first, chunk_bytes, needed)).await??;
        // Only a partial snapshot asks for no room.
        if let Some(path) = (needed == 0).then(|| self.0.limits.disk.take_lent_file()).flatten() {
            let reused = tasks.blocking(move || writer.reuse(&path).map(|()| writer));
            writer = reused.await?.map_err(|error| self.failed(error))?;
        }
        let mut after: Option<Bytes> = None;
        let (mut copied, first_room) = (0, self.0.limits.memory.room_after(0));
        loop {
            let (applied, read, step) = (self.0.applied.clone(), read.clone(), Instant::now());
            let (back, last, bytes) = tasks
                .blocking(move || fill(&applied, &read, writer, after))
                .await?
                .map_err(|error| self.failed(error))?;
            (writer, after) = (back, last);
            unfinished.grow_to(writer.written_bytes());
            if after.is_none() {
                break;
            }
            copied += bytes;
            // The log cannot be trimmed until the snapshot ends, so there is no pause while the log grows faster.
            let logged = self.0.storage.bytes_after(header.covered);
            let keeps_up = logged.saturating_sub(copied) <= self.0.limits.snapshot_log_bytes;
            let may_pause = keeps_up && !self.holds_needed_memory(first_room);
            match bytes.saturating_mul(1_000_000).checked_div(pace).filter(|_| may_pause) {
                Some(micros) => tokio::time::sleep_until(step + Duration::from_micros(micros)).await,
                None => tokio::task::yield_now().await,
            }
        }
        // A replay cannot find the losses among the writes before `end`, so their notes are stored after it is fixed.
        let (end, superseded) = {
            let state = self.0.applied.read();
            (state.next_lsn(), state.superseded())
        };
        self.loss_notes().store().await?;
        let (snapshots, header) = (self.0.snapshots.clone(), header.clone());
        let is_mirrored = self.0.mirror.is_some();
        let finished = tasks.blocking(move || {
            let (footer, bytes) = writer.finish(end, superseded)?;
            let info = SnapshotInfo::of(&header, &footer, bytes);
            if is_mirrored {
                snapshots.set_unconfirmed(info.number);
            } else {
                snapshots.add(info);
            }
            Ok::<_, io::Error>(info)
        });
        let info = finished.await?.map_err(|error| self.failed(error))?;
        if is_mirrored {
            // Trims and dead letters rely on the snapshots that count, so a takeover must find this one first.
            let snapshots = self.0.snapshots.clone();
            self.store_snapshots().await?;
            snapshots.confirm();
            tasks.blocking(move || snapshots.add(info)).await?;
        }
        Ok(info)
    }

    /// Returns whether a snapshot keeps tombstones from being reaped while memory is running out. `first_room` is the
    /// number of bytes that were left below the limit at its start.
    fn holds_needed_memory(&self, first_room: u64) -> bool {
        self.0.limits.memory.room_after(0) <= first_room - first_room / ROOM_DIVISOR
            && self.0.applied.read().graves(self.0.clock.wall_millis()).total() > 0
    }

    /// Waits until the site's store, if it has one, has the same snapshots as the local disk.
    pub(in crate::tree) async fn store_snapshots(&self) -> Result<(), Error> {
        match &self.0.mirror {
            Some(mirror) => mirror.store_snapshots().await,
            None => Ok(()),
        }
    }

    /// Returns the size that a snapshot would have before compression.
    pub(in crate::tree) fn bytes_of_entries(&self) -> u64 {
        uncompressed_bytes(&self.0.applied.read())
    }

    pub(in crate::tree) fn failed(&self, error: io::Error) -> Error {
        cannot_write(&self.0.snapshots, error).into()
    }
}

/// Returns the size that a snapshot of `state` has before compression.
pub(in crate::tree) fn uncompressed_bytes(state: &State) -> u64 {
    state.bytes() + state.len() as u64 * ENTRY_BYTES
}

pub(crate) fn cannot_write(snapshots: &Snapshots, error: io::Error) -> StorageError {
    let full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
    let kind = if full { StorageErrorKind::Full } else { StorageErrorKind::Io };
    let said = format!("cannot write a snapshot to {}; the previous one is kept", snapshots.dir().display());
    StorageError::new(kind, said).with_source(error)
}

/// Starts a snapshot only if its uncompressed size fits on the disk, so that it never takes space that the log needs.
fn begin(
    snapshots: &Snapshots,
    header: &SnapshotHeader,
    chunk_bytes: usize,
    needed: u64,
) -> Result<SnapshotWriter, Error> {
    if snapshots.resume_points.exist() && snapshots.available().is_some_and(|free| free < needed) {
        snapshots.resume_points.clear();
    }
    if let Some(free) = snapshots.available().filter(|free| *free < needed) {
        return Err(Error::new(
            ErrorKind::Unavailable,
            format!(
                "not enough space for a snapshot in {}: it may need {needed} bytes, but only {free} are free",
                snapshots.dir().display()
            ),
        ));
    }
    snapshots.begin(header, chunk_bytes).map_err(|error| cannot_write(snapshots, error).into())
}

/// Adds one step's worth of entries after the key `after`. Returns the last key, or `None` at the end, and the number
/// of bytes read.
fn fill(
    applied: &AppliedState,
    read: &ReadEntries,
    mut writer: SnapshotWriter,
    mut after: Option<Bytes>,
) -> io::Result<(SnapshotWriter, Option<Bytes>, u64)> {
    let mut bytes = 0;
    let chunk_bytes = writer.chunk_bytes();
    while bytes < (chunk_bytes * CHUNKS_PER_STEP) as u64 {
        let (last, added) = read(applied, writer.chunk(), after.as_deref(), chunk_bytes / LOCKS_PER_CHUNK);
        writer.settle();
        bytes += added;
        after = last;
        if after.is_none() {
            break;
        }
    }
    writer.write()?;
    Ok((writer, after, bytes))
}

/// Reads about `most` bytes of entries after the key `after`, and adds them to the chunk. Returns
/// the last key, or `None` at the end, and the number of bytes read.
fn read_some(
    applied: &AppliedState,
    chunk: &mut ChunkBuilder,
    after: Option<&[u8]>,
    most: usize,
) -> (Option<Bytes>, u64) {
    // Sort new keys first, a few at a time. Sorting them all at once would stall writes.
    applied.settle();
    let (mut taken, mut last) = (0, None);
    let state = applied.read();
    state.walk(
        |key| after.is_some_and(|after| key <= after),
        |entry| {
            if last.is_some() && taken >= most {
                return false;
            }
            chunk.push_entry(entry);
            taken += entry.resident_bytes() + usize::try_from(ENTRY_BYTES).unwrap_or(0);
            last = Some(entry);
            true
        },
    );
    (last.map(|entry| Bytes::copy_from_slice(entry.key())), taken as u64)
}
