//! [`Session`]: a sink's connection, and its access to its row in the progress table.
//!
//! Every transaction of a sink first takes an advisory lock that is derived from the table's name. The start of a run
//! takes the same lock, so it sees the last commit of any earlier process. It then raises the row's `epoch`, which makes
//! all later commits of those processes fail.
//!
//! Settings and locks end with their transaction, and no statement is prepared, so a pooler can share the connection.

use std::sync::Arc;

use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::sink::SinkContext;
use tokio_postgres::types::{ToSql, Type};

use super::config::PostgresSinkConfig;
use super::database::stage_name;
use super::errors::{failed, misconfigured};
use super::progress::{Progress, to_json};
use super::table::TableIdentity;
use crate::connection::MAY_EMIT_MESSAGES;
use crate::marks::Mark;
use crate::settings::Setting;
use crate::{Connection, TableName};

pub(super) const DEFAULT_PROGRESS_TABLE: &str = "tidewire_sinks";

/// Text must mean the same on every server.
const SETTINGS: [(&str, &str); 7] = [
    ("TimeZone", "UTC"),
    ("DateStyle", "ISO, YMD"),
    ("IntervalStyle", "postgres"),
    ("lc_monetary", "C"),
    ("array_nulls", "on"),
    ("xmloption", "content"),
    ("jit", "off"),
];

/// Finds the schema of a table: the one that it is in, or else the one in which it would be created.
const LOCATE_TABLE: &str = "
    SELECT coalesce(
        (SELECT nspname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = to_regclass($1::text)),
        current_schema())::text, current_database()::text, pg_is_in_recovery()";

const END_OTHER_TRANSACTIONS: &str = "
    SELECT pg_terminate_backend(pid) FROM pg_locks
    WHERE locktype = 'advisory' AND objsubid = 1 AND (classid::bigint << 32 | objid::bigint) = $1
        AND database = (SELECT oid FROM pg_database WHERE datname = current_database())";

const IS_OWN_ROW: &str = "table_name = $1 AND epoch = $2 AND progress = $3::text::jsonb";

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
    /// The table, with its schema. For a whole database, this is the stage.
    pub(super) table: TableName,
    pub(super) progress_table: TableName,
    pub(super) database: String,
    /// Whether there is no pooler in between.
    pub(super) is_direct: bool,
    lock_id: i64,
    /// The tree to name in marks, unless they are turned off or not permitted.
    marked_tree: Option<String>,
}

impl Session {
    /// Connects, creates the progress table if it is missing, and begins a transaction for reading.
    pub(super) async fn open(config: &PostgresSinkConfig, ctx: &SinkContext) -> Result<Self, SinkError> {
        let mut client = config.open_connection().await?;
        let is_direct = client.configure(&settings(config)).await.map_err(failed)?.is_direct;
        let client = Arc::new(client);

        let mut table = match config.source {
            Some(_) => stage_name(config, &ctx.tree, &ctx.sink),
            None => TableName::parse(&config.table).map_err(misconfigured)?,
        };
        let located = client
            .query_typed_one(LOCATE_TABLE, &[(&table.to_string(), Type::TEXT)])
            .await
            .map_err(failed)?;
        if located.get(2) {
            // This is temporary during a failover of the database. A replica's position may be stale.
            let message = "the server is a read-only replica; set url to the primary";
            return Err(SinkError::new(SinkErrorKind::Destination, message));
        }
        table.schema = table.schema.or(located.get(0));
        let progress_table = config.progress_table.as_deref().unwrap_or(DEFAULT_PROGRESS_TABLE);
        let mut progress_table = TableName::parse(progress_table).map_err(misconfigured)?;
        progress_table.schema = progress_table.schema.or_else(|| table.schema.clone());

        let sql = format!(
            "SELECT hashtextextended('tidewire ' || $1, 0), to_regclass($2) IS NULL, {MAY_EMIT_MESSAGES}"
        );
        let names = [table.to_string(), progress_table.to_string()];
        let found = client.query_typed_one(&sql, &[(&names[0], Type::TEXT), (&names[1], Type::TEXT)]).await;
        let found = found.map_err(failed)?;
        if found.get(1) {
            let sql =
                format!("{}; {}; COMMIT", client.begin_sql(), create_progress_table_sql(&progress_table));
            client.batch_execute(&sql).await.map_err(failed)?;
            client.check_confirmed().map_err(failed)?;
        }
        client.batch_execute(client.begin_sql()).await.map_err(failed)?;
        let marked_tree = (config.mark_transactions && found.get(2)).then(|| ctx.tree.as_str().to_owned());
        Ok(Self {
            client,
            table,
            progress_table,
            database: located.get(1),
            is_direct,
            lock_id: found.get(0),
            marked_tree,
        })
    }

