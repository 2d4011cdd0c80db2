//! The HTTP API of a site.
//!
//! [`HttpServer`] owns the socket and validates the size, encoding and credentials of each request before the site sees
//! it. It accesses the site only through the [`Site`] trait. `tidewire serve` starts the server; to start one yourself,
//! begin with [`HttpConfig`].
//!
//! The numbers of connections, open streams and buffered body bytes are limited regardless of client behavior. At the
//! connection limit, a new connection replaces an idle one. Requests over the other limits get status 429. A client
//! that stops sending its request or reading its response is disconnected.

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
mod nodes;
mod openapi;
mod path;
mod preconditions;
mod query;
mod sagas;
mod server;
mod status;
mod streams;
mod ui;

#[cfg(test)]
mod tests;

pub use crate::frontend::access::AccessToken;
pub use crate::frontend::admin_command::{
    AdminCommand, LetterAction, NodeAction, PeerAction, SinkAction, SourceAction,
};
pub use crate::frontend::site::Site;
#[doc(hidden)]
pub use AdminCommand as Order;
pub use config::HttpConfig;
pub(crate) use nodes::{NodeApi, NodeContext};
pub use server::HttpServer;
pub(crate) use server::startup::StartupListener;
pub(crate) use streams::{WholeCharacters, is_json};
