//! [`PostgresSource`]: keeps a tree equal to the tables of a publication, through logical replication.
//!
//! A run has two connections. An ordinary one reads the catalog. A replication connection first copies the tables that
//! the position does not list yet, from the snapshot of a replication slot, and another then streams their changes.
//! docs/internals/decisions/0059 explains the design.

mod catalog;
mod config;
mod copy;
mod drift;
mod fingerprints;
mod login;
mod pgoutput;
mod position;
mod revisions;
mod rows;
mod shapes;
mod standbys;
mod stream;
#[cfg(test)]
mod tests;
mod timeline;
mod transaction;
mod values;
mod wire;

use std::time::Duration;

use async_trait::async_trait;
use tidewire_connectors_base::InvalidSettings;
use tidewire_source::{Source, SourceContext, SourceError, SourceReporter};

use self::catalog::{Catalog, Table};
pub use self::config::{OnTransientRow, PostgresSourceConfig};
use self::position::{Lsn, Position};
use self::revisions::Revisions;
use self::standbys::Standbys;
use self::wire::ReplicationConnection;
use super::{Connector, PostgresError, PostgresErrorKind};

/// The advice for every fault after which changes may be missing from the tree.
const RESET_ADVICE: &str = "run `tidewire sources reset` to copy the tables again";

/// How long a run may wait for a lock, a transaction or a standby before the status reports it.
const PATIENCE: Duration = Duration::from_secs(5);

const LARGE_ROW_ADVICE: &str = "raise limits.max_record_bytes, or leave its large column out of the publication and \
                                run `tidewire sources reset`";

/// Reads the tables of a PostgreSQL publication. Each row becomes the key `TABLE/PRIMARY-KEY` with a JSON value.
///
/// # Examples
/// ```
/// # mod tidewire_connectors { pub use tidewire_connectors_postgres as postgres; }
/// use tidewire_connectors::postgres::{PostgresSource, PostgresSourceConfig};
///
/// let config = PostgresSourceConfig::new("postgres://tidewire@localhost/shop", "orders", "tidewire_orders");
/// assert!(PostgresSource::new(config).is_ok());
/// ```
#[derive(Clone, Debug)]
pub struct PostgresSource {
    config: PostgresSourceConfig,
}

impl PostgresSource {
    /// Creates the source. It reads no file and opens no connection until it runs.
    ///
    /// # Errors
    /// Returns one problem for each invalid setting.
    pub fn new(config: PostgresSourceConfig) -> Result<Self, InvalidSettings> {
        Ok(Self { config: config.validate()? })
    }

    fn connector(&self) -> Result<Connector, SourceError> {
        // The files may be missing only while they are being replaced.
        Connector::new(self.config.connection()).map(Connector::for_reading).map_err(SourceError::retry)
    }
}

#[async_trait]
impl Source for PostgresSource {
    fn kind(&self) -> &str {
        "postgres"
    }

    fn upstream(&self) -> Option<String> {
        let url = &self.config.url;
        let database = url.split_once('?').map_or(url.as_str(), |(database, _options)| database);
        Some(format!("{database}, publication {}, slot {}", self.config.publication, self.config.slot))
    }

    fn describe_position(&self, position: &[u8]) -> Option<String> {
        Position::decode(position).ok().map(|position| position.lsn.to_string())
    }

    fn divergence(&self, _position: &[u8], timeline: &[u8]) -> Option<String> {
        timeline::fingerprints(timeline).divergence(self.config.on_transient_row)
    }

