//! [`Session`]: a sink's connection, and its access to its row in the progress table.
//!
//! Every transaction of a sink first takes an advisory lock that is derived from the table's name. The start of a run
//! takes the same lock, so it sees the last commit of any earlier process. It then raises the row's `epoch`, which makes
//! all later commits of those processes fail.

use std::sync::Arc;

use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::sink::SinkContext;

use super::config::PostgresSinkConfig;
use super::errors::{failed, misconfigured};
use super::progress::{Progress, to_json};
use super::table::TableIdentity;
use crate::{Connection, TableName};

const DEFAULT_PROGRESS_TABLE: &str = "tidewire_sinks";

/// A commit must be durable, and text must mean the same on every server. A plan that was made while the table was
/// empty must not be reused once it has grown. And if `BEGIN READ WRITE` fails, the statements that were already sent
/// after it must fail too, instead of being committed one by one.
const SESSION_SETUP: &str = "
    SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') <> 'remote_apply';
    SET default_transaction_isolation = 'read committed';
    SET TimeZone = 'UTC'; SET DateStyle = 'ISO, YMD'; SET IntervalStyle = 'postgres'; SET lc_monetary = 'C';
    SET array_nulls = on; SET xmloption = content;
    SET plan_cache_mode = force_custom_plan; SET jit = off;
    SET default_transaction_read_only = on";

/// Finds the schema of a table: the one that it is in, or else the one in which it would be created.
const LOCATE_TABLE: &str = "
    SELECT coalesce(
        (SELECT nspname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = to_regclass($1::text)),
        current_schema())::text, current_database()::text, pg_is_in_recovery()";

const END_OTHER_TRANSACTIONS: &str = "
    SELECT pg_terminate_backend(pid) FROM pg_locks
    WHERE locktype = 'advisory' AND objsubid = 1 AND (classid::bigint << 32 | objid::bigint) = $1
        AND database = (SELECT oid FROM pg_database WHERE datname = current_database())";

/// A row of the progress table.
pub(super) struct ProgressRow {
    pub(super) site: String,
    pub(super) tree: String,
    pub(super) sink: String,
    pub(super) identity: TableIdentity,
    pub(super) progress: Progress,
}

pub(super) struct Session {
    pub(super) client: Arc<Connection>,
    /// The table, with its schema.
    pub(super) table: TableName,
    pub(super) progress_table: TableName,
    pub(super) database: String,
    lock_id: i64,
}

impl Session {
    /// Connects, and creates the progress table if it is missing.
    pub(super) async fn open(config: &PostgresSinkConfig) -> Result<Self, SinkError> {
        let client = Arc::new(config.open_connection().await?);
        // The server gives up before the sink does, so that no abandoned statement keeps waiting for a lock. It also
        // releases the locks of a sink that has vanished in the middle of a transaction.
        let timeout_ms = config.timeout.get().as_millis();
        let setup = format!(
            "{SESSION_SETUP}; SET lock_timeout = {}; SET idle_in_transaction_session_timeout = {}",
            timeout_ms / 2,
            timeout_ms + 60_000
        );
        client.batch_execute(&setup).await.map_err(failed)?;

        let mut table = TableName::parse(&config.table).map_err(misconfigured)?;
        let located = client.query_one(LOCATE_TABLE, &[&table.to_string()]).await.map_err(failed)?;
        if located.get(2) {
            // This is temporary during a failover of the database. A replica's position may be stale.
            let message = "the server is a read-only replica; set url to the primary";
            return Err(SinkError::new(SinkErrorKind::Destination, message));
        }
        table.schema = table.schema.or(located.get(0));
        let progress_table = config.progress_table.as_deref().unwrap_or(DEFAULT_PROGRESS_TABLE);
        let mut progress_table = TableName::parse(progress_table).map_err(misconfigured)?;
        progress_table.schema = progress_table.schema.or_else(|| table.schema.clone());

        let sql = "SELECT hashtextextended('tidewire ' || $1::text, 0), to_regclass($2::text) IS NULL";
        let found = client.query_one(sql, &[&table.to_string(), &progress_table.to_string()]).await;
        let found = found.map_err(failed)?;
        if found.get(1) {
            client.batch_execute(&create_progress_table_sql(&progress_table)).await.map_err(failed)?;
        }
        Ok(Self { client, table, progress_table, database: located.get(1), lock_id: found.get(0) })
    }

