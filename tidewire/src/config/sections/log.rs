//! `[log]`: the settings of the write-ahead log, and the tables that are passed on to log providers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_core::limits::Limits;
use tidewire_core::wal::file::FileSource;

use crate::config::bounds::{Bounds, at_least, between, bytes, gib, kib, millis, minutes, seconds};
use crate::config::declaration::settings;
use crate::config::{ByteSize, HumanDuration};

/// The lower bound of both segment sizes.
pub(crate) const SMALLEST_SEGMENT: ByteSize = ByteSize::new(4 * 1024);

settings! {
    /// `[log]`: the write-ahead log of each tree.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct LogSettings {
        /// "files", or a log provider of your own server; pinned when a tree is created.
        pub provider: String = FileSource::NAME.to_owned(),
        /// The first segment file; the next ones double.
        ///
        /// At least 4KiB and at most `segment_bytes_max`.
        pub segment_bytes_min: ByteSize = bytes(Limits::default().segment_bytes_min),
        /// Where segment files stop doubling.
        #[bounds(between(SMALLEST_SEGMENT, gib(4)))]
        pub segment_bytes_max: ByteSize = bytes(Limits::default().segment_bytes_max),
        /// Bytes that may wait for the disk; at the bound writers wait.
        #[bounds(between(kib(64), gib(1)))]
        pub pending_bytes: ByteSize = bytes(Limits::default().pending_bytes as u64),
        /// Recent groups kept in memory for those that follow the log.
        #[bounds(between(bytes(0), gib(4)))]
        pub recent_bytes: ByteSize = bytes(Limits::default().recent_bytes as u64),
        /// Longest time that a group waits for more writes; at most 10ms.
        #[bounds(between(seconds(0), millis(10)))]
        pub linger: HumanDuration = Limits::default().linger.into(),
        /// Older entries go though a consumer needs them: a peer is seeded anew, a sink halts; 0s: off.
        #[bounds(retention_bounds())]
        pub wal_retention: HumanDuration = Limits::default().wal_retention.into(),
        /// A log that retains more raises an alarm; nothing that is needed goes. 0B: off.
        pub wal_max_bytes: ByteSize = bytes(Limits::default().wal_max_bytes),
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
            "{value} would leave a peer no time to come back; write {bounds}, or \"0s\" for no such bound"
        )
    })
}

/// `[log.NAME]` or `[transports.NAME]`: the settings of the log provider or transport of that name, which reads them itself.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(transparent)]
pub struct ProviderSettings(pub toml::Table);

// By their text: a table may hold numbers that are not equal to themselves.
impl PartialEq for ProviderSettings {
    fn eq(&self, other: &Self) -> bool {
        self.0.to_string() == other.0.to_string()
    }
}

impl Eq for ProviderSettings {}
