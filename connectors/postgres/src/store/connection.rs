//! Opens a connection to PostgreSQL, verifies that it is safe to use, and prepares the statements.

use futures::future::try_join_all;
use tidewire_site::store::{StoreError, StoreErrorKind};
use tokio_postgres::types::ToSql;
use tokio_postgres::{Row, Statement};

use crate::{ConnectionSettings, PostgresError, PostgresErrorKind, TableName};

/// A commit must be durable, also on the synchronous replicas, so weaker settings are raised to `on`. Swaps rely on
/// `read committed`, which checks their condition again after waiting for another writer. And a plan that was made
/// while the table was empty must not scan it once it has grown.
const SESSION_SETUP: &str = "
    SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') <> 'remote_apply';
    SET default_transaction_isolation = 'read committed';
    SET enable_seqscan = off";

const SERVER_STATE: &str = "
    SELECT current_setting('transaction_read_only') = 'on', current_setting('fsync') = 'on', to_regclass($1::text) IS NOT NULL";

const FIND_LZ4: &str =
    "SELECT 1 FROM pg_settings WHERE name = 'default_toast_compression' AND 'lz4' = ANY(enumvals)";

/// The statements of a store.
#[derive(Clone, Copy)]
pub(super) enum Query {
    Put,
    Create,
    Replace,
    Get,
    Delete,
    List,
}

/// A statement with its parameters.
pub(super) type Call<'a> = (Query, &'a [&'a (dyn ToSql + Sync)]);

impl Query {
    const ALL: [Self; 6] = [Self::Put, Self::Create, Self::Replace, Self::Get, Self::Delete, Self::List];

    pub(super) fn action(self) -> &'static str {
        match self {
            Self::Put | Self::Create | Self::Replace => "write",
            Self::Get => "read",
            Self::Delete => "delete",
            Self::List => "list",
        }
    }

    fn sql(self, table: &str) -> String {
        let insert = format!("INSERT INTO {table} (name, tag, bytes) VALUES ($1, $2, $3) ON CONFLICT (name)");
        match self {
            Self::Put => format!("{insert} DO UPDATE SET tag = excluded.tag, bytes = excluded.bytes"),
            Self::Create => format!("{insert} DO NOTHING RETURNING 1"),
            Self::Replace => {
                format!("UPDATE {table} SET tag = $2, bytes = $3 WHERE name = $1 AND tag = $4 RETURNING 1")
            }
            Self::Get => format!(
                "SELECT CASE WHEN length(bytes) <= $2 THEN bytes END, tag, length(bytes) FROM {table} WHERE name = $1"
            ),
            Self::Delete => format!("DELETE FROM {table} WHERE name = ANY($1)"),
            Self::List => format!("SELECT name FROM {table} WHERE name > $1 AND name < $2 ORDER BY name"),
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
    statements: Vec<Statement>,
}

impl Connection {
    pub(super) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    /// Sends all statements at once, and returns the rows of the last. The server runs them in order, and commits each
    /// before it begins the next.
    pub(super) async fn run(&self, calls: &[Call<'_>]) -> Result<Vec<Row>, StoreError> {
        // `query` sends its request when it is first polled, and `try_join_all` polls in order. It waits for the end of the
        // implicit transaction, so a failed commit is an error too.
        let mut queries = Vec::with_capacity(calls.len());
        for (query, parameters) in calls {
            queries.push(self.client.query(&self.statements[*query as usize], parameters));
        }
        Ok(try_join_all(queries).await.map_err(store_error)?.pop().unwrap_or_default())
    }
}

/// Opens connections to the table of one store.
pub(super) struct Connector {
    server: crate::Connector,
    table: String,
}

impl Connector {
    pub(super) fn new(settings: ConnectionSettings<'_>, table: Option<&str>) -> Result<Self, String> {
        Ok(Self {
            server: crate::Connector::new(settings)?,
            table: table.unwrap_or("tidewire_objects").to_owned(),
        })
    }

    pub(super) fn location(&self) -> String {
        format!("postgres:///{}/{}", self.server.config.get_dbname().unwrap_or_default(), self.table)
    }

    pub(super) async fn connect(&self) -> Result<Connection, StoreError> {
        let client = self.server.connect().await?;
        let table = TableName::parse(&self.table)
            .map_err(|message| StoreError::new(StoreErrorKind::Invalid, message))?
            .to_string();
        client.batch_execute(SESSION_SETUP).await.map_err(store_error)?;
        let state = client.query_one(SERVER_STATE, &[&table]).await.map_err(store_error)?;
        let (is_read_only, syncs, has_table): (bool, bool, bool) = (state.get(0), state.get(1), state.get(2));
        if is_read_only {
            // This is temporary during a failover of the database.
            let message =
                "the server is read-only, so it may be a replica with stale data; set url to the primary";
            return Err(StoreError::new(StoreErrorKind::Unavailable, message));
        }
        if !syncs {
            let message = "the server runs with fsync = off and could lose committed writes; turn fsync on";
            return Err(StoreError::new(StoreErrorKind::Invalid, message));
        }
        if !has_table {
            let has_lz4 = client.query_opt(FIND_LZ4, &[]).await.map_err(store_error)?.is_some();
            client.batch_execute(&create_table_sql(&table, has_lz4)).await.map_err(store_error)?;
        }
        let sql = Query::ALL.map(|query| query.sql(&table));
        let statements =
            try_join_all(sql.iter().map(|sql| client.prepare(sql))).await.map_err(store_error)?;
        Ok(Connection { client, statements })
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
