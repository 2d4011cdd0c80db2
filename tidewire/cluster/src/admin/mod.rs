//! The declarations of the admin commands, which the HTTP router, the command line and the OpenAPI description share.
//!
//! Each command is declared once, in the file of its family, with its method, path, role, parameters, response type and
//! the call of the cluster. The declaration generates a request type that implements [`AdminRequest`], and an [`Endpoint`]:
//!
//! - The command line fills in the request type, and sends its [`arguments`](AdminRequest::arguments).
//! - The router finds the endpoint with [`Route::find`], and passes the arguments to [`Endpoint::call`].
//! - A test of the HTTP API generates the admin part of `openapi.json` from the table, and fails if it is outdated.
//!
//! This module must not use an HTTP library.

pub mod dead_letters;
pub mod edges;
mod endpoint;
pub mod maintenance;
pub mod nodes;
mod parameter;
pub mod peers;
pub mod problems;
pub mod readers;
mod schema;
pub mod sinks;
pub mod sources;
pub mod streams;
mod table;
pub mod trees;

pub use endpoint::{AdminRequest, Endpoint, Method, PendingResponse};
pub use parameter::{Arguments, JsonText, Location, Parameter, Settings};
pub use schema::{Field, HasSchema, Schema};
pub use table::{Route, endpoints};
