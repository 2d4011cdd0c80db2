//! [`Collected`], the garbage collection report that the HTTP API returns and the command line prints.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_core::gc::{Claim, GcInputs, GcReport, Holder};
use tidewire_core::tree::{Graves, ReapReport};
use tidewire_core::wal::Bounds;

use crate::status::{DeadStatus, StableStatus};

/// The size of a log.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Held {
    /// The first position that is kept.
    pub first: String,
    /// The position of the next record.
    pub next: String,
    pub records: u64,
    pub retained_bytes: u64,
    pub physical_bytes: u64,
}

impl From<&Bounds> for Held {
    fn from(bounds: &Bounds) -> Self {
        Self {
            first: bounds.first.to_string(),
            next: bounds.next.to_string(),
            records: bounds.records,
            retained_bytes: bounds.retained_bytes,
            physical_bytes: bounds.physical_bytes,
        }
    }
}

/// A consumer of the log.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct CollectedConsumer {
    pub name: String,
    /// `holds`, `silent` (it has reported nothing of this log, and holds everything) or `fell_off`.
    pub state: String,
    /// The position that it holds, where it holds one.
    pub position: Option<String>,
    /// The number of bytes from that position to the end of the log.
    pub bytes: u64,
}

/// The reason why the log is not trimmed further.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct HeldBy {
    /// A consumer's name, `checkpoint` for the tree's own recovery, or `age` if older records were trimmed by age.
    pub consumer: String,
    /// The first position that is held.
    pub position: String,
    /// The number of bytes from that position to the end of the log.
    pub bytes: u64,
}

/// Tombstones, expired entries and deleted ranges that were removed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Reaped {
    pub tombstones: u64,
    pub expired: u64,
    pub ranges: u64,
    /// Those that are still there, and why.
    pub left: DeadStatus,
}

impl From<&ReapReport> for Reaped {
    fn from(report: &ReapReport) -> Self {
        let Graves { tombstones, expired, ranges } = report.gone;
        Self { tombstones, expired, ranges, left: DeadStatus::of(report) }
    }
}

/// The limits that applied to a pass.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct CollectedLimits {
    /// The age limit, if there is one.
    pub wal_retention_seconds: Option<u64>,
    /// The position below which all records are older than that limit.
    pub aged_before: Option<String>,
    /// The size limit, if there is one.
    pub wal_max_bytes: Option<u64>,
    /// Whether automatic passes are turned off.
    pub collector_off: bool,
}

impl From<&GcInputs> for CollectedLimits {
    fn from(inputs: &GcInputs) -> Self {
        Self {
            wal_retention_seconds: inputs.wal_retention.map(|age| age.as_secs()),
            aged_before: inputs.wal_retention.map(|_| inputs.aged_before.to_string()),
            wal_max_bytes: inputs.wal_max_bytes,
            collector_off: inputs.is_collector_off,
        }
    }
}

/// The result of a pass, or the expected result of a dry run.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Collected {
    pub tree: String,
    pub dry_run: bool,
    pub before: Held,
    pub after: Held,
    pub trimmed_records: u64,
    pub trimmed_bytes: u64,
    pub held_by: Option<HeldBy>,
    /// The position from which opening the tree replays the log.
    pub checkpoint: String,
    /// The number of snapshots that the pass took first, so that it could trim more.
    pub snapshots: u32,
    pub consumers: Vec<CollectedConsumer>,
    /// The stable frontier of each origin.
    pub stable: BTreeMap<String, StableStatus>,
    pub limits: CollectedLimits,
    /// The position of the first dead letter, from which the log is kept.
    #[serde(default)]
    pub dead_letters_from: Option<String>,
    pub reaped: Reaped,
}

impl From<&GcReport> for Collected {
    fn from(report: &GcReport) -> Self {
        let held_by = match &report.holder {
            Holder::Nobody => None,
            Holder::Checkpoint => Some("checkpoint".to_owned()),
            Holder::Age => Some("age".to_owned()),
            Holder::DeadLetters => Some("dead_letters".to_owned()),
            Holder::Consumer(name) => Some(name.clone()),
        };
        Self {
            tree: report.tree.to_string(),
            dry_run: report.dry_run,
            before: Held::from(&report.before),
            after: Held::from(&report.after),
            trimmed_records: report.trimmed_records,
            trimmed_bytes: report.trimmed_bytes,
            held_by: held_by.map(|consumer| HeldBy {
                consumer,
                position: report.keep.to_string(),
                bytes: report.held_bytes,
            }),
            checkpoint: report.checkpoint.to_string(),
            snapshots: report.snapshots,
            stable: StableStatus::by_origin(&report.stable),
            limits: CollectedLimits::from(&report.inputs),
            dead_letters_from: report.inputs.dead_letters_from.map(|lsn| lsn.to_string()),
            reaped: Reaped::from(&report.reaping),
            consumers: report
                .consumers
                .iter()
                .map(|consumer| {
                    let (state, position) = match consumer.claim {
                        Claim::From(lsn) => ("holds", Some(lsn.to_string())),
                        Claim::Everything => ("silent", None),
                        Claim::FellOff => ("fell_off", None),
                    };
                    let (name, state) = (consumer.name.clone(), state.to_owned());
                    CollectedConsumer { name, state, position, bytes: consumer.bytes }
                })
                .collect(),
        }
    }
}
