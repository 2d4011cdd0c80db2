//! [`DiskSpace`]: keeps writes out of the disk space that a site needs in order to trim its logs.
//!
//! Trimming takes a snapshot and a few small files, so a disk that the log has filled completely could never recover.
//! As the free space shrinks, writes stop in this order. A unit is 1 MiB, or less in a test with smaller segments.
//!
//! | Refused | Below this much free space |
//! |---|---|
//! | Local writes of values | The *reserve*: 4 units, a snapshot of the largest tree, and an eighth of the logs |
//! | Values from peers | 3 units, and the part of a snapshot that a trim to an existing one would not free |
//! | Deletes | 2 units |
//!
//! Peers get more room than clients because of partitions. Two sites may both have filled up with writes for each other,
//! and each can trim a segment only after the other has accepted it. The eighth is room for that segment.
//!
//! Under a quota, the system reports free space that the site may not use. After the disk has refused a write, the site
//! therefore finds out how much it can still write, and that amount counts.

use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::Notify;

use super::Limits;

const MIB: u64 = 1024 * 1024;
/// The free space of a disk that is not watched, or that does not report it.
const UNKNOWN: u64 = u64::MAX;
/// The free space is measured this many times for each unit that is written.
const MEASUREMENTS_PER_UNIT: u64 = 4;
/// A segment takes at most one in this many free bytes, so it is smaller than an eighth of a log that fills the disk.
const SEGMENT_SHARE: u64 = 16;

type Probe = Box<dyn Fn() -> Option<u64> + Send>;

/// A kind of write, which determines how much of the disk it may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskUse {
    /// A value that is written on this site.
    Local,
    /// A value from a peer.
    Replicated,
    /// A group of values that have been accepted and are about to be written.
    Accepted,
    /// A write that adds no data.
    Removal,
}

/// What the trees of a site need, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskNeeds {
    /// The uncompressed size of the largest snapshot.
    pub snapshot: u64,
    /// The most that a tree's next snapshot exceeds the log before its newest one.
    pub uncovered_snapshot: u64,
    /// The size of all logs on the disk.
    pub logs: u64,
    /// The least room above the reserve that suits the size of the disk.
    pub margin: u64,
}

#[derive(Default)]
struct Watch {
    probe: Option<Probe>,
    needs: DiskNeeds,
    /// The room for one segment of a peer.
    segment: u64,
    tight_below: u64,
}

/// The free space of a site's disk, and the part of it that is reserved. Until it is watched, it refuses nothing.
pub struct DiskSpace {
    /// Held during a measurement, which may block. Everything that health reads is therefore outside of it.
    watch: Mutex<Watch>,
    unit: AtomicU64,
    free: AtomicU64,
    reserved: AtomicU64,
    margin: AtomicU64,
    /// Smaller writes are accepted without a measurement.
    headroom: AtomicU64,
    is_full: AtomicBool,
    is_tight: AtomicBool,
    largest_snapshot: AtomicU64,
    /// The bytes of the snapshots that are being written. They count as free, because the reserve is there for them.
    unfinished: AtomicU64,
    unmeasured: AtomicU64,
    /// The bytes that the disk still accepted after it had refused a write, or `UNKNOWN`.
    writable: AtomicU64,
    /// A file and its size. A snapshot for which the disk has no room may be written over it.
    lent_file: parking_lot::Mutex<Option<(PathBuf, u64)>>,
    has_refused: AtomicBool,
    has_refused_metadata: AtomicBool,
    tightened: Notify,
}

impl Default for DiskSpace {
    fn default() -> Self {
        Self {
            watch: Mutex::default(),
            unit: MIB.into(),
            free: UNKNOWN.into(),
            reserved: 0.into(),
            margin: 0.into(),
            headroom: UNKNOWN.into(),
            is_full: false.into(),
            is_tight: false.into(),
            largest_snapshot: 0.into(),
            unfinished: 0.into(),
            unmeasured: 0.into(),
            writable: UNKNOWN.into(),
            lent_file: None.into(),
            has_refused: false.into(),
            has_refused_metadata: false.into(),
            tightened: Notify::new(),
        }
    }
}

