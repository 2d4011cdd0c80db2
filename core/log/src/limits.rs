//! Every bound of the system in one place, each with its reason.
//!
//! Fields of [`Limits`] can be configured; the constants are fixed, some of them as the range of a field.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// Longest name of a tree or cluster in bytes: it becomes a folder name and a metric label.
pub const MAX_NAME_BYTES: usize = 63;
/// Longest key in bytes: keys live in memory and in every filter, so they stay small.
pub const MAX_KEY_BYTES: usize = 4 * 1024;
/// Largest value of `max_record_bytes` that a configuration may ask for.
pub const MAX_RECORD_BYTES_CEILING: usize = 16 * 1024 * 1024;
/// A block is closed when it holds this many bytes; a larger record has a block of its own.
pub const BLOCK_BYTES: usize = 256 * 1024;
/// Most partitions of a tree: each costs 14 bytes in a block that touches it.
pub const MAX_PARTITIONS: u16 = 64;
/// Partitions of a tree that says nothing else.
pub const DEFAULT_PARTITIONS: u16 = 8;
/// Most clusters that a cluster can know: bounds the dependency vector of a block at 4 KiB.
pub const MAX_KNOWN_CLUSTERS: usize = 256;
/// Most prefixes of the keys that a cluster holds of a tree: each key of a block is looked up among them.
pub const MAX_INTEREST_PREFIXES: usize = 64;
/// Most bytes of such prefixes together: they travel in every hello and its answer.
pub const MAX_INTEREST_BYTES: usize = 8 * 1024;
/// Longest state of a sink in bytes: it is stored beside the position whenever it changes.
pub const MAX_SINK_STATE_BYTES: usize = 4 * 1024;
/// Most operations in one atomic batch.
pub const MAX_BATCH_OPERATIONS: usize = 10_000;
/// Most frames in one group: the frame header counts them in 16 bits.
pub const MAX_GROUP_FRAMES: usize = 60_000;
/// Most groups that a writer has in flight, where the log's provider takes more than one: each may hold as much as may
/// be pending.
pub const MAX_GROUPS_IN_FLIGHT: usize = 16;

/// The bounds that a configuration can change.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Key, value and header of one record together, in bytes. Above it a write is refused (413).
    pub max_record_bytes: usize,
    /// Bytes that may wait for the committer in one tree; at the bound an append waits.
    pub pending_bytes: usize,
    /// Records that may wait for the committer in one tree.
    pub pending_records: usize,
    /// How long one group may take to become durable before it is given up on.
    pub commit_deadline: Duration,
    /// How long a stopping tree may take to make durable what is pending.
    pub drain_budget: Duration,
    /// How far ahead of the wall clock a remote write may be before it is refused.
    pub max_clock_skew: Duration,
    /// Recent groups kept in memory for followers, bytes per tree.
    pub recent_bytes: usize,
    /// Bytes that one read of the log aims at.
    pub read_bytes: usize,
    /// Bytes that a filtered read takes from a segment at once. They should fit the cache of one core.
    pub read_piece_bytes: u64,
    /// A filtered read of at least this many bytes is split in two halves, which are read in parallel.
    pub parallel_read_bytes: usize,
    /// Bytes of a segment between two entries of its index. A read starts at the nearest entry before its position.
    pub index_interval_bytes: u64,
    /// Smallest segment file in bytes; segments double from here.
    pub segment_bytes_min: u64,
    /// Largest segment file in bytes.
    pub segment_bytes_max: u64,
    /// A segment's file grows by slices of so many bytes of zeros, ahead of use; 0 fills nothing.
    pub fill_slice_bytes: usize,
    /// Nothing is filled while the groups of a log are as long as this on average: it would cost more than it saves.
    pub fill_below_bytes: usize,
    /// Bytes a second that are filled at most.
    pub fill_bytes_per_second: u64,
    /// Most keys that one range delete removes at its origin, in keys that hold a value: each becomes a tombstone
    /// while the tree stands still, and a message in a sink that has no ranges.
    pub range_delete_keys: usize,
    /// How long the runner of a sink may show no sign of life before another one takes over, and it stops itself.
    pub lease_ttl: Duration,
    /// A snapshot is written when the log since the last one has more bytes than this, and than that snapshot.
    pub snapshot_log_bytes: u64,
    /// A clean stop writes a snapshot when the log since the last one has so many bytes: about a second of replay.
    pub snapshot_stop_bytes: u64,
    /// Or so many records.
    pub snapshot_stop_records: u64,
    /// Bytes of entries in one chunk of a snapshot.
    pub snapshot_chunk_bytes: usize,
    /// Bytes of entries a second that a snapshot takes up while writes go on, so that they hardly notice; 0 is no bound.
    pub snapshot_bytes_per_second: u64,
    /// How long the log is left alone after a look whether a snapshot is due.
    pub snapshot_pause: Duration,
    /// Shortest time between two passes of the collector over a log by itself.
    pub gc_floor: Duration,
    /// Longest time.
    pub gc_ceiling: Duration,
    /// Entries older than this may be trimmed though a consumer needs them; zero: none are.
    pub wal_retention: Duration,
    /// A log that retains more bytes raises an alarm and is collected with urgency; zero: no bound. Never trims past a
    /// consumer.
    pub wal_max_bytes: u64,
    /// How long a write of another cluster may wait for what it depends on before neighbours that forward on demand are
    /// asked for it; zero: none is ever asked.
    pub relay_after: Duration,
    /// Bytes of other clusters' writes that may wait in a tree to be applied, for room or for what they depend on. Then
    /// peers wait; each session may bring one page all the same.
    pub apply_buffer_bytes: u64,
    /// How long tombstones are kept at least, though no older write can arrive: a cluster that joins and writes before
    /// it has heard of them is not refused unless its clock lags by more than this.
    pub reap_after: Duration,
    /// Entries that reaping looks at under one lock.
    pub reap_slots: usize,
    /// Bytes of keys and values that the streams of a tree may keep: above it appends are refused; zero: no bound.
    pub stream_bytes: u64,
    /// Which items of streams are trimmed by themselves.
    pub stream_rules: Vec<StreamRule>,
    /// Longest time that a committer waits for more writers before it writes a group.
    pub linger: Duration,
    /// How much memory the process may use; all trees share it.
    pub memory: Arc<MemoryBound>,
}

