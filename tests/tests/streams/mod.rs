//! Claims about streams and their consumers.

mod appending;
mod consumed;
pub(crate) mod consumer_failover;
mod consumer_moves;
mod consumers;
mod dumps;
mod epochs;
mod failover_retention;
mod failovers;
mod forwarded_appends;
mod forwarded_claims;
mod gaps;
mod home_checks;
mod key_streams;
mod new_sites;
mod peer_requests;
mod reading;
mod rivals;
mod rolled_back;
mod workers;
