//! The limits of the system, each with its reason.
//!
//! The fields of [`Limits`] are configurable. The constants are fixed, and some of them define the valid range of a
//! field.

mod disk_space;
mod memory_bound;
mod overrides;
mod round_trip;

use std::sync::Arc;
use std::time::Duration;

pub use disk_space::{DiskNeeds, DiskSpace, DiskUse, UnfinishedSnapshot};
pub use memory_bound::{HeldMemory, MemoryBound};
pub use overrides::LimitOverrides;
pub use round_trip::extend_timeout;

/// The maximum length of a tree or site name in bytes. Names are used as directory names and metric labels.
pub const MAX_NAME_BYTES: usize = 63;
/// The maximum length of a key in bytes. Keys are held in memory and in every filter, so they must be small.
pub const MAX_KEY_BYTES: usize = 4 * 1024;
/// The highest value that `max_record_bytes` can be set to.
pub const MAX_RECORD_BYTES_CEILING: usize = 16 * 1024 * 1024;
/// The size in bytes at which a block is closed. A larger record gets its own block.
pub const BLOCK_BYTES: usize = 256 * 1024;
/// The maximum number of partitions of a tree. Each partition in a block adds 14 bytes to it.
pub const MAX_PARTITIONS: u16 = 64;
/// The default number of partitions of a tree.
pub const DEFAULT_PARTITIONS: u16 = 8;
/// The maximum number of sites that take part in one tree, apart from edge sites that only read it. This limits the
/// dependency vector of a block to 4 KiB.
pub const MAX_KNOWN_CLUSTERS: usize = 256;
/// The maximum number of peers of a site that are not sealed, and of the retirements that it knows. Each peer costs a
/// connection, and the notices of all retirements must fit into one report.
pub const MAX_PEERS: usize = 4_096;
/// The maximum number of trees that one batch writes to. Each tree adds 8 bytes to every record of the batch.
pub const MAX_BATCH_TREES: usize = 16;
/// The maximum number of prefixes that select which keys of a tree a site holds. Every key of a block is looked up
/// among them.
pub const MAX_INTEREST_PREFIXES: usize = 64;
/// The maximum total size of those key prefixes in bytes. They are sent in every hello message and its reply.
pub const MAX_INTEREST_BYTES: usize = 8 * 1024;
/// The maximum number of attachments to this site's report. Release 0.6 rejects a report with more.
pub const MAX_ATTACHMENTS: usize = 16;
/// The maximum number of attachments to the report of another site. It leaves room for those of later releases.
pub const MAX_RECEIVED_ATTACHMENTS: usize = 64;
/// The maximum total size of the attachments to a report, in bytes. A report must fit in one frame.
pub const MAX_ATTACHMENT_BYTES: usize = 256 * 1024;
/// The maximum size of a sink's state in bytes. The state is stored with the position whenever it changes.
pub const MAX_SINK_STATE_BYTES: usize = 1024 * 1024;
/// The maximum number of operations in an atomic batch.
pub const MAX_BATCH_OPERATIONS: usize = 10_000;
/// The maximum size of the value of a field or a list item in bytes, if `max_record_bytes` allows that much. The
/// concurrent values of several sites share one entry, which must fit in a chunk of a snapshot.
pub const MAX_ELEMENT_BYTES: usize = 2 * 1024 * 1024;
/// The maximum length of a saga's name in bytes.
pub const MAX_SAGA_NAME_BYTES: usize = 256;
/// The maximum number of steps in a saga. Each step rewrites the list of all steps.
pub const MAX_SAGA_STEPS: usize = 100;
/// The number of open sagas at which a tree refuses new ones. It bounds the cost of listing them.
pub const MAX_OPEN_SAGAS: u64 = 10_000;
/// The longest timeout of a saga, after which the memory of an abandoned one is released.
pub const MAX_SAGA_TIMEOUT: Duration = Duration::from_hours(30 * 24);
/// How long after its deadline the outcome of a saga is remembered, in milliseconds.
pub const SAGA_OUTCOME_MILLIS: u64 = 60 * 60 * 1_000;
/// The maximum number of frames in a group. The frame header stores the count in 16 bits.
pub const MAX_GROUP_FRAMES: usize = 60_000;
/// The maximum number of groups that a writer has in flight, if the log provider accepts more than one. Each group can
/// be as large as the limit on pending writes.
pub const MAX_GROUPS_IN_FLIGHT: usize = 16;
/// The default of `snapshot_log_bytes`. It bounds the replay of a tree that gains no disk space from a snapshot.
pub const DEFAULT_SNAPSHOT_LOG_BYTES: u64 = 256 * 1024 * 1024;
/// The least disk space in bytes for which a tree writes a snapshot. Below it, a small tree would write snapshots
/// constantly, and keep almost no history for readers.
pub const SNAPSHOT_MIN_GAIN_BYTES: u64 = 4 * 1024 * 1024;
/// The least age at which a snapshot is replaced to free disk space. Two snapshots then fit between two passes of the
/// collector, and more would free nothing sooner.
pub const SNAPSHOT_MIN_AGE: Duration = Duration::from_secs(15);

