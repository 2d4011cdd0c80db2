//! [`Start`]: the point at which a reader or a sink begins.

use crate::feed::Cursor;

/// Where changes start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// With everything: the rows of the state that the log does not hold, then the oldest change that is retained.
    Beginning,
    /// With the next change.
    Now,
    /// Where another reading was. If the log does not hold all that came since, rows of the state come first. A cursor does not say
    /// whether the tree was restored from a backup since: to keep a place over restarts, keep
    /// `Changes::position`, for `Tree::changes_from`.
    At(Cursor),
}
