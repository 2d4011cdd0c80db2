//! Reaping: removes tombstones, expired entries and deleted ranges from the state once no older write can arrive.
//!
//! They are removed up to an HLC called `reaped`, which is part of the tree's progress. A pass raises it if three
//! conditions hold:
//!
//! - All writes up to that HLC have been applied from every member of the tree, including this site ([`Horizon`]).
//! - Every consumer of the local log has acknowledged those writes.
//! - No reader is scanning the entries ([`ReapGuard`]). Such a reader later replays writes that are older than some of
//!   the entries, and needs the tombstones to reject them.
//!
//! An expired value also waits until that HLC has passed its deadline, because a member may extend it until then. The
//! exception is nearly full memory in a cache or a tree with a home (see `silent_sites`). For the expired values that remain, a
//! full site applies its peers' writes above the limit (see `allowance`).
//!
//! While memory is short, a tree with a home waits only for the writes of that site, and for no peer's acknowledgement
//! ([`HomeHorizon`]).
//!
//! Recovery needs no extra rule. A snapshot records the HLC up to which its entries were reaped, and its frontier
//! covers that HLC. The records replayed after the snapshot are either newer than every removed tombstone or are the
//! deletes themselves.

mod allowance;
mod home_horizon;
mod horizon;
mod lone_site;
mod pass;
mod report;
mod silent_sites;

#[cfg(test)]
mod steps_tests;
#[cfg(test)]
mod tests;

pub use home_horizon::HomeHorizon;
pub use pass::ReapTerms;
pub(crate) use pass::Reaper;
pub use report::{ReapHold, ReapReport};