/// The configurable limits.
///
/// Some limits can be [reloaded](Self::reload) while a site runs. Each of these has a method with the name of its field.
/// The field holds the initial value, and the method returns the current one.
///
/// Later versions may add fields, so create it with `..Default::default()`.
///
/// # Examples
/// ```
/// # use tidewire_core_log::limits::Limits;
/// // Allow records of up to 4 MiB, and keep the other defaults.
/// let limits = Limits { max_record_bytes: 4 << 20, ..Limits::default() };
/// assert_eq!(limits.commit_deadline.as_secs(), 15);
/// ```
#[derive(Clone, Debug)]
pub struct Limits {
    /// The maximum size of a record in bytes, including key, value and header. Larger writes are rejected (HTTP 413).
    pub max_record_bytes: usize,
    /// The maximum number of bytes waiting to be committed in one tree. At the limit, appends wait.
    pub pending_bytes: usize,
    /// The maximum number of records waiting to be committed in one tree.
    pub pending_records: usize,
    /// The time that a group may take to become durable before the writer abandons it.
    pub commit_deadline: Duration,
    /// The time that a stopping tree may take to make its pending writes durable.
    pub drain_budget: Duration,
    /// The maximum time by which a remote write may be ahead of the wall clock. Writes further ahead are rejected.
    pub max_clock_skew: Duration,
    /// The number of bytes of recent groups that each tree keeps in memory for followers of its log.
    pub recent_bytes: usize,
    /// The target size of one log read in bytes.
    pub read_bytes: usize,
    /// The number of bytes that a filtered read loads from a segment at a time. This should fit in the cache of one
    /// core.
    pub read_piece_bytes: u64,
    /// The size in bytes from which a filtered read is split into two halves that run in parallel.
    pub parallel_read_bytes: usize,
    /// The distance in bytes between two index entries of a segment. A read starts at the nearest entry before its
    /// position.
    pub index_interval_bytes: u64,
    /// The size of the first segment file in bytes, and the least size of later ones. They double in size up to the
    /// maximum, but in a log that has been trimmed only to about an eighth of that log.
    pub segment_bytes_min: u64,
    /// The maximum size of a segment file in bytes.
    pub segment_bytes_max: u64,
    /// The number of bytes by which a segment file is extended with zeros ahead of use. Zero disables this prefilling.
    pub fill_slice_bytes: usize,
    /// The average group size in bytes at which prefilling stops, because it would cost more than it saves.
    pub fill_below_bytes: usize,
    /// The maximum rate of prefilling in bytes per second.
    pub fill_bytes_per_second: u64,
    /// The size in bytes up to which the file `INTENTS` collects batches across trees, before their logs are synced.
    /// Batches that take more than an eighth of this are synced in their logs at once.
    pub intents_bytes: usize,
    /// The maximum number of live keys that one range delete or delete by condition may remove at its origin. Each key
    /// becomes a tombstone while the tree is blocked, and a separate message in sinks that do not support ranges.
    pub range_delete_keys: usize,
    /// How long a restarted sink waits for a lease that its previous run in the same process could not release. A running
    /// sink never renews its lease, and does not lose it after this time.
    pub lease_ttl: Duration,
    /// The log growth in bytes that triggers a snapshot. The growth since the last snapshot must also exceed that
    /// snapshot's size.
    ///
    /// With the default of 256 MiB, a tree also writes a snapshot when its last one and the log after it are twice as
    /// large as its data. Any other value turns that off.
    pub snapshot_log_bytes: u64,
    /// The log growth in bytes since the last snapshot that triggers a snapshot at a clean shutdown. The default takes
    /// about a second to replay.
    pub snapshot_stop_bytes: u64,
    /// The number of records since the last snapshot that triggers a snapshot at a clean shutdown.
    pub snapshot_stop_records: u64,
    /// The time after a snapshot at which the next one is written, if the tree has changed. Zero turns this trigger off.
    pub snapshot_interval: Duration,
    /// The number of records since the last snapshot that triggers the next one. Zero turns this trigger off.
    pub snapshot_records: u64,
    /// The minimum time between two saves of the progress of a replay. Most replays end sooner and save nothing.
    pub replay_save_interval: Duration,
    /// The number of bytes of entries in one chunk of a snapshot.
    pub snapshot_chunk_bytes: usize,
    /// The maximum rate in bytes per second at which a snapshot copies entries during writes, to keep those writes
    /// fast. A snapshot exceeds it to keep up with a log that grows faster, or while the tombstones that it holds are
    /// filling the memory. Zero means no limit.
    pub snapshot_bytes_per_second: u64,
    /// The pause between two checks of whether a snapshot is due.
    pub snapshot_pause: Duration,
    /// The minimum interval between automatic passes of the collector over a log. Zero turns these passes off.
    pub gc_floor: Duration,
    /// The maximum interval between automatic passes of the collector over a log.
    pub gc_ceiling: Duration,
    /// The age after which records may be trimmed even if a peer, sink or named reader still needs them. Zero means
    /// never.
    pub wal_retention: Duration,
    /// The retained log size in bytes above which an alarm is raised and collection becomes urgent. This never trims
    /// records that are still needed. Zero means no limit.
    pub wal_max_bytes: u64,
    /// The time that a remote write may wait for its dependencies before they are requested from peers that relay on
    /// demand. Zero disables these requests.
    pub relay_after: Duration,
    /// The maximum number of bytes of remote writes in a tree that are waiting for log capacity or for their
    /// dependencies. At the limit, peers wait, but each session may still deliver one page.
    pub apply_buffer_bytes: u64,
    /// The minimum time that tombstones are kept, even if no older write can arrive. A new site that writes before it
    /// has received them is rejected only if its clock lags by more than this.
    pub reap_after: Duration,
    /// The number of entries that tombstone reaping examines each time it takes the lock.
    pub reap_slots: usize,
    /// The maximum number of bytes of keys and values in the streams of a tree. Above it, appends are rejected. Zero
    /// means no limit.
    pub stream_bytes: u64,
    /// The rules for trimming streams automatically.
    pub stream_rules: Vec<StreamRule>,
    /// Whether a tree moves its older values to files. Its keys always stay in memory.
    pub values_on_disk: bool,
    /// The size of the recent values that such a tree keeps in memory. At twice this size, writes wait.
    pub value_buffer_bytes: u64,
    /// The size at which a value file is closed.
    pub value_file_bytes: u64,
    /// The total size of unused value files above which snapshots are written in order to release them.
    pub value_garbage_bytes: u64,
    /// The disk space that such a tree keeps free in addition to room for two snapshots, by rejecting new values.
    /// Deletes and cleaning need it to free anything.
    pub value_reserve_bytes: u64,
    /// How often each value file is read and checked. Zero turns the checks off.
    pub value_check_interval: Duration,
    /// The maximum time that a committer waits for more writers before it writes a group.
    pub linger: Duration,
    /// The memory limit of the process, shared by all trees.
    pub memory: Arc<MemoryBound>,
    /// The free space of the site's disk, shared by all its trees.
    #[doc(hidden)]
    pub disk: Arc<DiskSpace>,
    /// The values that reloads have set. All clones share them.
    pub overrides: Arc<LimitOverrides>,
}

