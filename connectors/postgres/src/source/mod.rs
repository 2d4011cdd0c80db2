//! [`PostgresSource`]: keeps a tree equal to the tables of a publication, through logical replication.
//!
//! A run has two connections. An ordinary one reads the catalog. A replication connection first copies the tables that
//! the position does not list yet, from the snapshot of a replication slot, and another then streams their changes.
//! docs/internals/decisions/0059 explains the design. With `mode = "changes"`, the module `changes` runs instead.

mod catalog;
mod changes;
mod claims;
mod compare;
mod config;
mod copy;
mod descriptions;
mod drift;
mod fingerprints;
mod ledger;
mod login;
mod oversized;
mod pgoutput;
mod position;
mod preflight;
mod removal;
mod revisions;
mod rows;
mod shapes;
mod snapshot_wait;
mod standbys;
mod stream;
mod tables;
#[cfg(test)]
mod tests;
mod timeline;
mod transaction;
mod wire;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_connectors_base::InvalidSettings;
use tidewire_core::error::Error;
use tidewire_source::{Source, SourceContext, SourceError, SourceFinding, SourceReporter, SourceTable};

use self::catalog::Catalog;
use self::changes::{CopyRequests, EventCounts, EventPosition};
use self::claims::slot::{Impasse, SlotIdentity};
pub use self::config::{
    FirstCopy, OnLargeRow, OnMigration, OnTransientRow, PostgresSourceConfig, PostgresSourceMode,
};
use self::fingerprints::Fingerprint;
use self::ledger::{Ledger, StoredTables};
use self::position::Position;
pub(crate) use self::position::fingerprint;
use self::revisions::Revisions;
use self::snapshot_wait::SnapshotWait;
use self::standbys::Standbys;
use self::tables::Table;
use self::timeline::Timeline;
use self::wire::ReplicationConnection;
use super::{Connector, PostgresError, PostgresErrorKind};

/// The advice for every fault after which changes may be missing from the tree.
const RESET_ADVICE: &str = "run `tidewire sources reset {source}` to copy the tables again";

/// How long a run may wait for a lock, a transaction or a standby before the status reports it.
const PATIENCE: Duration = Duration::from_secs(5);

/// Reads the tables of a PostgreSQL publication. Each row becomes the key `TABLE/PRIMARY-KEY` with a JSON value.
///
/// # Examples
/// ```
/// # mod tidewire_connectors { pub use tidewire_connectors_postgres as postgres; }
/// # use tidewire_connectors::postgres::{PostgresSource, PostgresSourceConfig};
/// let config = PostgresSourceConfig::new("postgres://tidewire@localhost/shop", "orders", "tidewire_orders");
/// assert!(PostgresSource::new(config).is_ok());
/// ```
#[derive(Clone, Debug)]
pub struct PostgresSource {
    config: PostgresSourceConfig,
    snapshot_wait: Arc<SnapshotWait>,
    impasse: Arc<Impasse>,
    event_counts: Arc<Mutex<EventCounts>>,
}

impl PostgresSource {
    /// Creates the source. It reads no file and opens no connection until it runs.
    ///
    /// # Errors
    /// Returns one problem for each invalid setting.
    pub fn new(config: PostgresSourceConfig) -> Result<Self, InvalidSettings> {
        Ok(Self {
            config: config.validate()?,
            snapshot_wait: Arc::default(),
            impasse: Arc::default(),
            event_counts: Arc::default(),
        })
    }

    fn sends_events(&self) -> bool {
        self.config.mode == PostgresSourceMode::Changes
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
        let lsn = EventPosition::decode(position).map(|position| position.lsn);
        lsn.or_else(|_| Position::decode(position).map(|position| position.lsn))
            .ok()
            .map(|lsn| lsn.to_string())
    }

    fn findings(&self, _position: &[u8], timeline: &[u8]) -> Vec<SourceFinding> {
        let stored = StoredTables::decode(timeline).unwrap_or_default();
        let of_tables = stored.fingerprints.findings(&self.config);
        stored.damage().into_iter().chain(of_tables).chain(stored.leftover_notice()).collect()
    }

    fn accept(&self, finding: &SourceFinding, _position: &mut Bytes, timeline: &mut Bytes) {
        let Ok(mut stored) = StoredTables::decode(timeline) else { return };
        stored.accept(finding);
        *timeline = stored.encode();
    }

    fn slot(&self) -> Option<&dyn tidewire_source::ReplicationSlot> {
        Some(self)
    }

    fn tables(&self, timeline: &[u8]) -> Vec<SourceTable> {
        let stored = StoredTables::decode(timeline).unwrap_or_default();
        let mut tables: Vec<_> = stored.fingerprints.0.values().map(Fingerprint::status).collect();
        let requests = CopyRequests::decode(timeline).unwrap_or_default();
        tables.extend(requests.status(&self.event_counts.lock()));
        tables.sort_by(|left, right| left.name.cmp(&right.name));
        tables
    }

    fn timeline_after_reset(&self, former: &[u8], timeline: &[u8], _has_late_writes: bool) -> Option<Bytes> {
        Some(claims::slot::timeline_after_reset(&self.config, former, timeline))
    }

    fn timeline_for_resync(&self, timeline: &[u8], table: Option<&str>) -> Result<Bytes, Error> {
        if self.sends_events() {
            return Ok(CopyRequests::decode(timeline)?.with_resync(table)?.encode());
        }
        let mut stored = StoredTables::decode(timeline)?;
        stored.request_resync(table)?;
        Ok(stored.encode())
    }

