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
    /// A cursor cannot detect that the tree was restored from a backup. To resume across restarts, save
    /// `Changes::position` and pass it to `Tree::changes_from`.
    At(Cursor),
}
