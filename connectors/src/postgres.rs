//! A sink that keeps a PostgreSQL table up to date, and a source that reads the changes of a database.
//!
//! The store in PostgreSQL is opened with [`stores::open`](crate::stores::open).

pub use tidewire_connectors_postgres::{
    OnTransientRow, PostgresSink, PostgresSinkConfig, PostgresSource, PostgresSourceConfig,
};