    fn response_timeout(&self) -> Option<Duration> {
        Some(self.config.timeout.get())
    }

    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        if self.sends_events() {
            return Box::pin(changes::run(self, ctx)).await;
        }
        let (config, connector) = (&self.config, self.connector()?);
        let stored = ctx.position().map(|bytes| Position::decode(&bytes)).transpose()?;
        let catalog = Catalog::connect(&connector, config).await?;
        let system = catalog.check_server(stored.as_ref()).await?;
        let mut ledger = Ledger::load(ctx, config, system)?;
        let published = catalog.tables().await?;
        let revisions = catalog.revisions(&published).await?;
        let slot = catalog.wait_for_slot(stored.as_ref()).await?;
        // Until there is a position, the timeline holds the claim to the slot and any reset.
        let mut requests = CopyRequests::decode(ctx.timeline().unwrap_or_default()).unwrap_or_default();
        let was_reset = stored.is_none() && requests.reset > 0;
        claims::keys::check_unclaimed(ctx, &ledger, &published, was_reset).await?;
        if stored.is_none() {
            let identity = SlotIdentity::new(config, system);
            claims::slot::claim(&catalog, ctx, &mut requests, identity, slot.is_some()).await?;
            preflight::check_first_copy(&catalog, &published).await?;
            ledger.stored.publication = catalog.publication_hash().await?;
        }
        let (tables, removed) = (ledger.admit(&published, &revisions)?, ledger.recall_removed(&published));
        // The other tables keep the description that belongs to the position, until the stream catches up.
        let is_new =
            |table: &&Table| ledger.position.table(table.oid).is_none() || !ledger.descriptions.has(table);
        let new_tables: Vec<_> = published.iter().filter(is_new).collect();
        ledger.describe(&catalog, &new_tables).await?;
        let dropped = catalog.dropped_among(ledger.descriptions.ancestors_of_leaving(&published)).await?;
        ledger.descriptions.note_dropped_ancestors(&published, &dropped);
        ledger.descriptions.follow(published.iter().chain(&removed), &config.key_prefix);
        let standbys = Standbys::new(&catalog, ctx.reporter()).await?;
        let session = Session {
            config,
            connector: &connector,
            catalog: &catalog,
            standbys: &standbys,
            snapshot_wait: &self.snapshot_wait,
            impasse: &self.impasse,
            published: &published,
            tables: &tables,
            removed: &removed,
            revisions: &revisions,
        };
        if let Some(slot) = slot.as_ref().filter(|_| was_reset) {
            Box::pin(claims::slot::resume_rows(session, (ctx, &mut ledger), slot, requests.former)).await?;
        }
        Box::pin(copy::copy_new_tables(session, ctx, &mut ledger, slot.is_some())).await?;
        let is_copied = tables.iter().all(|table| ledger.position.table(table.oid).is_some());
        if is_copied && tables.iter().any(|table| ledger.is_due(table.oid)) {
            Box::pin(copy::resync_tables(session, ctx, &mut ledger)).await?;
        }
        Box::pin(stream::follow(session, ctx, &mut ledger, None)).await
    }
}

/// What the parts of a run share.
#[derive(Clone, Copy)]
struct Session<'a> {
    config: &'a PostgresSourceConfig,
    connector: &'a Connector,
    catalog: &'a Catalog<'a>,
    standbys: &'a Standbys<'a>,
    snapshot_wait: &'a SnapshotWait,
    impasse: &'a Impasse,
    /// The published tables when the run started. Each of these lists is ordered by OID.
    published: &'a [Table],
    /// The published tables that are not left out.
    tables: &'a [Table],
    /// The tables that have left the publication, but may still have changes in the stream.
    removed: &'a [Table],
    /// The revisions when the run started.
    revisions: &'a Revisions,
}

impl Session<'_> {
    /// Opens a replication connection to a server whose history includes the position, and stores the ledger.
    async fn open_replication(
        &self,
        ctx: &mut SourceContext,
        ledger: &mut Ledger,
    ) -> Result<ReplicationConnection, SourceError> {
        let connection = self.connect(ctx, &ledger.position, &mut ledger.stored.timeline).await?;
        ledger.store(ctx).await?;
        Ok(connection)
    }

    /// Opens a replication connection to a server that continues `timeline` from `position`, and updates the timeline.
    async fn connect(
        &self,
        ctx: &SourceContext,
        position: &Position,
        timeline: &mut Timeline,
    ) -> Result<ReplicationConnection, SourceError> {
        let max_message = match self.config.mode {
            // An update can carry the old and the new row, and COPY's escapes can double the size of a row.
            PostgresSourceMode::Rows => ctx.limits().record_bytes.saturating_mul(4),
            // An event can span records, so no value is ever shortened.
            PostgresSourceMode::Changes => usize::MAX,
        };
        let timeout = self.config.timeout.get();
        let mut connection =
            login::connect(self.connector, timeout, max_message, &self.catalog.replication_grant).await?;
        let verify = timeline::verify(&mut connection, position, timeline);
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
            "{message}; the user needs REPLICATION (rds_replication on Amazon RDS) and the right to read all published rows"
        )),
        _ => SourceError::retry(message),
    }
}

/// Returns whether an error of logical decoding occurs again at the same change: invalid data, a publication that did
/// not exist at the time, or publications that cannot be combined.
fn is_undecodable(code: &str) -> bool {
    code.starts_with("22") || matches!(code, "42704" | "0A000")
}

fn timed_out(timeout: Duration) -> SourceError {
    SourceError::retry(format!("PostgreSQL did not respond within {} s", timeout.as_secs()))
}