    /// Returns the statements that begin a transaction for writing.
    pub(super) fn begin_sql(&self) -> String {
        let mark =
            self.marked_tree.as_deref().map(|tree| Mark::Transaction { tree }.sql()).unwrap_or_default();
        format!(
            "{}; SELECT pg_advisory_xact_lock('{}'::bigint); {mark}",
            self.client.begin_sql(),
            self.lock_id
        )
    }

    /// Ends the transaction for reading, and that of an earlier process, which may have vanished with its locks. Then
    /// begins one for writing.
    pub(super) async fn begin_exclusively(&self) -> Result<(), SinkError> {
        self.client.batch_execute("ROLLBACK").await.map_err(failed)?;
        // This is not allowed if that process logged in as another user. The lock then waits for it.
        if let Err(error) =
            self.client.execute_typed(END_OTHER_TRANSACTIONS, &[(&self.lock_id, Type::INT8)]).await
        {
            tracing::debug!(%error, "cannot end the transaction of an earlier process");
        }
        self.client.batch_execute(&self.begin_sql()).await.map_err(failed)
    }

    pub(super) fn marks_transactions(&self) -> bool {
        self.marked_tree.is_some()
    }

    pub(super) async fn mark_table(&self, oid: u32) -> Result<(), SinkError> {
        let Some(tree) = &self.marked_tree else { return Ok(()) };
        self.client.batch_execute(&Mark::Table { tree, oid }.sql()).await.map_err(failed)
    }

    pub(super) async fn commit(&self) -> Result<(), SinkError> {
        self.client.batch_execute("COMMIT").await.map_err(failed)?;
        self.client.check_confirmed().map_err(failed)
    }

    /// Commits a transaction that has only read the progress, once the synchronous standbys have that progress too. It
    /// may come from a commit that they never confirmed.
    pub(super) async fn confirm_progress(&self) -> Result<(), SinkError> {
        // This lock blocks no update. But it is written to the log, which makes the commit wait.
        let sql = format!("SELECT FROM {} WHERE table_name = $1 FOR KEY SHARE", self.progress_table);
        self.client.execute_typed(&sql, &[(&self.table.to_string(), Type::TEXT)]).await.map_err(failed)?;
        self.commit().await
    }

    pub(super) async fn read_progress(&self) -> Result<Option<ProgressRow>, SinkError> {
        let Self { client, table, progress_table, .. } = self;
        let sql = format!(
            "SELECT site::text, tree::text, sink::text, table_identity::text, progress::text
             FROM {progress_table} WHERE table_name = $1"
        );
        let Some(row) =
            client.query_typed_opt(&sql, &[(&table.to_string(), Type::TEXT)]).await.map_err(failed)?
        else {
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
        let values: [&(dyn ToSql + Sync); 6] = [&table, &site, &tree, &ctx.sink, &identity, &progress];
        let row = self.client.query_typed_one(&sql, &values.map(|value| (value, Type::TEXT))).await;
        Ok(row.map_err(failed)?.get(0))
    }

    /// The parameters are the table's name, the epoch and the progress that the run has stored last. The statement fails
    /// if the row differs. A pooler keeps the connection open while the database is restored or fails over.
    pub(super) fn check_progress_sql(&self) -> String {
        format!(
            "SELECT 1 / count(*) FROM {} WHERE {IS_OWN_ROW} /* fails if the sink's row has changed */",
            self.progress_table
        )
    }

    /// Like [`check_progress_sql`](Self::check_progress_sql), and stores the fourth parameter as the progress. Because
    /// the statement fails by itself, `COMMIT` can be sent without waiting for its result.
    pub(super) fn store_progress_sql(&self) -> String {
        format!(
            "WITH stored AS (UPDATE {} SET progress = $4::text::jsonb WHERE {IS_OWN_ROW} RETURNING 1)
             SELECT 1 / count(*) FROM stored /* fails if the sink's row has changed */",
            self.progress_table
        )
    }
}

fn settings(config: &PostgresSinkConfig) -> Vec<Setting> {
    let mut settings = SETTINGS.map(|(name, value)| (name, value.to_owned())).to_vec();
    // The server gives up before the sink does, so that no abandoned statement keeps waiting for a lock. It also
    // releases the locks of a sink that has vanished in the middle of a transaction.
    let timeout_ms = config.timeout.get().as_millis();
    settings.push(("lock_timeout", (timeout_ms / 2).to_string()));
    settings.push(("idle_in_transaction_session_timeout", (timeout_ms + 60_000).to_string()));
    settings
}

/// The lock serializes sinks that start together.
fn create_progress_table_sql(name: &TableName) -> String {
    format!(
        "SELECT pg_advisory_xact_lock(hashtext('tidewire'));
         CREATE TABLE IF NOT EXISTS {name} (
             table_name text PRIMARY KEY, site text NOT NULL, tree text NOT NULL, sink text NOT NULL,
             epoch bigint NOT NULL, table_identity jsonb NOT NULL, progress jsonb NOT NULL)"
    )
}
