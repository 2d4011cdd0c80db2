//! A sink that keeps a PostgreSQL table up to date, and a source that reads the changes of a database.
//!
//! The store in PostgreSQL is opened with [`stores::open`](crate::stores::open).

pub use tidewire_connectors_postgres::causes;
pub use tidewire_connectors_postgres::files_in_url;
pub use tidewire_connectors_postgres::{
    FirstCopy, OnLargeRow, OnMigration, OnTransientRow, PostgresSink, PostgresSinkConfig, PostgresSource,
    PostgresSourceConfig, PostgresSourceMode,
};
