//! [`SharedRows`]: tells a new write to a shared row from one that is only delivered again. Does no I/O.
//!
//! The plain key `cart\x1fpears` and the field `pears` of the map `cart` have the same joined key. If both exist,
//! they overwrite each other in one row of the destination, and the sink reports `sink.shared_row`. Each new
//! occurrence needs another acceptance by an operator, so a repeated delivery must not count as one.
//!
//! 1. The sink gets the log from position 100 to 200, which includes a write to that field. It reports the row, and
//!    `note_records` remembers 200. That position is stored with the sink's findings.
//! 2. The node restarts before the batch is acknowledged, and the sink gets 100 to 200 again. `note_records`
//!    returns `None`, so nothing is reported.
//! 3. If the repeated batch runs from 100 to 250 instead, `note_records` returns 200. Only a write to a shared row
//!    from that position on is reported.
//!
//! Snapshot rows have no log position. For a batch of them, `note_row` remembers a hash of the key and timestamp of
//! its last shared row. A later batch counts as a repeat if its last shared row has the same hash.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use super::closed_times::{join_numbers, split_numbers};
use crate::feed::Cursor;
use crate::id::{Hlc, Incarnation, Lsn};

/// How many batches of rows are remembered. One that is forgotten counts as new.
const KEPT_BATCHES: usize = 64;

/// The batches with shared rows that a sink has been given.
#[derive(Clone, Debug, Default)]
pub(super) struct SharedRows {
    /// The end of the last batch of records.
    end: Option<Cursor>,
    /// Rows have no position in the log, so each batch of them is known by a hash of its last shared row.
    rows: Vec<u64>,
}

impl SharedRows {
    /// Notes a batch of records, and returns where its new ones begin, if it has any.
    pub(super) fn note_records(&mut self, start: Lsn, end: Cursor) -> Option<Lsn> {
        let known = self.end.filter(|known| known.incarnation == end.incarnation);
        let first = known.map_or(start, |known| known.lsn.max(start));
        if first >= end.lsn {
            return None;
        }
        self.end = Some(end);
        Some(first)
    }

    /// Notes the last shared row of a batch, and returns whether it is new.
    pub(super) fn note_row(&mut self, key: &[u8], written: Hlc) -> bool {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one((key, written.get()));
        let is_new = !self.rows.contains(&hash);
        if is_new {
            self.rows.insert(0, hash);
            self.rows.truncate(KEPT_BATCHES);
        }
        is_new
    }

    pub(super) fn encode(&self) -> Option<String> {
        let end = self.end.map_or([0, 0], |end| [end.incarnation.get(), end.lsn.get()]);
        (self.end.is_some() || !self.rows.is_empty())
            .then(|| join_numbers(end.into_iter().chain(self.rows.iter().copied())))
    }

    pub(super) fn decode(line: &str) -> Option<Self> {
        let numbers = split_numbers(line)?;
        let (&[incarnation, lsn], rows) = numbers.split_first_chunk::<2>()?;
        let end = Cursor { incarnation: Incarnation::new(incarnation), lsn: Lsn::new(lsn) };
        Some(Self { end: Some(end), rows: rows.to_vec() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_batch_is_not_new_even_after_a_restart() {
        let at = |log, lsn| Cursor { incarnation: Incarnation::new(log), lsn: Lsn::new(lsn) };
        let mut seen = SharedRows::default();
        assert_eq!(seen.note_records(Lsn::ZERO, at(1, 5)), Some(Lsn::ZERO));
        assert!(seen.note_row(b"a", Hlc::ZERO));

        let mut seen = SharedRows::decode(&seen.encode().unwrap()).unwrap();
        for (end, first) in [(at(1, 3), None), (at(1, 5), None), (at(1, 8), Some(5)), (at(2, 3), Some(0))] {
            assert_eq!(seen.note_records(Lsn::ZERO, end), first.map(Lsn::new));
        }
        assert!(!seen.note_row(b"a", Hlc::ZERO));
        assert!(seen.note_row(b"b", Hlc::ZERO) && seen.note_row(b"a", Hlc::new(1)));
    }
}
