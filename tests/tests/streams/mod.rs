//! Claims about streams and their consumers.

mod appending;
mod consumers;
mod dumps;
mod epochs;
mod forwarded_appends;
mod gaps;
mod peer_requests;
mod reading;
