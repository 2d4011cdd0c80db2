//! Reaping: removes tombstones, expired entries and deleted ranges from the state once no older write can arrive that
//! they would have to win against.
//!
//! They are removed up to one HLC, `reaped`, a part of the tree's progress. A pass raises it when three things hold.
//! Every member of the tree's replication set, this cluster included, is complete here up to it ([`Horizon`]). Every
//! reader of the log here has acknowledged everything up to it. And no reader walks through the entries at the time
//! ([`ReapGuard`]): it will replay writes that are older than some of them, and needs the tombstones to reject those.
//!
//! Replay needs no rule for this. A snapshot says up to which HLC its entries are reaped, and its frontier covers that
//! HLC. The records that are replayed above the snapshot are either newer than every removed tombstone, or they are the
//! deletes themselves.

mod horizon;
mod pass;
mod report;

#[cfg(test)]
mod steps_tests;
#[cfg(test)]
mod tests;

pub use pass::ReapTerms;
pub(crate) use pass::Reaper;
pub use report::{Graves, ReapHold, ReapReport};
