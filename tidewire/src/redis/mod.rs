//! The Redis port of a site, which speaks RESP2 and RESP3.
//!
//! `tidewire serve` starts a [`RedisServer`] if `listen.redis` is set. To start one yourself, begin with
//! [`RedisConfig`]. Each Redis database is a tree, and the password is an access token.
//!
//! The number of connections and the memory of their buffers are limited regardless of client behavior. Idle
//! connections stay open, but a client that stops reading its replies is disconnected.

mod commands;
mod config;
mod connection;
mod data;
mod error;
mod memory;
mod metrics;
mod node;
mod protocol;
mod rights;
#[cfg(feature = "lua")]
mod scripts;
mod server;
mod session;
mod state;

#[cfg(test)]
mod tests;

pub use crate::frontend::access::AccessToken;
pub use crate::frontend::site::Site;
pub use config::RedisConfig;
pub(crate) use node::NodeRedisPort;
pub use server::RedisServer;