/// A retention rule for the streams under a path prefix. Only the rule with the longest matching prefix applies.
///
/// Later versions may add fields, so create it with `..Default::default()`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamRule {
    /// The prefix of the stream paths that the rule applies to.
    pub prefix: String,
    /// The age after which items are trimmed.
    pub max_age: Option<Duration>,
    /// The maximum number of bytes of keys and values in a stream. Above it, the oldest items are trimmed, but the last
    /// item is always kept.
    pub max_bytes: Option<u64>,
    /// Whether to trim the items that every consumer of the stream has finished. The other limits apply regardless.
    pub trim_consumed: bool,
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
            intents_bytes: 1024 * 1024,
            range_delete_keys: 100_000,
            lease_ttl: Duration::from_secs(15),
            snapshot_log_bytes: DEFAULT_SNAPSHOT_LOG_BYTES,
            snapshot_stop_bytes: 64 * 1024 * 1024,
            snapshot_stop_records: 500_000,
            snapshot_interval: Duration::ZERO,
            snapshot_records: 0,
            replay_save_interval: Duration::from_secs(10),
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
            values_on_disk: false,
            value_buffer_bytes: 128 * 1024 * 1024,
            value_file_bytes: 64 * 1024 * 1024,
            value_garbage_bytes: 256 * 1024 * 1024,
            value_reserve_bytes: 1024 * 1024 * 1024,
            value_check_interval: Duration::from_hours(7 * 24),
            linger: Duration::from_micros(50),
            memory: Arc::default(),
            disk: Arc::default(),
            overrides: Arc::default(),
        }
    }
}

impl Limits {
    /// Returns very small limits for tests and simulation, so that rollover, splitting and waiting happen constantly.
    /// The collector rarely runs automatically, because most tests read whole logs.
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
            intents_bytes: 6 * 1024,
            snapshot_log_bytes: 8 * 1024,
            snapshot_stop_bytes: 4 * 1024,
            snapshot_chunk_bytes: 256,
            snapshot_bytes_per_second: 256 * 1024,
            snapshot_pause: Duration::from_millis(200),
            gc_floor: Duration::from_hours(1),
            reap_after: Duration::ZERO,
            reap_slots: 8,
            value_buffer_bytes: 2 * 1024,
            value_file_bytes: 8 * 1024,
            value_garbage_bytes: 8 * 1024,
            value_reserve_bytes: 64 * 1024,
            linger: Duration::ZERO,
            ..Self::default()
        }
    }

    /// Returns [`tiny`](Self::tiny) limits with an index and reads small enough to divide a tiny segment into several
    /// pieces. Intended for the unit tests of the log and the tree.
    #[cfg(any(test, feature = "test-util"))]
    #[doc(hidden)]
    pub fn tiny_with_small_reads() -> Self {
        Self { read_piece_bytes: 700, parallel_read_bytes: 1_000, index_interval_bytes: 300, ..Self::tiny() }
    }
}
