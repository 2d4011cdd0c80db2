//! [`Backlog`]: the part of a log that a sink has not delivered yet.

use crate::contract::LogView;
use crate::feed::Cursor;
use crate::id::Lsn;

/// The records of a log after a sink's position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// The position of the first record.
    pub from: Lsn,
    /// The number of records.
    pub entries: u64,
    /// The size of the records in the log.
    pub bytes: u64,
}

impl Backlog {
    /// Measures the log after `position`. A sink without a position in this log needs all of it.
    pub fn after(log: &dyn LogView, position: Option<Cursor>) -> Self {
        let end = log.end();
        let position = position.filter(|position| position.incarnation == end.incarnation);
        // Trimmed records are delivered as snapshot rows, which do not count as lag.
        let from = position.map_or(Lsn::ZERO, |position| position.lsn).max(log.first().lsn).min(end.lsn);
        let entries = end.lsn.since(from);
        Self { from, entries, bytes: if entries == 0 { 0 } else { log.bytes_after(from) } }
    }
}
