//! The part of a PostgreSQL source's position that sinks read.

/// The first bytes of a position in format 2. The next byte is 1 if the position is consistent, and otherwise 0.
pub const POSITION_FORMAT_2: [u8; 3] = *b"pg\x02";

/// Returns whether the tree shows a state that the database has had, after the batch that has stored `position`.
///
/// Returns `None` for a position that does not tell: one of another type of source, or one in format 1, which
/// release 0.3 stored.
pub fn is_consistent(position: &[u8]) -> Option<bool> {
    position.strip_prefix(&POSITION_FORMAT_2)?.first().map(|flag| *flag == 1)
}