    pub(super) fn begin_sql(&self) -> String {
        format!("BEGIN READ WRITE; SELECT pg_advisory_xact_lock('{}'::bigint)", self.lock_id)
    }

    /// Ends the open transaction of an earlier process, which may have vanished with its locks, and begins one.
    pub(super) async fn begin_exclusively(&self) -> Result<(), SinkError> {
        // This is not allowed if that process logged in as another user. The lock then waits for it.
        if let Err(error) = self.client.execute(END_OTHER_TRANSACTIONS, &[&self.lock_id]).await {
            tracing::debug!(%error, "cannot end the transaction of an earlier process");
        }
        self.client.batch_execute(&self.begin_sql()).await.map_err(failed)
    }

    pub(super) async fn commit(&self) -> Result<(), SinkError> {
        self.client.batch_execute("COMMIT").await.map_err(failed)
    }

    pub(super) async fn read_progress(&self) -> Result<Option<ProgressRow>, SinkError> {
        let Self { client, table, progress_table, .. } = self;
        let sql = format!(
            "SELECT site::text, tree::text, sink::text, table_identity::text, progress::text
             FROM {progress_table} WHERE table_name = $1"
        );
        let Some(row) = client.query_opt(&sql, &[&table.to_string()]).await.map_err(failed)? else {
            return Ok(None);
        };
        let parse = || {
            let text = |index: usize| row.try_get::<_, String>(index).ok();
            let (identity, progress) =
                (serde_json::from_str(&text(3)?).ok()?, serde_json::from_str(&text(4)?).ok()?);
            Some(ProgressRow { site: text(0)?, tree: text(1)?, sink: text(2)?, identity, progress })
        };
        let damaged =
            || misconfigured(format!("the row for {table} in {progress_table} is damaged; delete it"));
        parse().map(Some).ok_or_else(damaged)
    }

    /// Makes this process the only one that can commit, and returns its epoch.
    pub(super) async fn raise_epoch(
        &self,
        ctx: &SinkContext,
        identity: &TableIdentity,
        progress: &Progress,
    ) -> Result<i64, SinkError> {
        // A transaction ID is not used twice, even if someone has deleted the row.
        let sql = format!(
            "INSERT INTO {} AS t (table_name, site, tree, sink, epoch, table_identity, progress)
             VALUES ($1, $2, $3, $4, txid_current(), $5::text::jsonb, $6::text::jsonb)
             ON CONFLICT (table_name) DO UPDATE SET site = excluded.site, tree = excluded.tree, sink = excluded.sink,
                 epoch = greatest(excluded.epoch, t.epoch + 1), table_identity = excluded.table_identity,
                 progress = excluded.progress
             RETURNING epoch",
            self.progress_table
        );
        let (table, site, tree) = (self.table.to_string(), ctx.cluster.as_str(), ctx.tree.as_str());
        let (identity, progress) = (to_json(identity), to_json(progress));
        let row = self.client.query_one(&sql, &[&table, &site, &tree, &ctx.sink, &identity, &progress]).await;
        Ok(row.map_err(failed)?.get(0))
    }

    /// The parameters are the table's name, the epoch and the progress. The statement fails if the epoch has changed,
    /// so that `COMMIT` can be sent without waiting for its result.
    pub(super) fn store_progress_sql(&self) -> String {
        format!(
            "WITH stored AS (UPDATE {} SET progress = $3::text::jsonb WHERE table_name = $1 AND epoch = $2 RETURNING 1)
             SELECT 1 / count(*) FROM stored /* fails if another process has taken over the sink */",
            self.progress_table
        )
    }
}

/// The lock serializes sinks that start together.
fn create_progress_table_sql(name: &TableName) -> String {
    format!(
        "BEGIN READ WRITE;
         SELECT pg_advisory_xact_lock(hashtext('tidewire'));
         CREATE TABLE IF NOT EXISTS {name} (
             table_name text PRIMARY KEY, site text NOT NULL, tree text NOT NULL, sink text NOT NULL,
             epoch bigint NOT NULL, table_identity jsonb NOT NULL, progress jsonb NOT NULL);
         COMMIT"
    )
}
