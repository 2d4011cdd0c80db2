//! [`Start`]: the point at which a reader or a sink begins.

use crate::feed::Cursor;

/// The point at which a reader or a sink starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// Starts with snapshot rows for the data that is not in the log, followed by the oldest retained change.
    Beginning,
    /// Starts with the next change.
    Now,
    /// Resumes at a cursor. If the log does not contain every change since then, snapshot rows come first.
    ///
    /// A cursor does not say which seeds a reader has, so in a tree that was ever seeded, repaired or restored, the reader
    /// gets those rows again. To resume without repeats, use `Tree::follow`, or pass `Changes::position` to
    /// `Tree::changes_from`.
    At(Cursor),
}