/// What the streams keep whose paths begin so. Of several rules for a path that with the longest prefix counts, alone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamRule {
    /// What the paths begin with.
    pub prefix: String,
    /// Items that were appended longer ago are trimmed.
    pub max_age: Option<Duration>,
    /// The oldest items are trimmed while a stream has more bytes of keys and values than this; the last one stays.
    pub max_bytes: Option<u64>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_record_bytes: 1024 * 1024,
            pending_bytes: 4 * 1024 * 1024,
            pending_records: 10_000,
            commit_deadline: Duration::from_secs(15),
            drain_budget: Duration::from_secs(75),
            max_clock_skew: Duration::from_secs(30),
            recent_bytes: 16 * 1024 * 1024,
            read_bytes: 512 * 1024,
            read_piece_bytes: 256 * 1024,
            parallel_read_bytes: 1024 * 1024,
            index_interval_bytes: 64 * 1024,
            segment_bytes_min: 1024 * 1024,
            segment_bytes_max: 64 * 1024 * 1024,
            fill_slice_bytes: 128 * 1024,
            fill_below_bytes: 64 * 1024,
            fill_bytes_per_second: 512 * 1024 * 1024,
            range_delete_keys: 100_000,
            lease_ttl: Duration::from_secs(15),
            snapshot_log_bytes: 256 * 1024 * 1024,
            snapshot_stop_bytes: 64 * 1024 * 1024,
            snapshot_stop_records: 500_000,
            snapshot_chunk_bytes: 256 * 1024,
            snapshot_bytes_per_second: 24 * 1024 * 1024,
            snapshot_pause: Duration::from_secs(5),
            gc_floor: Duration::from_secs(30),
            gc_ceiling: Duration::from_hours(1),
            wal_retention: Duration::ZERO,
            stream_bytes: 1024 * 1024 * 1024,
            stream_rules: Vec::new(),
            wal_max_bytes: 0,
            relay_after: Duration::from_secs(5),
            apply_buffer_bytes: 16 * 1024 * 1024,
            reap_after: Duration::from_mins(1),
            reap_slots: 4096,
            linger: Duration::from_micros(50),
            memory: Arc::default(),
        }
    }
}

