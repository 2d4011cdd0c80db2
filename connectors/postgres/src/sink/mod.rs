//! [`PostgresSink`]: keeps a PostgreSQL table equal to a tree, and stores its position in the same transactions.

mod chunk;
mod config;
mod database;
mod errors;
mod hidden_rows;
mod mapping;
mod matched_columns;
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
use tidewire_core::sink::{LossCheck, OwnerRecord, Sink, SinkContext, StatefulSink};

pub use self::config::PostgresSinkConfig;
use self::database::{Attempts, DatabaseRun};
use self::run::PostgresRun;

enum Run {
    Table(Box<PostgresRun>),
    Database(Box<DatabaseRun>),
}

/// A sink that keeps a PostgreSQL table equal to a tree, and applies each change exactly once. With
/// [`PostgresSinkConfig::for_source`], it keeps a whole database equal to the one that a source reads.
///
/// # Examples
///
/// ```
/// # mod tidewire_connectors { pub use tidewire_connectors_postgres as postgres; }
/// # use tidewire_connectors::postgres::{PostgresSink, PostgresSinkConfig};
/// # use tidewire_core::sink::Sink;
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
    run: Option<Run>,
    attempts: Attempts,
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
        Ok(Self { config, run: None, attempts: Attempts::default() })
    }

    fn run(&mut self) -> &mut Run {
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
        Some(match self.config.source {
            Some(_) => format!("database {server}"),
            None => format!("table {} at {server}", self.config.table),
        })
    }

    fn delivers_while_idle(&self) -> bool {
        // Only a run can report that the source does not exist, or send rows again whose fields are hidden now.
        self.config.source.is_some() || self.config.format().hides_fields()
    }

    fn stages_changes(&self) -> bool {
        self.config.source.is_some()
    }

    async fn resume(&mut self, ctx: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        self.run = None;
        if self.config.source.is_some() {
            let (run, position) = Box::pin(database::resume(&self.config, ctx, &self.attempts)).await?;
            self.run = Some(Run::Database(Box::new(run)));
            return Ok(position);
        }
        let (run, position) = within(self.startup_limit(), startup::resume(&self.config, ctx)).await?;
        self.run = Some(Run::Table(Box::new(run)));
        Ok(position)
    }

    async fn write(&mut self, batch: Batch) -> Result<(), SinkError> {
        match self.run() {
            Run::Table(run) => run.write(&batch).await,
            Run::Database(run) => run.write(&batch).await,
        }
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        match self.run() {
            Run::Table(run) => run.durable().await,
            Run::Database(run) => run.durable().await,
        }
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        match self.run() {
            Run::Table(run) => run.sync().await,
            Run::Database(run) => run.sync().await,
        }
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
        match &self.run {
            Some(Run::Table(run)) => run.state(),
            Some(Run::Database(run)) => run.state(),
            None => Bytes::new(),
        }
    }

    fn snapshot_position(&self) -> Option<SnapshotPosition> {
        match self.run.as_ref()? {
            Run::Table(run) => run.snapshot.clone(),
            Run::Database(run) => run.snapshot(),
        }
    }

    async fn keys(&mut self, after: Option<Bytes>) -> Result<Vec<(Bytes, Version)>, SinkError> {
        let limit = self.config.timeout.get();
        // When a sink for a database starts over, it replaces whole tables, which leaves no stale keys.
        let Run::Table(run) = self.run() else { return Ok(Vec::new()) };
        run.sync().await?;
        let listed = within(limit, run.writer.keys(after.as_deref())).await?;
        run.report_unlisted_rows();
        run.delete_hidden(&listed);
        Ok(listed)
    }

    fn loss_check(&self) -> LossCheck {
        LossCheck::OwnWrites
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
