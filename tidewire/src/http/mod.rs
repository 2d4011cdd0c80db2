//! The HTTP API of one cluster.
//!
//! It owns the socket, and checks every request before the cluster sees it: sizes, encodings, credentials. It knows the
//! cluster only as a [`Site`]. Connections, streams and bytes of bodies are bounded, whatever clients do: a connection
//! over the bound takes the place of an idle one, other requests are answered 429, and a client that neither sends its
//! request nor reads its answer is disconnected. `serve` starts it.

mod access;
mod admin;
mod api;
mod body;
mod browsers;
mod changes;
mod compression;
mod conditions;
mod config;
mod cors;
mod failure;
mod json;
mod keys;
mod metrics;
mod openapi;
mod path;
mod preconditions;
mod query;
mod server;
mod status;
mod streams;
mod ui;

#[cfg(test)]
mod tests;

pub use crate::frontend::access::AccessToken;
pub use crate::frontend::admin_command::{AdminCommand, LetterAction, PeerAction, SinkAction};
pub use crate::frontend::site::Site;
#[doc(hidden)]
pub use AdminCommand as Order;
pub use config::HttpConfig;
pub use server::HttpServer;
pub(crate) use server::startup::StartupListener;
