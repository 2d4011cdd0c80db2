//! The parts of a server that every client protocol needs. A house rule keeps HTTP types out of this module.
//!
//! A protocol binds its address and accepts connections with [`listener`]. Each connection holds a slot of
//! the [`connection_budget`], may be wrapped in [`write_timeout`] and [`tls`], and follows [`drain`] at
//! shutdown. Requests are checked with [`access`] against the [`accepted_tokens`] before they reach the cluster.
//!
//! `http/server/mod.rs` shows how the parts fit together.

pub mod accepted_tokens;
pub mod access;
#[doc(hidden)]
pub mod client_links;
pub mod connection_budget;
pub mod drain;
pub mod latency;
pub mod listener;
pub mod tls;
pub mod token_files;
pub mod write_timeout;
