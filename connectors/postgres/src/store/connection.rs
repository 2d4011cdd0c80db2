//! Opens a connection to PostgreSQL, verifies that it is safe to use, and runs the statements.
//!
//! A commit that the synchronous standbys have not confirmed fails, but its rows are visible all the same. A later read
//! must not pass them on, or the caller would conclude that the write has succeeded. So a read also returns the
//! transaction that wrote each row, and waits for the standbys unless they are known to have it.

use futures::future::try_join_all;
use tidewire_site::store::{StoreError, StoreErrorKind};
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Row, Statement};

use crate::settings::Setting;
use crate::{ConnectionSettings, PostgresError, PostgresErrorKind, TableName};

const HAS_STANDBYS: &str = "current_setting('synchronous_standby_names') <> ''";

const SERVER_STATE: &str = "
    SELECT current_setting('transaction_read_only') = 'on', current_setting('fsync') = 'on', to_regclass($1) IS NOT NULL,
           coalesce(has_table_privilege(to_regclass($1), 'INSERT'), true)";

/// Returns a row if a physical standby is connected, or if a physical slot is waiting for one.
///
/// It uses only columns that every role can see, which `state` and `backend_type` are not. A logical sender has a
/// database. A base backup streams the log through a second sender with the same name.
const FIND_PHYSICAL_STANDBY: &str = "
    SELECT 1 WHERE (
        EXISTS (SELECT FROM pg_replication_slots WHERE slot_type = 'physical' AND NOT active)
        OR EXISTS (
            SELECT FROM pg_stat_replication AS sender JOIN pg_stat_activity AS process USING (pid)
            WHERE process.datid IS NULL
              AND sender.application_name NOT IN ('pg_basebackup', 'pg_receivewal', 'barman_receive_wal')
              AND sender.application_name NOT IN (
                  SELECT application_name FROM pg_stat_replication JOIN pg_stat_progress_basebackup USING (pid))))";

const FIND_LZ4: &str =
    "SELECT 1 FROM pg_settings WHERE name = 'default_toast_compression' AND 'lz4' = ANY(enumvals)";

/// The statements of a store.
#[derive(Clone, Copy)]
pub(super) enum Query {
    Put,
    Create,
    Replace,
    Get,
    GetMany,
    /// The read after a put. It only tells the writer whether to stop, so it need not wait for the standbys.
    Peek,
    Delete,
    List,
    Standbys,
}

/// A statement with its parameters.
pub(super) type Call<'a> = (Query, &'a [&'a (dyn ToSql + Sync)]);

impl Query {
    const ALL: [Self; 9] = [
        Self::Put,
        Self::Create,
        Self::Replace,
        Self::Get,
        Self::GetMany,
        Self::Peek,
        Self::Delete,
        Self::List,
        Self::Standbys,
    ];

    pub(super) fn action(self) -> &'static str {
        match self {
            Self::Put | Self::Create | Self::Replace => "write",
            Self::Get | Self::GetMany | Self::Peek => "read",
            Self::Standbys => "find the standbys of",
            Self::Delete => "delete",
            Self::List => "list",
        }
    }

    fn parameter_types(self) -> &'static [Type] {
        match self {
            Self::Put | Self::Create => &[Type::TEXT, Type::TEXT, Type::BYTEA],
            Self::Replace => &[Type::TEXT, Type::TEXT, Type::BYTEA, Type::TEXT],
            Self::Get | Self::Peek => &[Type::TEXT, Type::INT4],
            Self::GetMany => &[Type::TEXT_ARRAY, Type::INT4],
            Self::Standbys => &[],
            Self::Delete => &[Type::TEXT_ARRAY],
            Self::List => &[Type::TEXT, Type::TEXT],
        }
    }

    /// Whether the rows have the column `writer`: the transaction that the result depends on, if there are standbys.
    fn names_writers(self) -> bool {
        matches!(self, Self::Get | Self::GetMany | Self::Delete | Self::List)
    }

    fn sql(self, table: &str) -> String {
        let writer = format!("CASE WHEN {HAS_STANDBYS} THEN xmin::text::bigint END AS writer");
        let contents = "CASE WHEN length(bytes) <= $2 THEN bytes END";
        let insert = format!("INSERT INTO {table} (name, tag, bytes) VALUES ($1, $2, $3) ON CONFLICT (name)");
        match self {
            Self::Put => format!("{insert} DO UPDATE SET tag = excluded.tag, bytes = excluded.bytes"),
            Self::Create => format!("{insert} DO NOTHING RETURNING 1"),
            Self::Replace => {
                format!("UPDATE {table} SET tag = $2, bytes = $3 WHERE name = $1 AND tag = $4 RETURNING 1")
            }
            Self::Get => {
                format!("SELECT {contents}, tag, length(bytes), {writer} FROM {table} WHERE name = $1")
            }
            // Objects beyond the limit still have a row, which tells them from missing ones.
            Self::GetMany => format!(
                "SELECT CASE WHEN sum(length(bytes)) OVER (ORDER BY array_position($1::text[], name)) <= $2::int4
                             THEN bytes END, name, {writer}
                 FROM {table} WHERE name = ANY($1::text[])"
            ),
            Self::Standbys => "SELECT current_setting('synchronous_standby_names')".to_owned(),
            Self::Peek => format!("SELECT {contents} FROM {table} WHERE name = $1"),
            // A delete that finds nothing commits nothing. Any earlier transaction may have removed the rows.
            Self::Delete => format!(
                "WITH deleted AS (DELETE FROM {table} WHERE name = ANY($1) RETURNING 1)
                 SELECT txid_snapshot_xmax(txid_current_snapshot()) AS writer
                 WHERE {HAS_STANDBYS} AND NOT EXISTS (SELECT FROM deleted)"
            ),
            Self::List => {
                format!("SELECT name, {writer} FROM {table} WHERE name > $1 AND name < $2 ORDER BY name")
            }
        }
    }
}

