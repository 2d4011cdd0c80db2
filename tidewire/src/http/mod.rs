//! The HTTP API of one cluster.
//!
//! It owns the socket, and checks every request before the cluster sees it: sizes, encodings, credentials. It knows the
//! cluster only as a [`Site`]. Connections, streams and bytes of bodies are bounded, whatever clients do: a connection
//! over the bound takes the place of an idle one, other requests are answered 429, and a client that neither sends its
//! request nor reads its answer is disconnected. `serve` starts it.

mod access;
mod admin;
mod api;
mod backup;
mod batch;
mod body;
mod browsers;
mod changes;
mod collect;
mod conditions;
mod config;
mod cors;
mod data;
mod digest;
mod failure;
mod json;
mod metrics;
mod openapi;
mod opening;
mod packing;
mod path;
mod preconditions;
mod query;
mod request_line;
mod rows;
mod scan;
mod server;
mod sink_orders;
mod snapshot;
mod status;
mod streams;
mod tracked_body;
mod ui;
mod verify;

#[cfg(test)]
mod tests;

pub use crate::frontend::access::AccessToken;
pub use crate::frontend::admin_command::{AdminCommand, LetterAction, PeerAction, SinkAction};
pub use crate::frontend::site::Site;
#[doc(hidden)]
pub use AdminCommand as Order;
pub use config::HttpConfig;
pub(crate) use opening::Opening;
pub use server::HttpServer;
