//! Opens a connection to PostgreSQL, verifies that it is safe to use, and prepares the statements.

use std::path::{Path, PathBuf};

use futures::future::try_join_all;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_site::store::{StoreError, StoreErrorKind};
use tokio_postgres::config::{Host, SslMode};
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Config, NoTls, Row, Statement};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::url::parse_url;
use crate::stores::config::StoreConfig;
use crate::stores::root_cause;
use crate::text_file;
use crate::tls::TlsClient;

/// A commit must be durable, also on the synchronous replicas, so weaker settings are raised to `on`. Swaps rely on
/// `read committed`, which checks their condition again after waiting for another writer. And a plan that was made
/// while the table was empty must not scan it once it has grown.
const SESSION_SETUP: &str = "
    SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') <> 'remote_apply';
    SET default_transaction_isolation = 'read committed';
    SET enable_seqscan = off";

const SERVER_STATE: &str = "
    SELECT current_setting('transaction_read_only') = 'on', current_setting('fsync') = 'on', to_regclass($1::text) IS NOT NULL";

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

/// The lock serializes nodes that start together. Objects are not compressed, which would only cost time, and vacuum
/// does not truncate the table, which would block writers.
fn create_table_sql(table: &str) -> String {
    format!(
        "SELECT pg_advisory_xact_lock(hashtext('tidewire'));
         CREATE TABLE IF NOT EXISTS {table} (name text COLLATE \"C\" PRIMARY KEY, tag text NOT NULL, bytes bytea NOT NULL)
             WITH (toast_tuple_target = 8160, vacuum_truncate = false, toast.vacuum_truncate = false);
         ALTER TABLE {table} ALTER bytes SET STORAGE EXTERNAL"
    )
}

/// An open connection. Dropping it closes the socket, even if a statement is still running.
pub(super) struct Connection {
    client: Client,
    statements: Vec<Statement>,
    _driver: Tasks,
}

impl Connection {
    pub(super) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    pub(super) async fn run(
        &self,
        query: Query,
        parameters: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, StoreError> {
        // `query` waits for the end of the implicit transaction, so a failed commit is an error too.
        self.client.query(&self.statements[query as usize], parameters).await.map_err(store_error)
    }
}

/// Opens connections to one database.
pub(super) struct Connector {
    config: Config,
    tls: Option<MakeRustlsConnect>,
    password_file: Option<PathBuf>,
    table: String,
}

impl Connector {
    pub(super) fn new(store: &StoreConfig) -> Result<Self, String> {
        let config = parse_url(store)?;
        let tls = (config.get_ssl_mode() != SslMode::Disable)
            .then(|| TlsClient::trusting(store.ca_file.as_deref()));
        let tls = tls.transpose().map_err(|error| format!("ca_file {error}"))?;
        store.password_file.as_deref().map(read_password).transpose()?;
        Ok(Self {
            config,
            tls: tls.map(|tls| MakeRustlsConnect::new(tls.config().clone())),
            password_file: store.password_file.clone(),
            table: store.table.clone().unwrap_or_else(|| "tidewire_objects".to_owned()),
        })
    }

    pub(super) fn location(&self) -> String {
        format!("postgres:///{}/{}", self.config.get_dbname().unwrap_or_default(), self.table)
    }

    /// Returns the hosts and ports, which the location leaves out.
    fn address(&self) -> String {
        let ports = self.config.get_ports();
        let describe = |(index, host): (usize, &Host)| {
            let port = ports.get(index).or(ports.first()).unwrap_or(&5432);
            match host {
                Host::Tcp(name) => format!("{name}:{port}"),
                Host::Unix(path) => format!("{}:{port}", path.display()),
            }
        };
        self.config.get_hosts().iter().enumerate().map(describe).collect::<Vec<_>>().join(", ")
    }

    pub(super) async fn connect(&self) -> Result<Connection, StoreError> {
        let driver = Tasks::new(Threads::Spawn);
        let client = self
            .log_in(&driver)
            .await
            .map_err(|error| StoreError::new(error.kind(), format!("server {}: {error}", self.address())))?;
        let table = format!("\"{}\"", self.table.replace('.', "\".\""));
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
            client.batch_execute(&create_table_sql(&table)).await.map_err(store_error)?;
        }
        let sql = Query::ALL.map(|query| query.sql(&table));
        let statements =
            try_join_all(sql.iter().map(|sql| client.prepare(sql))).await.map_err(store_error)?;
        Ok(Connection { client, statements, _driver: driver })
    }

    async fn log_in(&self, driver: &Tasks) -> Result<Client, StoreError> {
        let mut config = self.config.clone();
        if let Some(path) = &self.password_file {
            config.password(
                read_password(path).map_err(|message| StoreError::new(StoreErrorKind::Denied, message))?,
            );
        }
        // An error of the connection also reaches the statement that is waiting for it.
        if let Some(tls) = &self.tls {
            let (client, connection) = config.connect(tls.clone()).await.map_err(store_error)?;
            driver.spawn("postgres connection", async { drop(connection.await) });
            Ok(client)
        } else {
            let (client, connection) = config.connect(NoTls).await.map_err(store_error)?;
            driver.spawn("postgres connection", async { drop(connection.await) });
            Ok(client)
        }
    }
}

fn read_password(path: &Path) -> Result<String, String> {
    let text = text_file::read(path)
        .map_err(|error| format!("cannot read password_file {}: {error}", path.display()))?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

fn store_error(error: tokio_postgres::Error) -> StoreError {
    let Some(reported) = error.as_db_error() else {
        return match root_cause(&error).as_str() {
            "password missing" => {
                StoreError::new(StoreErrorKind::Denied, "the server requires a password; set password_file")
            }
            cause @ "server does not support TLS" => StoreError::new(
                StoreErrorKind::Invalid,
                format!("the {cause}; enable it, or add ?sslmode=disable to url"),
            ),
            cause => StoreError::new(
                StoreErrorKind::Unavailable,
                format!("the connection to PostgreSQL failed: {cause}"),
            ),
        };
    };
    let (kind, advice) = match reported.code().code() {
        "53100" => (StoreErrorKind::Full, "; free some space on the database server"),
        "42501" => {
            (StoreErrorKind::Denied, "; grant the user access to the table, or the right to create it")
        }
        code if code.starts_with("28") => {
            (StoreErrorKind::Denied, "; check the user, password_file and pg_hba.conf")
        }
        "3D000" | "3F000" => (StoreErrorKind::Invalid, "; create it, or correct url and table"),
        code if code.starts_with("42") => {
            (StoreErrorKind::Invalid, "; check that table names a table of Tidewire")
        }
        _ => (StoreErrorKind::Unavailable, ""),
    };
    StoreError::new(kind, format!("PostgreSQL reports: {}{advice}", reported.message()))
}
