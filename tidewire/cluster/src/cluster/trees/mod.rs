//! The trees of a cluster: creating, changing and deleting them, and maintaining their logs and readers.

mod api;
mod consumer_homes;
mod damage;
#[cfg(feature = "server")]
mod dead_letters;
mod eviction;
mod features;
pub(super) mod gauges;
pub(super) mod gc;
mod home_checks;
pub(super) mod interest;
mod log_limits;
pub(super) mod log_maintenance;
pub(crate) mod log_providers;
mod opening;
mod other_copies;
mod readers;
pub(super) mod registry;
pub(super) mod rejoin;
mod removal;
mod reseed;
mod rolled_back;
pub(super) mod stability;
mod stream_homes;
mod trace;
pub(super) mod verification;

pub(super) use consumer_homes::ConsumerHomes;
pub(super) use stream_homes::StreamHomes;