    fn response_timeout(&self) -> Option<Duration> {
        Some(self.config.timeout.get())
    }

    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let (config, connector) = (&self.config, self.connector()?);
        let stored = ctx.position().map(|bytes| Position::decode(&bytes)).transpose()?;
        let catalog = Catalog::connect(&connector, config).await?;
        let system = catalog.check_server(stored.as_ref()).await?;
        let tables = catalog.tables().await?;
        let is_kept = |oid: u32| {
            let copied = stored.as_ref().and_then(|position| position.table(oid));
            let table = tables.binary_search_by_key(&oid, |table| table.oid).ok().map(|index| &tables[index]);
            copied
                .zip(table)
                .is_some_and(|(copied, table)| copied.origin == table.copied_at(Lsn::default()).origin)
        };
        let revisions =
            catalog.revisions(&tables).await?.continuing(&timeline::stored_revisions(ctx), is_kept);
        let has_slot = catalog.wait_for_slot(stored.as_ref()).await?;
        let standbys = Standbys::new(&catalog, ctx.reporter()).await?;
        let session = Session {
            config,
            connector: &connector,
            catalog: &catalog,
            standbys: &standbys,
            system,
            tables: &tables,
            revisions: &revisions,
        };
        let position = copy::copy_new_tables(session, ctx, stored, has_slot).await?;
        match stream::follow(session, ctx, position).await? {
            Some(position) => copy::compare_tables(session, ctx, position).await,
            None => Ok(()),
        }
    }

    async fn reset(&self) -> Result<(), SourceError> {
        Catalog::connect(&self.connector()?, &self.config).await?.drop_slot().await
    }
}

/// What the parts of a run share.
#[derive(Clone, Copy)]
struct Session<'a> {
    config: &'a PostgresSourceConfig,
    connector: &'a Connector,
    catalog: &'a Catalog<'a>,
    standbys: &'a Standbys<'a>,
    /// The server's system identifier.
    system: u64,
    /// The published tables when the run started, ordered by OID.
    tables: &'a [Table],
    /// The revisions for which the tree is known to lack no change.
    revisions: &'a Revisions,
}

impl Session<'_> {
    /// Opens a replication connection to a server whose history includes `position`.
    async fn open_replication(
        &self,
        ctx: &mut SourceContext,
        position: Option<&Position>,
    ) -> Result<ReplicationConnection, SourceError> {
        // An update can carry the old and the new row, and COPY's escapes can double the size of a row.
        let max_message = ctx.limits().record_bytes.saturating_mul(4);
        let timeout = self.config.timeout.get();
        let mut connection = login::connect(self.connector, timeout, max_message).await?;
        let verify = timeline::verify(&mut connection, ctx, self.system, position, self.revisions);
        tokio::time::timeout(timeout, verify).await.map_err(|_| timed_out(timeout))??;
        Ok(connection)
    }
}

/// Waits for `request`, and reports `problem` while that takes longer than `patience`.
async fn report_if_slow<T>(
    reporter: &SourceReporter,
    patience: Duration,
    problem: &str,
    request: impl Future<Output = T>,
) -> T {
    let mut request = std::pin::pin!(request);
    if let Ok(result) = tokio::time::timeout(patience, &mut request).await {
        return result;
    }
    reporter.set_problem(Some(problem.to_owned()));
    let result = request.await;
    reporter.set_problem(None);
    result
}

/// Converts a failure to connect. A refused login is retried, so that granting the missing right is enough to recover.
fn connection_error(error: PostgresError) -> SourceError {
    match error.kind {
        PostgresErrorKind::Invalid => SourceError::halt(error.message),
        _ => SourceError::retry(error.message),
    }
}

/// Converts an error that the server reported for a command.
///
/// Most errors are retried, even those about missing objects: the next run checks the slot and the tables, and either
/// adapts or halts with a better explanation.
fn server_error(code: &str, message: &str) -> SourceError {
    let message = PostgresError::reported(code, message).message;
    match code {
        // Data exceptions, such as text that is not valid UTF-8, occur again at the same row.
        _ if code.starts_with("22") => {
            SourceError::halt(format!("{message}; correct the row, then {RESET_ADVICE}"))
        }
        "42501" => SourceError::retry(format!(
            "{message}; the user needs the REPLICATION attribute and the right to read all published rows"
        )),
        "08P01" if message.contains("startup parameter") => SourceError::retry(format!(
            "{message}; set url to the server itself instead of a connection pooler"
        )),
        _ => SourceError::retry(message),
    }
}

fn timed_out(timeout: Duration) -> SourceError {
    SourceError::retry(format!("PostgreSQL did not respond within {} s", timeout.as_secs()))
}
