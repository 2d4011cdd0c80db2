//! The trees of a cluster: creating, changing and deleting them, and maintaining their logs and readers.

pub(super) mod changes;
mod damage;
pub(super) mod disk_space;
mod drills;
pub(super) mod eviction;
mod features;
mod fetching;
pub(super) mod gauges;
pub(super) mod gc;
pub(super) mod interest;
mod last_batches;
pub(super) mod lifecycle;
mod log_limits;
mod log_outlook;
pub(crate) mod log_providers;
mod opening;
mod other_copies;
mod readers;
pub(super) mod registry;
mod removal;
mod reseed;
pub(super) mod rolled_back;
pub(super) mod stability;
#[cfg(all(test, feature = "server"))]
mod tests;
pub(super) mod verification;
