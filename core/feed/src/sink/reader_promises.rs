//! [`ReaderPromises`]: finds the writes that are late for the marks of a reader, by the rules that apply to sinks.

use std::collections::BTreeSet;

use bytes::Bytes;
use parking_lot::Mutex;

use super::findings::Findings;
use super::pump::fill::is_among;
use crate::contract::{Change, LogView, ResolvedMark};
use crate::dead_letters::DroppedWrites;
use crate::id::{Lsn, SeedNumber, Version};

/// The snapshot rows that were repaired, replayed or recovered since the last mark. Other rows only repeat writes.
#[derive(Debug, Default)]
struct NewRows {
    /// The seed number at the last mark, if there has been one.
    marked: Option<SeedNumber>,
    /// The seed number at which the other fields were read.
    seen: SeedNumber,
    keys: BTreeSet<Bytes>,
    recovered: DroppedWrites,
}

/// What the resolved marks of one reader have promised.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct ReaderPromises {
    marks: Findings,
    rows: Mutex<NewRows>,
}

impl ReaderPromises {
    /// Notes that the reader gets `mark` after the records before `at` and the rows of `seed`.
    pub fn note_mark(&self, mark: &ResolvedMark, at: Lsn, seed: SeedNumber) {
        self.marks.note_mark(mark, at);
        *self.rows.lock() = NewRows { marked: Some(seed), seen: seed, ..NewRows::default() };
    }

    /// Notes that the reader gets a change, and returns whether it is late. `seed` is the current seed number of `log`.
    pub fn pass_change(&self, change: &Change, log: &dyn LogView, seed: SeedNumber) -> bool {
        if change.dot.is_some() {
            return self.marks.pass_write(change.version, |marked| change.lsn >= marked);
        }
        let rows = &mut *self.rows.lock();
        // A range among the rows stands for no write.
        let Some(marked) = rows.marked.filter(|_| change.end_key.is_none()) else { return false };
        if rows.seen != seed {
            rows.seen = seed;
            rows.recovered = log.recovered_since(marked);
            rows.keys = log.patched_since(marked).unwrap_or_default();
            rows.keys.extend(rows.recovered.writes().map(|(_, key)| key.clone()));
        }
        let is_new =
            is_among(&rows.keys, &change.key) || rows.recovered.contains(change.version, &change.key);
        self.marks.pass_write(change.version, |_| is_new)
    }

    /// Notes that the reader gets a conflict, and returns whether a mark has covered both of its writes.
    pub fn pass_conflict(&self, writes: [Version; 2]) -> bool {
        writes.into_iter().all(|version| self.marks.pass_write(version, |_| true))
    }
}
