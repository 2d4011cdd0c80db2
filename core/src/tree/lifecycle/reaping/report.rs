//! [`ReapReport`]: the result of a pass of tombstone removal.

use crate::id::{ClusterId, Hlc};
use crate::tree::store::Graves;

/// The reason why newer tombstones cannot be removed yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReapHold {
    /// The members of the tree are not known yet, because the site is starting.
    Undeclared,
    /// Older writes may still arrive from this origin. Its writes have been applied only up to
    /// [`ReapReport::complete`].
    Origin(ClusterId),
    /// The named consumer of the log has not acknowledged the deletes.
    Consumer(String),
    /// The named peer has not been heard from since startup. It may have writes that the local log has lost.
    Unheard(String),
    /// The named sink has not received the rows or deletes of the latest seed.
    Unfilled(String),
    /// The tree is waiting for a seed.
    Seed,
    /// The state is being read to write a snapshot or to seed a peer.
    Reading,
    /// A dead letter may still be replayed.
    Parked,
    /// The tombstones have not reached the minimum age for removal.
    Age,
}

/// The result of one pass of tombstone removal over a tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReapReport {
    /// The HLC up to which tombstones may be removed.
    pub reaped: Hlc,
    /// The entries removed in this pass. All counts are zero in a dry run.
    pub gone: Graves,
    /// The entries that remain.
    pub left: Graves,
    /// The reason why the tombstones newer than `reaped` are kept.
    pub held_by: ReapHold,
    /// The HLC up to which the members, dead letters and minimum age allow removal. For [`ReapHold::Origin`], this is
    /// the HLC up to which that origin's writes have been applied.
    pub complete: Hlc,
    /// The number of removed contributions among the tombstones that remain.
    pub removed_contributions: u64,
    /// The sites whose removed totals are kept until they have seen the removal.
    pub awaited: Vec<ClusterId>,
    /// Whether a later pass may have to repeat the removal of a total that its site has continued.
    pub has_open_removals: bool,
}
