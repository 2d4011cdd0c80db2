//! [`PostgresSink`]: keeps a PostgreSQL table equal to a tree, and stores its position in the same transactions.

mod chunk;
mod config;
mod errors;
mod hidden_rows;
mod mapping;
mod pipeline;
mod progress;
mod rows;
mod run;
mod session;
mod startup;
mod table;
#[cfg(test)]
mod tests;
mod writer;

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_connectors_base::InvalidSettings;
use tidewire_core::error::SinkError;
use tidewire_core::feed::{Batch, Cursor, SnapshotPosition};
use tidewire_core::id::Version;
use tidewire_core::sink::{OwnerRecord, Sink, SinkContext, StatefulSink};

pub use self::config::PostgresSinkConfig;
use self::run::PostgresRun;

/// A sink that keeps a PostgreSQL table equal to a tree, and applies each change exactly once.
///
/// # Examples
///
/// ```
/// # mod tidewire_connectors { pub use tidewire_connectors_postgres as postgres; }
/// use tidewire_connectors::postgres::{PostgresSink, PostgresSinkConfig};
/// use tidewire_core::sink::Sink;
///
/// let mut config = PostgresSinkConfig::new("postgres://tidewire@127.0.0.1/shop", "orders");
/// config.password_file = Some("/etc/tidewire/postgres.password".into());
///
/// // Creating the sink validates the settings, but does not connect.
/// let sink = PostgresSink::new(config)?;
/// assert_eq!(sink.kind(), "postgres");
/// # Ok::<(), tidewire_connectors_base::InvalidSettings>(())
/// ```
pub struct PostgresSink {
    config: PostgresSinkConfig,
    run: Option<PostgresRun>,
}

impl std::fmt::Debug for PostgresSink {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PostgresSink").field("config", &self.config).finish_non_exhaustive()
    }
}

impl PostgresSink {
    /// Creates a sink. It does not read files or contact the server until it runs.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn new(config: PostgresSinkConfig) -> Result<Self, InvalidSettings> {
        config.validate()?;
        Ok(Self { config, run: None })
    }

    fn run(&mut self) -> &mut PostgresRun {
        self.run.as_mut().expect("a run begins with resume")
    }

    /// Returns the time limit for the start of a run, which consists of connecting and a series of small statements.
    fn startup_limit(&self) -> Duration {
        self.config.timeout.get() * 2
    }
}

async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, SinkError>>,
) -> Result<T, SinkError> {
    tokio::time::timeout(limit, work).await.unwrap_or_else(|_| Err(errors::timed_out(limit)))
}

#[async_trait]
impl Sink for PostgresSink {
    fn kind(&self) -> &'static str {
        "postgres"
    }

    fn destination(&self) -> Option<String> {
        let server = self.config.url.split('?').next().unwrap_or_default();
        Some(format!("table {} at {server}", self.config.table))
    }

    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        self.run = None;
        let (run, position) = within(self.startup_limit(), startup::resume(&self.config, ctx)).await?;
        self.run = Some(run);
        Ok(position)
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        self.run().write(&batch).await
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        self.run().durable().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.run().sync().await
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        // Closing the connection rolls back an open transaction.
        self.run = None;
        Ok(())
    }

    fn stateful(&mut self) -> Option<&mut dyn StatefulSink> {
        Some(self)
    }
}

#[async_trait]
impl StatefulSink for PostgresSink {
    fn state(&self) -> Bytes {
        self.run.as_ref().map(PostgresRun::state).unwrap_or_default()
    }

    fn snapshot_position(&self) -> Option<SnapshotPosition> {
        self.run.as_ref()?.snapshot.clone()
    }

    async fn keys(&mut self, after: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError> {
        let limit = self.config.timeout.get();
        let run = self.run();
        run.sync().await?;
        let listed = within(limit, run.writer.keys(after.as_deref())).await?;
        run.delete_hidden(&listed);
        Ok(listed)
    }

    fn stores_owner(&self) -> bool {
        true
    }

    async fn claim(&mut self, ctx: &SinkContext) -> Result<OwnerRecord, SinkError> {
        within(self.startup_limit(), startup::claim(&self.config, ctx)).await
    }

    fn reads_owner(&self) -> bool {
        true
    }

    async fn read_owner(&mut self, ctx: &SinkContext) -> Result<OwnerRecord, SinkError> {
        within(self.startup_limit(), startup::read_owner(&self.config, ctx)).await
    }
}
