//! The sink, the source and the store for PostgreSQL, and what they share: connections, errors and names.
//!
//! This crate is a part of `tidewire-connectors`, which re-exports the sink and the source, and opens the store.

#[doc(hidden)]
pub mod causes;
mod connection;
mod definitions;
mod error;
mod hosts;
mod marks;
mod names;
mod settings;
mod sink;
mod source;
mod store;
#[cfg(test)]
mod test_server;
mod tls;
mod url;

use connection::{Connection, Connector};
use error::{PostgresError, PostgresErrorKind};
use names::TableName;
pub use sink::{PostgresSink, PostgresSinkConfig};
pub use source::{
    FirstCopy, OnLargeRow, OnMigration, OnTransientRow, PostgresSource, PostgresSourceConfig,
    PostgresSourceMode,
};
// Public only so that `tidewire-connectors` can validate and open a store, and the server can check files.
pub use {connection::ConnectionSettings, store::PostgresStore, tls::files_in_url};
