//! [`ShutdownReport`]: the work that a shutdown could not finish in time.

use serde::{Deserialize, Serialize};

/// What a shutdown had to abandon. No acknowledged write is lost because of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct ShutdownReport {
    /// When the site stopped, in milliseconds since 1970.
    pub stopped_ms: u64,
    /// The amounts of work.
    pub abandoned: AbandonedWork,
}

/// The amounts of work that were abandoned, by kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
#[non_exhaustive]
pub struct AbandonedWork {
    /// The client requests that got no complete response. A Redis pipeline counts as one.
    pub requests: u64,
    /// The client connections that were cut.
    pub connections: u64,
    /// The records that were not durable yet. Their writers got an error.
    pub uncommitted_records: u64,
    /// The records that peers had not acknowledged, counted once per peer. They are sent after the next start.
    pub unsent_records: u64,
    /// The records that sinks had not delivered, counted once per sink. They are delivered after the next start.
    pub undelivered_changes: u64,
}

impl AbandonedWork {
    /// Returns each count with the name of its field.
    pub(crate) fn by_kind(&self) -> [(&'static str, u64); 5] {
        [
            ("requests", self.requests),
            ("connections", self.connections),
            ("uncommitted_records", self.uncommitted_records),
            ("unsent_records", self.unsent_records),
            ("undelivered_changes", self.undelivered_changes),
        ]
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        Self {
            requests: self.requests.saturating_add(other.requests),
            connections: self.connections.saturating_add(other.connections),
            uncommitted_records: self.uncommitted_records.saturating_add(other.uncommitted_records),
            unsent_records: self.unsent_records.saturating_add(other.unsent_records),
            undelivered_changes: self.undelivered_changes.saturating_add(other.undelivered_changes),
        }
    }
}

/// Lists the counts that are not zero, such as `1 request, 20 unsent records`.
impl std::fmt::Display for AbandonedWork {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let describe = |(kind, count): (&str, u64)| {
            let noun = if count == 1 { kind.trim_end_matches('s') } else { kind };
            (count > 0).then(|| format!("{count} {}", noun.replace('_', " ")))
        };
        let parts: Vec<String> = self.by_kind().into_iter().filter_map(describe).collect();
        if parts.is_empty() { f.write_str("nothing") } else { f.write_str(&parts.join(", ")) }
    }
}
