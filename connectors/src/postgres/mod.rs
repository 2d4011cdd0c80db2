//! The connectors for PostgreSQL, and what they share: connections, errors and names.

mod connection;
mod error;
mod names;
mod sink;
mod source;
mod url;

pub(crate) use connection::{Connection, ConnectionSettings, Connector};
pub(crate) use error::{PostgresError, PostgresErrorKind};
pub(crate) use names::TableName;
pub use sink::{PostgresSink, PostgresSinkConfig};
pub use source::{PostgresSource, PostgresSourceConfig};
