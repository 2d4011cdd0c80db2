//! The HTTP API and the dashboard of Tidewire. This crate is a part of `tidewire`, whose module `http` re-exports and
//! documents the public interface.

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
mod history;
mod incomplete;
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

pub use config::HttpConfig;
pub use nodes::{NodeApi, NodeContext};
pub use server::HttpServer;
pub use server::startup::StartupListener;
pub use streams::WebhookConfig;
