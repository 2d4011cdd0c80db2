//! The parts of a server that every client protocol needs.

pub(crate) mod access;
pub(crate) mod admin_command;
pub(crate) mod connection_budget;
pub(crate) mod site;
pub(crate) mod tls;
// Only `serve` reads token files, and it needs the feature.
#[cfg(feature = "grpc")]
pub(crate) mod token_files;
pub(crate) mod write_timeout;