/// The lock serializes nodes that start together. Vacuum does not truncate the table, which would block writers.
/// Objects are compressed only with LZ4, because PostgreSQL's own method would cost more time than it saves.
fn create_table_sql(table: &str, has_lz4: bool) -> String {
    let storage = if has_lz4 { "MAIN, ALTER bytes SET COMPRESSION lz4" } else { "EXTERNAL" };
    format!(
        "SELECT pg_advisory_xact_lock(hashtext('tidewire'));
         CREATE TABLE IF NOT EXISTS {table} (name text COLLATE \"C\" PRIMARY KEY, tag text NOT NULL, bytes bytea NOT NULL)
             WITH (toast_tuple_target = 8160, vacuum_truncate = false, toast.vacuum_truncate = false);
         ALTER TABLE {table} ALTER bytes SET STORAGE {storage}"
    )
}

/// An open connection. Dropping it closes the socket, even if a statement is still running.
pub(super) struct Connection {
    client: crate::Connection,
    table: String,
    /// Empty behind a pooler, where a prepared statement would be left to other clients.
    statements: Vec<Statement>,
    /// A user who may only read, for example to restore a backup, has no way to wait for the standbys.
    may_write: bool,
    may_lock: bool,
    /// The standbys have all transactions with a lower ID.
    confirmed_before: Option<i64>,
}

impl Connection {
    pub(super) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    /// Sends all statements at once, and returns the rows of the last. The server runs them in order, and commits each
    /// before it begins the next.
    pub(super) async fn run(&mut self, calls: &[Call<'_>]) -> Result<Vec<Row>, StoreError> {
        // A request is sent when it is first polled, and `try_join_all` polls in order. It waits for the end of the
        // transaction, so a failed commit is an error too.
        let mut queries = Vec::with_capacity(calls.len());
        for (query, parameters) in calls {
            queries.push(self.client.run(self.query(*query, parameters)));
        }
        let rows = try_join_all(queries).await.map_err(store_error)?.pop().unwrap_or_default();
        self.client.check_confirmed()?;
        if self.may_write && calls.last().is_some_and(|(query, _)| query.names_writers()) {
            let mut writers = rows.iter().filter_map(|row| row.get::<_, Option<i64>>("writer"));
            if writers.any(|writer| self.confirmed_before.is_none_or(|limit| !precedes(writer, limit))) {
                self.confirm_commits().await?;
            }
        }
        Ok(rows)
    }

    pub(super) async fn replicates_asynchronously(&self) -> Result<bool, PostgresError> {
        // This is a separate statement, so that a synchronous server needs no access to the views.
        let (client, find_setting) = (&self.client, format!("SELECT 1 WHERE {HAS_STANDBYS}"));
        if client.run(client.query_typed_opt(&find_setting, &[])).await?.is_some() {
            return Ok(false);
        }
        Ok(client.run(client.query_typed_opt(FIND_PHYSICAL_STANDBY, &[])).await?.is_some())
    }

    async fn query(
        &self,
        query: Query,
        parameters: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, tokio_postgres::Error> {
        if let Some(statement) = self.statements.get(query as usize) {
            return self.client.query(statement, parameters).await;
        }
        let typed: Vec<_> = parameters.iter().copied().zip(query.parameter_types().iter().cloned()).collect();
        self.client.query_typed(&query.sql(&self.table), &typed).await
    }

    async fn confirm_commits(&mut self) -> Result<(), StoreError> {
        // No object can have this name.
        let write = format!("INSERT INTO {} (name, tag, bytes) VALUES ('~', '', '')", self.table);
        let [oldest_running, _] = self
            .client
            .confirm_commits(&write, "txid_snapshot_xmin(txid_current_snapshot())", self.may_lock)
            .await?;
        self.confirmed_before = oldest_running.parse().ok();
        Ok(())
    }
}

/// Compares transaction IDs by their low 32 bits, which are all that a row has. They wrap around.
pub(super) fn precedes(first: i64, second: i64) -> bool {
    first.wrapping_sub(second) & (1 << 31) != 0
}

/// Opens connections to the table of one store.
pub(super) struct Connector {
    server: crate::Connector,
    table: String,
    settings: [Setting; 2],
    allows_fsync_off: bool,
}

impl Connector {
    pub(super) fn new(
        settings: ConnectionSettings<'_>,
        table: Option<&str>,
        allows_fsync_off: bool,
    ) -> Result<Self, String> {
        Ok(Self {
            server: crate::Connector::new(settings)?,
            table: table.unwrap_or("tidewire_objects").to_owned(),
            allows_fsync_off,
            settings: [
                // A plan that was made while the table was empty must not scan it once it has grown.
                ("enable_seqscan", "off".to_owned()),
                // A process that waits for a lock does not notice that its client has given up.
                ("lock_timeout", settings.timeout.as_millis().to_string()),
            ],
        })
    }

    pub(super) fn location(&self) -> String {
        format!("postgres:///{}/{}", self.server.config.get_dbname().unwrap_or_default(), self.table)
    }

    pub(super) async fn connect(&self) -> Result<Connection, StoreError> {
        let client = self.server.connect_with(&self.settings).await?;
        let table = TableName::parse(&self.table)
            .map_err(|message| StoreError::new(StoreErrorKind::Invalid, message))?
            .to_string();
        let sql = format!("SELECT *, {} FROM ({SERVER_STATE}) AS state", crate::connection::MAY_LOCK);
        let state = client.query_typed_one(&sql, &[(&table, Type::TEXT)]).await.map_err(store_error)?;
        let (is_read_only, syncs, has_table): (bool, bool, bool) = (state.get(0), state.get(1), state.get(2));
        if is_read_only {
            // This is temporary during a failover of the database.
            let message =
                "the server is read-only, so it may be a replica with stale data; set url to the primary";
            return Err(StoreError::new(StoreErrorKind::Unavailable, message));
        }
        if !syncs && !self.allows_fsync_off {
            let message = "the server runs with fsync = off and could lose committed writes; turn fsync on, or \
                           set allow_fsync_off = true if its storage makes commits durable, as Neon's does";
            return Err(StoreError::new(StoreErrorKind::Invalid, message));
        }
        if !has_table {
            let has_lz4 = client.query_typed_opt(FIND_LZ4, &[]).await.map_err(store_error)?.is_some();
            client
                .run(client.batch_execute(&create_table_sql(&table, has_lz4)))
                .await
                .map_err(store_error)?;
            client.check_confirmed()?;
        }
        let mut statements = Vec::new();
        if client.is_dedicated() {
            let sql = Query::ALL.map(|query| query.sql(&table));
            statements =
                try_join_all(sql.iter().map(|sql| client.prepare(sql))).await.map_err(store_error)?;
        }
        Ok(Connection {
            client,
            table,
            statements,
            may_write: state.get(3),
            may_lock: state.get(4),
            confirmed_before: None,
        })
    }
}

impl From<PostgresError> for StoreError {
    fn from(error: PostgresError) -> Self {
        let kind = match error.kind {
            PostgresErrorKind::Unavailable => StoreErrorKind::Unavailable,
            PostgresErrorKind::Denied => StoreErrorKind::Denied,
            PostgresErrorKind::Invalid => StoreErrorKind::Invalid,
            PostgresErrorKind::Full => StoreErrorKind::Full,
        };
        Self::new(kind, error.message)
    }
}

fn store_error(error: tokio_postgres::Error) -> StoreError {
    let advice = match error.code().map(|state| state.code()) {
        Some("42501") => "; grant the user access to the table, or the right to create it",
        Some(code) if code.starts_with("42") => "; check that table names a table of Tidewire",
        _ => "",
    };
    let mut error = PostgresError::from(error);
    error.message.push_str(advice);
    error.into()
}
