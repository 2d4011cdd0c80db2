//! `[log]`: the settings of the write-ahead log, and the tables that are passed on to log providers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_core::limits::Limits;
use tidewire_core::wal::file::FileSource;

use crate::config::{ByteSize, HumanDuration};

/// `[log]`: the write-ahead log of each tree.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct LogSettings {
    /// Who keeps the logs: `files`, or a log provider of the program. Pinned when a tree is created.
    pub provider: String,
    /// Size of the first segment file; the next ones double.
    pub segment_bytes_min: ByteSize,
    /// Size at which segment files stop doubling.
    pub segment_bytes_max: ByteSize,
    /// Bytes that may wait for the disk.
    pub pending_bytes: ByteSize,
    /// Recent groups kept in memory for those that follow the log.
    pub recent_bytes: ByteSize,
    /// Longest time that a group waits for more writes.
    pub linger: HumanDuration,
    /// Older entries may be trimmed though a consumer needs them; zero: none may.
    pub wal_retention: HumanDuration,
    /// A log that retains more raises an alarm; zero: no bound.
    pub wal_max_bytes: ByteSize,
    /// The settings of log providers, by name.
    #[serde(flatten)]
    pub providers: BTreeMap<String, ProviderSettings>,
}

impl Default for LogSettings {
    fn default() -> Self {
        let limits = Limits::default();
        Self {
            provider: FileSource::NAME.to_owned(),
            providers: BTreeMap::new(),
            segment_bytes_min: ByteSize::new(limits.segment_bytes_min),
            segment_bytes_max: ByteSize::new(limits.segment_bytes_max),
            pending_bytes: ByteSize::new(limits.pending_bytes as u64),
            recent_bytes: ByteSize::new(limits.recent_bytes as u64),
            linger: limits.linger.into(),
            wal_retention: limits.wal_retention.into(),
            wal_max_bytes: ByteSize::new(limits.wal_max_bytes),
        }
    }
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
