//! The trees of a cluster: creating, changing and deleting them, and maintaining their logs and readers.

mod api;
mod damage;
#[cfg(feature = "server")]
mod dead_letters;
pub(super) mod disk_space;
mod eviction;
mod features;
pub(super) mod gauges;
mod gc;
pub(super) mod interest;
mod log_limits;
pub(crate) mod log_providers;
mod opening;
mod other_copies;
mod readers;
pub(super) mod registry;
mod removal;
mod reseed;
pub(super) mod rolled_back;
pub(super) mod stability;
mod trace;
pub(super) mod verification;
