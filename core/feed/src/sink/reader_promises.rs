//! [`ReaderPromises`]: finds the writes that are late for the marks of a reader, by the rules that apply to sinks.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::findings::Findings;
use super::pump::fill::is_among;
use crate::causal::VersionVector;
use crate::contract::{Change, LogView, ResolvedMark};
use crate::dead_letters::DroppedWrites;
use crate::id::{Hlc, Lsn, SeedNumber, Version};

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
#[derive(Debug, Default)]
pub struct ReaderPromises {
    marks: Findings,
    rows: NewRows,
    /// The oldest late write since the last mark.
    oldest_late: Option<Hlc>,
    /// The newest late write of each origin since the last mark.
    newest_late: VersionVector,
}

impl ReaderPromises {
    /// Notes that the reader gets `mark` after the records before `at` and the rows of `seed`. Returns the timestamp of
    /// the oldest late write since the previous mark.
    pub fn note_mark(&mut self, mark: &ResolvedMark, at: Lsn, seed: SeedNumber) -> Option<Hlc> {
        // Rows come in key order. If a newer one counted as delivered at once, it would hide an older one.
        let delivered = std::mem::take(&mut self.newest_late);
        for (origin, hlc) in delivered.iter() {
            self.marks.note_delivered(Version { hlc, origin });
        }
        self.marks.note_mark(mark, at);
        self.rows = NewRows { marked: Some(seed), seen: seed, ..NewRows::default() };
        self.oldest_late.take()
    }

    /// Notes that the reader gets a change. `seed` is the current seed number of `log`.
    pub fn pass_change(&mut self, change: &Change, log: &dyn LogView, seed: SeedNumber) {
        let is_late = match change.dot {
            Some(_) => self.marks.is_late(change.version, |marked| change.lsn >= marked),
            None => self.is_late_row(change, log, seed),
        };
        if is_late {
            self.note_late(change.version);
        }
    }

    /// Notes that the reader gets a conflict, which is late if a mark has covered both of its writes.
    pub fn pass_conflict(&mut self, lost: Version, winner: Version) {
        if [lost, winner].into_iter().all(|version| self.marks.is_late(version, |_| true)) {
            self.note_late(lost);
        }
    }

    fn is_late_row(&mut self, change: &Change, log: &dyn LogView, seed: SeedNumber) -> bool {
        let rows = &mut self.rows;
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
        self.marks.is_late(change.version, |_| is_new)
    }

    fn note_late(&mut self, Version { hlc, origin }: Version) {
        self.oldest_late = Some(self.oldest_late.map_or(hlc, |oldest| oldest.min(hlc)));
        self.newest_late.raise(origin, hlc);
    }
}