impl Limits {
    /// Tiny bounds, so that rollover, splitting and waiting happen all the time. For tests and simulation. The collector
    /// hardly comes by itself: most tests read whole logs.
    pub fn tiny() -> Self {
        Self {
            max_record_bytes: 64 * 1024,
            pending_bytes: 8 * 1024,
            pending_records: 64,
            recent_bytes: 4 * 1024,
            read_bytes: 2 * 1024,
            segment_bytes_min: 4 * 1024,
            segment_bytes_max: 16 * 1024,
            fill_slice_bytes: 1024,
            fill_below_bytes: 1024,
            snapshot_log_bytes: 8 * 1024,
            snapshot_stop_bytes: 4 * 1024,
            snapshot_chunk_bytes: 256,
            snapshot_bytes_per_second: 256 * 1024,
            snapshot_pause: Duration::from_millis(200),
            gc_floor: Duration::from_hours(1),
            reap_after: Duration::ZERO,
            reap_slots: 8,
            linger: Duration::ZERO,
            ..Self::default()
        }
    }

    /// [`tiny`](Self::tiny), with an index and reads that are small enough to divide a tiny segment into several pieces.
    /// For the unit tests of the log and the tree.
    #[cfg(any(test, feature = "test-util"))]
    #[doc(hidden)]
    pub fn tiny_with_small_reads() -> Self {
        Self { read_piece_bytes: 700, parallel_read_bytes: 1_000, index_interval_bytes: 300, ..Self::tiny() }
    }
}

/// Bytes of records after which the memory of the process is looked at again.
const MEMORY_LOOK_BYTES: u64 = 1024 * 1024;

/// How much memory a process may use; all trees of a cluster share it. At the bound they refuse what would make them larger,
/// before the system ends the process. It is looked at while there are writes, so an idle process does nothing for it.
#[derive(Debug, Default)]
pub struct MemoryBound {
    most: u64,
    usage: Option<fn() -> Option<u64>>,
    used: AtomicU64,
    /// Bytes of records since the last look.
    taken: AtomicU64,
    is_full: AtomicBool,
}

impl MemoryBound {
    /// A bound in bytes, and what says how many the process uses; zero is no bound.
    pub fn new(most: u64, usage: fn() -> Option<u64>) -> Self {
        Self { most, usage: Some(usage), ..Self::default() }
    }

    /// The bound in bytes; zero is none.
    pub fn most(&self) -> u64 {
        self.most
    }

    /// Looks how many bytes the process uses.
    pub fn look(&self) -> u64 {
        self.taken.store(0, Ordering::Relaxed);
        let used = self.usage.and_then(|usage| usage()).unwrap_or(0);
        self.used.store(used, Ordering::Relaxed);
        used
    }

    /// Why there is no room for so many bytes of records, with what to do; None: there is.
    pub fn refuses(&self, bytes: u64) -> Option<String> {
        if self.most == 0 {
            return None;
        }
        let taken = self.taken.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let is_due = taken >= MEMORY_LOOK_BYTES || self.is_full.load(Ordering::Relaxed);
        let used = if is_due { self.look() } else { self.used.load(Ordering::Relaxed) };
        let is_full = used >= self.most;
        let said = is_full.then(|| {
            format!(
                "memory is full: the process uses {} MiB, and limits.max_memory_bytes is {} MiB; no value is taken. Delete keys on this cluster, or give the process more memory",
                used >> 20,
                self.most >> 20
            )
        });
        if self.is_full.swap(is_full, Ordering::Relaxed) != is_full {
            match &said {
                Some(reason) => tracing::warn!(reason, "memory is full: values are refused"),
                None => tracing::info!("there is memory again: values are taken"),
            }
        }
        said
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    static USED: AtomicU64 = AtomicU64::new(0);

    #[test]
    fn there_is_room_below_the_bound_and_without_one() {
        let usage = || Some(USED.load(Ordering::Relaxed));
        let (bound, none) = (MemoryBound::new(100, usage), MemoryBound::default());
        for used in [0, 99, 100, 5_000, 99] {
            USED.store(used, Ordering::Relaxed);
            assert_eq!(bound.refuses(MEMORY_LOOK_BYTES).is_none(), used < 100, "{used}");
            assert!(none.refuses(MEMORY_LOOK_BYTES).is_none());
        }
        USED.store(100, Ordering::Relaxed);
        let small = (0..1_000).take_while(|_| bound.refuses(2_000).is_none()).count() as u64;
        assert_eq!(small, MEMORY_LOOK_BYTES / 2_000, "so much comes in between two looks");
        USED.store(99, Ordering::Relaxed);
        assert!(bound.refuses(1).is_none(), "the first write after that is taken");
    }
}
