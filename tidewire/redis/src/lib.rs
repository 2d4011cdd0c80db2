//! The Redis port of Tidewire. This crate is a part of `tidewire`, whose module `redis` re-exports and documents the
//! public interface.

mod commands;
mod config;
mod connection;
mod data;
mod error;
mod home;
mod memory;
mod metrics;
mod node;
mod protocol;
mod pubsub;
mod rights;
#[cfg(feature = "lua")]
mod scripts;
mod server;
mod session;
mod state;

#[cfg(test)]
mod tests;

pub use config::RedisConfig;
pub use node::NodeRedisPort;
pub use server::RedisServer;
