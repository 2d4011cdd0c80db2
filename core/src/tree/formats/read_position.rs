//! [`ReadPosition`]: the position from which a change reader resumes, in the log or within the snapshot rows.

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;

use crate::contract::Change;
use crate::error::Error;
use crate::feed::Cursor;
use crate::id::{Incarnation, Lsn, SeedNumber};

/// The position from which a change reader resumes.
///
/// Unlike a [`Cursor`], a position can include a key, so a reader that is interrupted within the snapshot rows receives
/// only the remaining rows. Treat its text form as opaque. The text of a cursor is also a valid position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadPosition {
    /// The next record of the log.
    pub(in crate::tree) cursor: Cursor,
    /// The latest seed or replayed dead letter that the reader knows about. Their data is not in the log.
    pub(in crate::tree) seed: SeedNumber,
    /// The snapshot rows to deliver before that record.
    pub(in crate::tree) rows: Option<RowsLeft>,
}

/// The snapshot rows that a reader has not received yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::tree) struct RowsLeft {
    pub(in crate::tree) which: WhichRows,
    /// The last key that the reader has.
    pub(in crate::tree) after: Option<Bytes>,
}

/// Which keys of the state a reader lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::tree) enum WhichRows {
    /// All keys, because the reader starts empty.
    All,
    /// All keys, and the reader must drop every other key, because some deletes that it missed have been reaped.
    AllAndNoOther,
    /// The keys that were set or deleted at or after this log position.
    Since(Lsn),
    /// The keys whose last write has no position in the log, because a dead letter was replayed.
    Unlogged,
}

impl ReadPosition {
    /// Returns whether a reader at this position has received everything that a reader at `other` has. Returns false
    /// for positions from different logs.
    pub fn reaches(&self, other: &Self) -> bool {
        let (here, there) = (self.cursor, other.cursor);
        self.rows.is_none() && here.incarnation == there.incarnation && here.lsn >= there.lsn
    }

    /// Returns whether snapshot rows remain to be delivered before the reader continues with the log.
    pub fn is_within_rows(&self) -> bool {
        self.rows.is_some()
    }

    /// Creates a position in the log, for a reader that knows the seeds up to `seed`.
    pub(in crate::tree) fn in_log(cursor: Cursor, seed: SeedNumber) -> Self {
        Self { cursor, seed, rows: None }
    }

    /// Returns the LSN of this position, if only records of the log lie between it and `later`.
    pub(in crate::tree) fn lsn_before(&self, later: &Self) -> Option<Lsn> {
        (self.rows.is_none() && self.seed == later.seed && later.reaches(self)).then_some(self.cursor.lsn)
    }

    /// Advances the position past a delivered change.
    pub(in crate::tree) fn pass(&mut self, change: &Change) {
        match &mut self.rows {
            Some(rows) if change.dot.is_none() => rows.after = Some(change.key.clone()),
            _ => self.reach(change.cursor),
        }
    }

    /// Advances the position to `cursor`, with no rows remaining.
    pub(in crate::tree) fn reach(&mut self, cursor: Cursor) {
        (self.cursor, self.rows) = (cursor, None);
    }
}

/// A cursor carries no seed number, so it is treated as a position from before the first seed.
impl From<Cursor> for ReadPosition {
    fn from(cursor: Cursor) -> Self {
        Self { cursor, seed: SeedNumber::ZERO, rows: None }
    }
}

impl fmt::Display for ReadPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cursor, seed, rows } = self;
        if rows.is_none() && *seed == SeedNumber::ZERO {
            return cursor.fmt(f);
        }
        write!(f, "c2-{:016x}-{:x}-{:x}", cursor.incarnation.get(), cursor.lsn.get(), seed.get())?;
        let Some(RowsLeft { which, after }) = rows else { return Ok(()) };
        match which {
            WhichRows::All => f.write_str("-all-")?,
            WhichRows::AllAndNoOther => f.write_str("-only-")?,
            WhichRows::Unlogged => f.write_str("-unlogged-")?,
            WhichRows::Since(lsn) => write!(f, "-{:x}-", lsn.get())?,
        }
        f.write_str(&hex::encode(after.as_deref().unwrap_or_default()))
    }
}

tidewire_core_log::serde_as_text!(ReadPosition);

impl FromStr for ReadPosition {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        // Text in neither format gets the parse error of a cursor.
        text.strip_prefix("c2-").and_then(parse).map_or_else(|| text.parse().map(Cursor::into), Ok)
    }
}

fn parse(text: &str) -> Option<ReadPosition> {
    let number = |text: &str| u64::from_str_radix(text, 16).ok();
    let parts: Vec<&str> = text.split('-').collect();
    let (&[log, lsn, seed], rows) = parts.split_first_chunk()?;
    let cursor = Cursor { incarnation: Incarnation::new(number(log)?), lsn: Lsn::new(number(lsn)?) };
    let rows = match rows {
        [] => None,
        [which, after] => {
            let which = match *which {
                "all" => WhichRows::All,
                "only" => WhichRows::AllAndNoOther,
                "unlogged" => WhichRows::Unlogged,
                lsn => WhichRows::Since(Lsn::new(number(lsn)?)),
            };
            let after = hex::decode(after).ok()?;
            Some(RowsLeft { which, after: (!after.is_empty()).then(|| after.into()) })
        }
        _ => return None,
    };
    Some(ReadPosition { cursor, seed: SeedNumber::new(number(seed)?), rows })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_reaches_those_before_it_in_the_same_log_once_its_rows_are_over() {
        let at =
            |log, lsn| ReadPosition::from(Cursor { incarnation: Incarnation::new(log), lsn: Lsn::new(lsn) });
        assert!(at(1, 5).reaches(&at(1, 5)) && at(1, 6).reaches(&at(1, 5)));
        assert!(!at(1, 4).reaches(&at(1, 5)) && !at(2, 6).reaches(&at(1, 5)));
        let rows = Some(RowsLeft { which: WhichRows::All, after: None });
        assert!(!ReadPosition { rows, ..at(1, 6) }.reaches(&at(1, 5)));
    }

    #[test]
    fn a_position_survives_being_text_and_the_text_of_a_cursor_is_one() {
        let cursor = Cursor { incarnation: Incarnation::new(0xfeed), lsn: Lsn::new(12_345) };
        let position = ReadPosition::from(cursor);
        assert_eq!(position.to_string(), cursor.to_string());
        assert_eq!(cursor.to_string().parse::<ReadPosition>().expect("parses"), position);
        for which in
            [WhichRows::All, WhichRows::AllAndNoOther, WhichRows::Unlogged, WhichRows::Since(Lsn::new(0xa11))]
        {
            for after in [None, Some(Bytes::from_static(b"order-\xff\0"))] {
                let position = ReadPosition {
                    cursor,
                    seed: SeedNumber::new(3),
                    rows: Some(RowsLeft { which, after: after.clone() }),
                };
                assert_eq!(position.to_string().parse::<ReadPosition>().expect("parses"), position);
            }
        }
        let seeded = ReadPosition { seed: SeedNumber::new(3), ..position };
        assert_eq!(seeded.to_string().parse::<ReadPosition>().expect("parses"), seeded);
        for bad in [
            "",
            "c2",
            "c2-1-1",
            "c2-1-1-x",
            "c2-1-1-0-all",
            "c2-1-1-0-all-6",
            "c2-1-1-0-all-+6",
            "c2-1-1-0-all-66-1",
        ] {
            assert!(bad.parse::<ReadPosition>().is_err(), "{bad}");
        }
    }
}
