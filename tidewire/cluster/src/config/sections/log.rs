//! `[log]`: the settings of the write-ahead log, and the tables that are passed on to log providers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_core::limits::Limits;
use tidewire_core::wal::file::FileSource;

use crate::config::bounds::{Bounds, at_least, between, bytes, gib, hours, kib, millis, minutes, seconds};
use crate::config::declaration::settings;
use crate::config::reloading::FIXED_PROVIDER;
use crate::config::{ByteSize, HumanDuration};

/// The lower bound of both segment sizes.
pub(crate) const SMALLEST_SEGMENT: ByteSize = ByteSize::new(4 * 1024);

settings! {
    /// The `[log]` section: the write-ahead log of each tree.
    ///
    /// Later versions may add fields, so create it with `..Default::default()`.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
    pub struct LogSettings {
        /// The backend that stores the logs: "files", or a provider in a custom server. Fixed when a tree is created.
        ///
        /// Its own settings go in `[log.NAME]`. See docs/connect/plugins.md.
        #[setting(needs_restart(FIXED_PROVIDER))]
        pub provider: String = FileSource::NAME.to_owned(),
        /// The size of a log's first segment file. Later ones double in size until the log is trimmed, and then take
        /// about an eighth of it.
        ///
        /// At least 4KiB and at most `segment_bytes_max`. See docs/operate/running.md#disk.
        #[setting(reloadable)]
        pub segment_bytes_min: ByteSize = bytes(Limits::default().segment_bytes_min),
        /// The size at which segment files stop growing.
        #[bounds(between(SMALLEST_SEGMENT, gib(4)))]
        #[setting(reloadable)]
        pub segment_bytes_max: ByteSize = bytes(Limits::default().segment_bytes_max),
        /// The size of each tree's buffer for writes that are not yet on disk. Writers wait while it is full.
        ///
        /// It grows to `limits.max_record_bytes` if that is larger. A transaction may write six times as much, up to 24 MiB.
        /// See docs/operate/running.md#back-pressure.
        #[bounds(between(kib(64), gib(1)))]
        #[setting(needs_restart(
            "it is also the size of the largest batch, for which client ports and batches across trees size \
             their buffers when they start"
        ))]
        pub pending_bytes: ByteSize = bytes(Limits::default().pending_bytes as u64),
        /// The size of each tree's in-memory cache of recent commits, which serves links, sinks and readers.
        #[bounds(between(bytes(0), gib(4)))]
        #[setting(reloadable)]
        pub recent_bytes: ByteSize = bytes(Limits::default().recent_bytes as u64),
        /// How long a commit may wait so that other writers can share its disk sync, up to 10ms.
        ///
        /// A single writer never waits, nor do more writers than could join in that time (100 by default). Writes on the
        /// Redis port may wait longer, unless this is zero.
        #[bounds(between(seconds(0), millis(10)))]
        #[setting(reloadable)]
        pub linger: HumanDuration = Limits::default().linger.into(),
        /// Older records are trimmed even if a peer or sink needs them. The peer is then seeded, and the sink follows
        /// on_position_lost. "0s" turns this off.
        ///
        /// See docs/operate/retention.md.
        #[bounds(retention_bounds())]
        #[setting(reloadable)]
        pub wal_retention: HumanDuration = Limits::default().wal_retention.into(),
        /// A log that retains more than this raises an alarm, but needed records are kept. "0B" turns this off.
        ///
        /// Any other value must be at least `segment_bytes_max`.
        #[setting(reloadable)]
        pub wal_max_bytes: ByteSize = bytes(Limits::default().wal_max_bytes),
        /// The shortest time between two runs of the collector, which trims logs and removes tombstones. "0s" turns
        /// automatic runs off.
        ///
        /// `tidewire gc` still runs it.
        #[bounds(gc_interval_bounds())]
        #[setting(reloadable)]
        pub gc_interval: HumanDuration = Limits::default().gc_floor.into(),
        /// The longest time between two runs of the collector, which it reaches while it has nothing to do.
        ///
        /// If `gc_interval` is longer, that applies.
        #[bounds(between(seconds(1), hours(24 * 7)))]
        #[setting(reloadable)]
        pub gc_idle_interval: HumanDuration = Limits::default().gc_ceiling.into(),
        /// A tree that has changed writes a snapshot when its last one is this old. "0s" turns this off.
        ///
        /// See docs/operate/running.md#snapshots.
        #[bounds(snapshot_interval_bounds())]
        #[setting(reloadable)]
        pub snapshot_interval: HumanDuration = Limits::default().snapshot_interval.into(),
        /// A tree writes a snapshot when it has this many records since its last one. 0 turns this off.
        #[setting(reloadable)]
        pub snapshot_records: u32 = Limits::default().snapshot_records.try_into().unwrap_or(u32::MAX),
        /// The shortest time between two saves of a long replay at startup. An interrupted start resumes from the last.
        ///
        /// See docs/operate/running.md#a-long-replay.
        #[bounds(between(millis(1), hours(24)))]
        #[setting(needs_restart("it applies to the replay of logs at startup"))]
        pub replay_save_interval: HumanDuration = Limits::default().replay_save_interval.into(),
        #[other_keys]
        /// The settings of log providers, by name.
        pub providers: BTreeMap<String, ProviderSettings>,
    }
}

impl Default for LogSettings {
    fn default() -> Self {
        Self::with_defaults()
    }
}

/// The bounds of `wal_retention`, both in `[log]` and for a single tree.
pub(super) fn retention_bounds() -> Bounds<HumanDuration> {
    at_least(minutes(1)).or_zero().message(|value, bounds| {
        format!(
            "{value} would leave a peer too little time to reconnect; write {bounds}, or \"0s\" for no limit"
        )
    })
}

/// The bounds of `gc_interval`, both in `[log]` and for a single tree.
pub(super) fn gc_interval_bounds() -> Bounds<HumanDuration> {
    between(seconds(1), hours(24 * 7)).or_zero()
}

/// The bounds of `snapshot_interval`, both in `[log]` and for a single tree. Trees check it every five seconds at most.
pub(super) fn snapshot_interval_bounds() -> Bounds<HumanDuration> {
    between(seconds(5), hours(24 * 365)).or_zero()
}

/// A `[log.NAME]`, `[transports.NAME]` or `[stores.NAME]` section. The component that it configures parses it.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(transparent)]
pub struct ProviderSettings(pub toml::Table);

// Tables are compared as text because they can contain NaN, which is not equal to itself.
impl PartialEq for ProviderSettings {
    fn eq(&self, other: &Self) -> bool {
        self.0.to_string() == other.0.to_string()
    }
}

impl Eq for ProviderSettings {}