impl std::fmt::Debug for DiskSpace {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DiskSpace").field("free", &self.free()).finish_non_exhaustive()
    }
}

impl DiskSpace {
    /// Returns the unit in which a site with these limits reserves space.
    pub fn unit_of(limits: &Limits) -> u64 {
        limits.segment_bytes_min().min(MIB)
    }

    /// Returns the space that the small files of one trim take at most.
    pub fn room_for_a_trim(limits: &Limits) -> u64 {
        Self::unit_of(limits) / 16
    }

    /// Sets the function that returns the free space.
    pub fn watch(&self, probe: impl Fn() -> Option<u64> + Send + 'static) {
        self.lock().probe = Some(Box::new(probe));
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Watch> {
        self.watch.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces what the trees need, and measures the free space. Blocks.
    pub fn update(&self, needs: DiskNeeds, limits: &Limits) {
        let mut watch = self.lock();
        self.unit.store(Self::unit_of(limits), Relaxed);
        self.largest_snapshot.store(needs.snapshot, Relaxed);
        (watch.needs, watch.segment) = (needs, (needs.logs / 8).min(limits.segment_bytes_max()));
        let (free, reserved) = (self.probe(&watch), self.reserve(&watch));
        // What the logs gain, the disk loses, so this is the point at which they have half of their room.
        let halfway = free.saturating_add(needs.logs).saturating_add(reserved) / 2;
        let margin = needs.margin.max(reserved / 2);
        self.margin.store(margin, Relaxed);
        watch.tight_below = halfway.max(reserved + margin);
        self.publish(&watch, free);
    }

    fn probe(&self, watch: &Watch) -> u64 {
        self.unmeasured.store(0, Relaxed);
        // Read first, so that a step of a snapshot is never counted as free twice.
        let unfinished = self.unfinished.load(Relaxed);
        let reported = watch.probe.as_ref().and_then(|probe| probe());
        reported.map_or(UNKNOWN, |free| free.min(self.writable.load(Relaxed)).saturating_add(unfinished))
    }

    /// Offers the blocks of a file of this size to one snapshot, because removing the file might free nothing.
    pub fn lend_file(&self, path: PathBuf, bytes: u64) {
        *self.lent_file.lock() = Some((path, bytes));
    }

    /// Returns the size of the file that is on offer, or zero.
    pub fn lent_bytes(&self) -> u64 {
        self.lent_file.lock().as_ref().map_or(0, |(_, bytes)| *bytes)
    }

    /// Accepts or withdraws that offer, and returns the file's path.
    pub fn take_lent_file(&self) -> Option<PathBuf> {
        self.lent_file.lock().take().map(|(path, _)| path)
    }

    /// Notes that the disk has refused a write for lack of space.
    pub fn note_refusal(&self) {
        self.has_refused.store(true, Relaxed);
        self.wake_watcher();
    }

    /// Ends the current wait of [`tightened`](Self::tightened).
    pub(crate) fn wake_watcher(&self) {
        if self.free().is_some() {
            self.tightened.notify_one();
        }
    }

    /// Like [`note_refusal`](Self::note_refusal), for a write to the metadata.
    pub(crate) fn note_refused_metadata(&self) {
        self.has_refused_metadata.store(true, Relaxed);
        self.note_refusal();
    }

    /// Returns whether the disk has refused a write to the metadata since the last call.
    pub fn take_refused_metadata(&self) -> bool {
        self.has_refused_metadata.swap(false, Relaxed)
    }

    /// Finds out how much the disk really accepts, after it has refused a write. As long as that is little, it tries
    /// again whenever `is_due`. `try_writing` returns how many of that many bytes it could write, or `None` for all. Blocks.
    pub fn verify(&self, is_due: bool, try_writing: impl FnOnce(u64) -> Option<u64>) {
        let has_refused = self.has_refused.swap(false, Relaxed);
        let is_limited = self.writable.load(Relaxed) != UNKNOWN;
        if is_limited && is_due || !is_limited && has_refused {
            let written = try_writing(4 * self.unit.load(Relaxed));
            self.writable.store(written.unwrap_or(UNKNOWN), Relaxed);
        }
    }

    fn reserve(&self, watch: &Watch) -> u64 {
        4 * self.unit.load(Relaxed) + self.largest_snapshot.load(Relaxed) + watch.segment
    }

    fn publish(&self, watch: &Watch, free: u64) {
        let reserved = self.reserve(watch);
        // Writes resume a unit above the point at which they stop, so that health does not flap.
        let is_full = free < reserved + if self.is_full() { self.unit.load(Relaxed) } else { 0 };
        let headroom = match free {
            UNKNOWN => UNKNOWN,
            _ if is_full => 0,
            _ => free - reserved + 1,
        };
        self.free.store(free, Relaxed);
        self.reserved.store(reserved, Relaxed);
        self.is_full.store(is_full, Relaxed);
        self.is_tight.store(is_full || free < watch.tight_below, Relaxed);
        self.headroom.store(headroom, Relaxed);
    }

    /// Measures the free space, and returns it if it is known. Blocks.
    pub fn measure(&self) -> Option<u64> {
        let watch = self.lock();
        self.publish(&watch, self.probe(&watch));
        if self.is_tight() {
            self.tightened.notify_one();
        }
        self.free()
    }

    /// Returns the reason why a write of `bytes` must be refused, if there is one. Asks the disk only near the reserve.
    #[inline]
    pub fn refuses(&self, kind: DiskUse, bytes: u64) -> Option<String> {
        if bytes < self.headroom.load(Relaxed) { None } else { self.refuses_near_reserve(kind, bytes) }
    }

    #[cold]
    fn refuses_near_reserve(&self, kind: DiskUse, bytes: u64) -> Option<String> {
        let (free, unit) = (self.measure()?, self.unit.load(Relaxed));
        let uncovered = self.lock().needs.uncovered_snapshot;
        let needed = match kind {
            DiskUse::Local if self.is_full() => u64::MAX,
            DiskUse::Local | DiskUse::Replicated => 3 * unit + uncovered,
            DiskUse::Accepted => 2 * unit + uncovered,
            DiskUse::Removal => 2 * unit,
        };
        (free.saturating_sub(bytes) < needed).then(|| {
            format!(
                "the write did not happen; {} MiB are free, and {} MiB are reserved for trimming the log",
                free / MIB,
                self.reserved().div_ceil(MIB)
            )
        })
    }

    /// Notes that a tree has committed `bytes`, and that its snapshot would now take `snapshot_bytes`. May block.
    #[inline]
    pub fn note_commit(&self, bytes: u64, snapshot_bytes: u64) {
        if self.free.load(Relaxed) == UNKNOWN {
            return;
        }
        if snapshot_bytes > self.largest_snapshot.load(Relaxed) {
            self.largest_snapshot.fetch_max(snapshot_bytes, Relaxed);
        }
        if self.unmeasured.fetch_add(bytes, Relaxed) + bytes >= self.step() {
            self.measure();
        }
    }

    /// Returns the number of bytes after which the free space is measured again.
    pub fn step(&self) -> u64 {
        self.unit.load(Relaxed) / MEASUREMENTS_PER_UNIT
    }

    /// Returns the free space at the last measurement, if it is known.
    pub fn free(&self) -> Option<u64> {
        Some(self.free.load(Relaxed)).filter(|free| *free != UNKNOWN)
    }

    /// Returns the free space below which local writes of values are refused.
    pub fn reserved(&self) -> u64 {
        self.reserved.load(Relaxed)
    }

    /// Returns the room above the reserve below which space is low, however small the logs are.
    pub fn margin(&self) -> u64 {
        self.margin.load(Relaxed)
    }

    /// Returns whether local writes of values are refused.
    pub fn is_full(&self) -> bool {
        self.is_full.load(Relaxed)
    }

    /// Returns the free space at which they resume, or zero if they are accepted.
    pub fn awaited(&self) -> u64 {
        if self.is_full() { self.reserved() + self.unit.load(Relaxed) } else { 0 }
    }

    /// Returns whether space is so short that the logs should release what they can.
    pub fn is_tight(&self) -> bool {
        self.is_tight.load(Relaxed)
    }

    /// Waits until a write has found that space is tight, or a log has its first segment to trim.
    pub async fn tightened(&self) {
        self.tightened.notified().await;
    }

    /// Returns the size up to which a segment may grow.
    pub(crate) fn largest_segment(&self) -> u64 {
        self.free.load(Relaxed) / SEGMENT_SHARE
    }

    /// Starts to account for a snapshot that is being written.
    pub fn begin_snapshot(self: &Arc<Self>) -> UnfinishedSnapshot {
        UnfinishedSnapshot { space: self.clone(), bytes: 0 }
    }
}

/// Counts the file of a snapshot as free space until it is dropped.
#[derive(Debug)]
pub struct UnfinishedSnapshot {
    space: Arc<DiskSpace>,
    bytes: u64,
}

impl UnfinishedSnapshot {
    /// Notes that the file has grown to `bytes`.
    pub fn grow_to(&mut self, bytes: u64) {
        self.space.unfinished.fetch_add(bytes - self.bytes, Relaxed);
        self.bytes = bytes;
    }
}

impl Drop for UnfinishedSnapshot {
    fn drop(&mut self) {
        self.space.unfinished.fetch_sub(self.bytes, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::DiskUse::{Local, Removal, Replicated};
    use super::*;

    /// Returns a site with 10 MiB of data and 80 MiB of log, and its free MiB.
    fn watched() -> (Arc<DiskSpace>, Arc<AtomicU64>) {
        let (space, free) = (Arc::new(DiskSpace::default()), Arc::new(AtomicU64::new(1_000)));
        let shown = free.clone();
        space.watch(move || Some(shown.load(Relaxed) * MIB));
        let needs = DiskNeeds { snapshot: 10 * MIB, uncovered_snapshot: 6 * MIB, logs: 80 * MIB, margin: 0 };
        space.update(needs, &Limits::default());
        (space, free)
    }

    #[test]
    fn clients_stop_before_peers_and_deletes_stop_last() {
        let (space, free) = watched();
        let accepted = |mebibytes| {
            free.store(mebibytes, Relaxed);
            space.measure();
            [Local, Replicated, Removal].map(|kind| space.refuses(kind, 100).is_none())
        };
        assert_eq!(space.reserved(), 24 * MIB);
        assert_eq!(accepted(24), [true, true, true]);
        assert_eq!(accepted(23), [false, true, true]);
        assert_eq!(accepted(8), [false, false, true]);
        assert_eq!(accepted(1), [false, false, false]);
        assert_eq!(accepted(24), [false, true, true], "writes resume only a unit higher");
        assert_eq!(accepted(25), [true, true, true]);
    }

    #[test]
    fn a_growing_tree_raises_the_reserve_and_a_running_snapshot_stops_no_write() {
        let (space, free) = watched();
        free.store(30, Relaxed);
        space.note_commit(MIB, 15 * MIB);
        assert_eq!((space.reserved(), space.is_full()), (29 * MIB, false));
        let mut snapshot = space.begin_snapshot();
        free.store(18, Relaxed);
        snapshot.grow_to(12 * MIB);
        assert_eq!((space.measure(), space.is_full()), (Some(30 * MIB), false));
        drop(snapshot);
        assert_eq!((space.measure(), space.is_full()), (Some(18 * MIB), true));
    }

    #[test]
    fn a_disk_of_unknown_size_refuses_nothing() {
        let space = DiskSpace::default();
        space.watch(|| None);
        space.update(DiskNeeds { snapshot: 1 << 40, ..DiskNeeds::default() }, &Limits::default());
        assert!(space.refuses(Local, 1 << 40).is_none() && !space.is_tight() && space.free().is_none());
    }
}
