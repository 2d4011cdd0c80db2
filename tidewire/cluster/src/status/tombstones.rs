//! [`DeadStatus`]: the tombstones of a tree, and why they are kept.

use serde::{Deserialize, Serialize};
use tidewire_core::tree::{ReapHold, ReapReport};

/// The tombstones, expired entries and deleted ranges of a tree.
///
/// They are kept until no older write can arrive that would bring a key back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct DeadStatus {
    /// The number of deleted keys, and of removed contributions to merged values.
    pub tombstones: u64,
    /// The number of expired keys.
    pub expired: u64,
    /// The number of deleted ranges, counted as non-overlapping pieces.
    pub ranges: u64,
    /// The HLC timestamp up to which tombstones were removed.
    pub reaped: String,
    /// Why the last garbage collection kept the rest, or `None` if there are no tombstones.
    #[serde(default)]
    pub held_by: Option<String>,
    /// The time up to which the cause in `held_by` allows removal, in milliseconds since 1970. For a site, this is the
    /// time up to which all its writes have arrived.
    #[serde(default)]
    pub held_since_ms: Option<u64>,
    /// The number of removed contributions among the tombstones.
    #[serde(default)]
    pub removed_contributions: u64,
    /// The sites whose removed totals are kept until they have seen the removal.
    #[serde(default)]
    pub awaited_sites: Vec<String>,
}

impl DeadStatus {
    /// The state after a garbage collection.
    pub(crate) fn of(report: &ReapReport) -> Self {
        let held = (report.left.total() > 0).then_some(report);
        let awaited = report.awaited.iter().filter(|_| report.removed_contributions > 0);
        let awaited_sites: Vec<String> = awaited.map(ToString::to_string).collect();
        let confirmation = match &awaited_sites[..] {
            [] => String::new(),
            sites => format!(", and by {}, which must confirm the removal of counters", sites.join(" and ")),
        };
        Self {
            tombstones: report.left.tombstones,
            expired: report.left.expired,
            ranges: report.left.ranges,
            reaped: report.reaped.to_string(),
            held_by: held.map(|report| held_by(&report.held_by) + &confirmation),
            held_since_ms: held.map(|report| report.complete.millis()),
            removed_contributions: report.removed_contributions,
            awaited_sites,
        }
    }
}

/// Describes why tombstones are kept, to follow the words "kept by".
fn held_by(hold: &ReapHold) -> String {
    match hold {
        ReapHold::Undeclared => "site startup, which is still in progress".to_owned(),
        ReapHold::Origin(name) => format!("writes from {name} that may still arrive"),
        ReapHold::Consumer(name) => format!("{name}, which has not acknowledged more of the log"),
        ReapHold::Unheard(name) => format!("{name}, which has not responded since this site started"),
        ReapHold::Unfilled(name) => format!("{name}, which has not delivered the changes from the last seed"),
        ReapHold::Seed => "the seed that this tree is waiting for".to_owned(),
        ReapHold::Reading => "a snapshot that is being written or sent".to_owned(),
        ReapHold::Parked => "a dead letter that may be replayed".to_owned(),
        ReapHold::Age => "the minimum tombstone age".to_owned(),
    }
}
