//! Opens connections to PostgreSQL, for the store, the sink and the source.

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_connectors_base::text_file;
use tidewire_connectors_base::tls::TlsClient;
use tidewire_core::tasks::{Tasks, Threads};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_postgres::config::{SslNegotiation, TargetSessionAttrs};
use tokio_postgres::error::DbError;
use tokio_postgres::{AsyncMessage, Client, Config, NoTls, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::error::{PostgresError, PostgresErrorKind};
use super::hosts::{Endpoint, Hosts};
use super::settings::{Setting, Settings};
use super::tls::TlsOptions;

/// An SQL condition: whether the user may write logical messages.
pub(crate) const MAY_EMIT_MESSAGES: &str = "
    EXISTS (SELECT FROM pg_catalog.pg_proc WHERE proname = 'pg_logical_emit_message'
            AND proargtypes[2] = 'text'::regtype AND has_function_privilege(oid, 'EXECUTE'))";

/// An SQL condition: whether the user may take advisory locks.
pub(crate) const MAY_LOCK: &str = "has_function_privilege('pg_advisory_xact_lock(bigint)', 'EXECUTE')";

/// This is retried, because it is temporary during a failover of the database.
pub(crate) const NOT_A_PRIMARY: &str = "the server is a standby; set url to the primary";

/// Finds a server process of this user that has been running [`Connection::confirm_commits`] for a while.
const FIND_WAITING: &str = "
    SELECT FROM pg_catalog.pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = session_user
        AND starts_with(query, '/* tidewire standbys */') AND query_start < clock_timestamp() - interval '1 s'";
const FIND_WAITING_INTERVAL: Duration = Duration::from_millis(100);

/// The settings that every PostgreSQL connector has.
#[derive(Clone, Copy)]
pub struct ConnectionSettings<'a> {
    /// `postgres://USER@HOST:PORT/DATABASE`, optionally with parameters.
    pub url: &'a str,
    /// The file with the password.
    pub password_file: Option<&'a Path>,
    /// The CA certificates for verifying the server, instead of those of the system.
    pub ca_file: Option<&'a Path>,
    /// The time in which to try all hosts of the URL.
    pub timeout: Duration,
}

/// An open connection. Dropping it closes the socket, even if a statement is still running.
pub(crate) struct Connection {
    client: Client,
    /// Whether a commit has stopped waiting for the synchronous standbys.
    has_unconfirmed_commit: Arc<AtomicBool>,
    /// The statements that begin a transaction with the connector's settings.
    begin_sql: String,
    /// Whether the session belongs to this connection alone, and has had the settings since its login.
    is_dedicated: bool,
    _driver: Tasks,
}

impl Connection {
    /// Returns whether statements can run without `SET LOCAL`, and may be prepared.
    pub(crate) fn is_dedicated(&self) -> bool {
        self.is_dedicated
    }

    pub(crate) fn begin_sql(&self) -> &str {
        &self.begin_sql
    }

    /// Chooses the settings of [`begin_sql`](Self::begin_sql).
    pub(crate) async fn configure(&mut self, wanted: &[Setting]) -> Result<Settings, PostgresError> {
        let settings = Settings::resolve(&self.client, wanted).await?;
        (self.begin_sql, self.is_dedicated) = (settings.begin_sql(), settings.are_applied);
        Ok(settings)
    }

    /// Runs one request with the settings, in a transaction of its own and in one round trip. The request must be sent
    /// when it is first polled, as all but the preparing methods of the client do.
    pub(crate) async fn run<T>(
        &self,
        request: impl Future<Output = Result<T, tokio_postgres::Error>>,
    ) -> Result<T, tokio_postgres::Error> {
        if self.is_dedicated {
            return request.await;
        }
        let (begun, result, committed) =
            futures::join!(self.batch_execute(&self.begin_sql), request, self.batch_execute("COMMIT"));
        begun.and(result).and_then(|value| committed.map(|()| value))
    }

    /// Call this after a commit. If its wait for the synchronous standbys is cancelled, PostgreSQL reports success with a
    /// warning, although a failover would lose the transaction.
    pub(crate) fn check_confirmed(&self) -> Result<(), PostgresError> {
        if !self.has_unconfirmed_commit.load(Ordering::Acquire) {
            return Ok(());
        }
        let message = "a commit was cancelled before the synchronous standby had confirmed it; check the standbys \
                       of PostgreSQL";
        Err(PostgresError::new(PostgresErrorKind::Unavailable, message))
    }

    /// Waits until the synchronous standbys have everything that has been committed so far.
    ///
    /// They receive the log in order, so one more commit is enough. It waits only if its transaction has written to the
    /// log, which `write` must do. That statement is rolled back. Returns the value of `before` just before the commit,
    /// and then the end of the log after it.
    pub(crate) async fn confirm_commits(
        &self,
        write: &str,
        before: &str,
        may_lock: bool,
    ) -> Result<[String; 2], PostgresError> {
        // The server process of an abandoned attempt keeps waiting. With the lock, later attempts time out instead of
        // using up the server's connections. A user who may not lock looks for such a process.
        while !may_lock && self.query_typed(FIND_WAITING, &[]).await.is_ok_and(|rows| !rows.is_empty()) {
            tokio::time::sleep(FIND_WAITING_INTERVAL).await;
        }
        let lock = if may_lock { "SELECT pg_advisory_xact_lock(hashtext('tidewire standbys'));" } else { "" };
        let sql = format!(
            "/* tidewire standbys */ {}; {lock}
             SAVEPOINT unused; {write}; ROLLBACK TO unused;
             SELECT {before}; COMMIT; SELECT pg_current_wal_insert_lsn()",
            self.begin_sql
        );
        let messages = self.simple_query(&sql).await?;
        self.check_confirmed()?;
        let mut values = messages.iter().rev().filter_map(|message| match message {
            SimpleQueryMessage::Row(row) => row.get(0).map(str::to_owned),
            _ => None,
        });
        let end = values.next().unwrap_or_default();
        Ok([values.next().unwrap_or_default(), end])
    }
}

impl Deref for Connection {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

/// Opens connections to one database.
pub(crate) struct Connector {
    /// The parsed URL. It has no password.
    pub(crate) config: Config,
    pub(crate) hosts: Hosts,
    /// Whether to choose among several hosts by asking for the primary, and not for one that allows writes.
    is_for_reading: bool,
    /// `None` if connections are not encrypted.
    tls: Option<TlsClient>,
    tls_options: TlsOptions,
    password_file: Option<PathBuf>,
    /// The options with which the last dedicated connection has logged in.
    login_options: Mutex<Option<String>>,
}

impl Connector {
    /// Reads the certificates and checks that the password can be read, but opens no connection.
    pub(crate) fn new(settings: ConnectionSettings<'_>) -> Result<Self, String> {
        let (config, tls_options) =
            settings.parse_url_and_tls().map_err(|message| format!("url {message}"))?;
        let tls = tls_options.client(&config)?;
        let password_file = settings.password_file.map(Path::to_owned);
        let hosts = Hosts::new(&config, settings.timeout);
        let connector = Self {
            config,
            hosts,
            is_for_reading: false,
            tls,
            tls_options,
            password_file,
            login_options: Mutex::default(),
        };
        connector.password().map_err(|error| error.message)?;
        Ok(connector)
    }

    /// Accepts a primary on which the user's transactions are read-only by default.
    pub(crate) fn for_reading(mut self) -> Self {
        if self.config.get_target_session_attrs() == TargetSessionAttrs::ReadWrite {
            self.config.target_session_attrs(TargetSessionAttrs::Any);
        }
        Self { is_for_reading: true, ..self }
    }

    /// Returns the TLS client for a new connection. A client certificate is read again, so that it can be renewed.
    pub(crate) fn tls(&self) -> Result<Option<TlsClient>, PostgresError> {
        if !self.tls_options.has_client_certificate() {
            return Ok(self.tls.clone());
        }
        // The two files do not match for a moment while they are being replaced.
        let unavailable = |message| PostgresError::new(PostgresErrorKind::Unavailable, message);
        self.tls_options.client(&self.config).map_err(unavailable)
    }

    /// Reads the password file. Each connection reads it again, so that the password can be rotated.
    pub(crate) fn password(&self) -> Result<Option<String>, PostgresError> {
        let Some(path) = &self.password_file else { return Ok(None) };
        let text = text_file::read(path).map_err(|error| {
            let message = format!("cannot read password_file {}: {error}", path.display());
            PostgresError::new(PostgresErrorKind::Denied, message)
        })?;
        Ok(Some(text.trim_end_matches(['\r', '\n']).to_owned()))
    }

    /// Connects and logs in. Only the TCP handshake has a time limit, so the caller must set one for the rest.
    pub(crate) async fn connect(&self) -> Result<Connection, PostgresError> {
        self.connect_with_options(None).await
    }

    /// Opens a connection on which [`Connection::run`] applies `wanted`.
    ///
    /// Poolers refuse or ignore the options of a login. So the first login has none, and is repeated with them if it has
    /// reached the server directly.
    pub(crate) async fn connect_with(&self, wanted: &[Setting]) -> Result<Connection, PostgresError> {
        let known = self.login_options.lock().clone();
        let first = self.connect_with_options(known.as_deref()).await;
        let mut first = first.inspect_err(|_| *self.login_options.lock() = None)?;
        let settings = first.configure(wanted).await?;
        if first.is_dedicated || !settings.is_direct {
            return Ok(first);
        }
        let options = settings.login_options();
        let Ok(mut second) = self.connect_with_options(Some(&options)).await else { return Ok(first) };
        second.configure(wanted).await?;
        *self.login_options.lock() = second.is_dedicated.then_some(options);
        Ok(second)
    }

    async fn connect_with_options(&self, options: Option<&str>) -> Result<Connection, PostgresError> {
        let connected = self.hosts.connect(|endpoint| self.log_in(endpoint, options), |error| error).await;
        connected.map_err(|error| {
            let advice = self.negotiation_advice(&error.message);
            PostgresError::new(error.kind, format!("server {}: {error}{advice}", self.hosts.describe()))
        })
    }

    /// An older server closes the connection without a message if it begins with a TLS handshake.
    pub(crate) fn negotiation_advice(&self, failure: &str) -> &'static str {
        let is_direct = self.config.get_ssl_negotiation() == SslNegotiation::Direct;
        if is_direct && (failure.contains("eof") || failure.contains("reset")) {
            "; sslnegotiation=direct requires PostgreSQL 17 or later"
        } else {
            ""
        }
    }

    async fn log_in(&self, endpoint: Endpoint, options: Option<&str>) -> Result<Connection, PostgresError> {
        let (mut config, driver) = (endpoint.config(&self.config), Tasks::new(Threads::Spawn));
        if let Some(options) = options {
            // These come last, so they override the options of the URL.
            config.options(format!("{} {options}", self.config.get_options().unwrap_or_default()));
        }
        if let Some(password) = self.password()? {
            config.password(password);
        }
        let has_unconfirmed_commit = Arc::new(AtomicBool::new(false));
        let client = if let Some(tls) = self.tls()? {
            let (client, connection) = config.connect(MakeRustlsConnect::new(tls.config().clone())).await?;
            driver.spawn("postgres connection", drive(connection, has_unconfirmed_commit.clone()));
            client
        } else {
            let (client, connection) = config.connect(NoTls).await?;
            driver.spawn("postgres connection", drive(connection, has_unconfirmed_commit.clone()));
            client
        };
        if self.is_for_reading && client.query_typed_one("SELECT pg_is_in_recovery()", &[]).await?.get(0) {
            return Err(PostgresError::new(PostgresErrorKind::Unavailable, NOT_A_PRIMARY));
        }
        let begin_sql = "BEGIN".to_owned();
        Ok(Connection { client, has_unconfirmed_commit, begin_sql, is_dedicated: false, _driver: driver })
    }
}

/// Does the I/O of a connection until it ends. A warning is handled before the result that follows it is delivered, and an
/// error also reaches the statement that is waiting.
async fn drive<S, T>(
    mut connection: tokio_postgres::Connection<S, T>,
    has_unconfirmed_commit: Arc<AtomicBool>,
) where
    S: AsyncRead + AsyncWrite + Unpin,
    T: AsyncRead + AsyncWrite + Unpin,
{
    while let Some(Ok(message)) = std::future::poll_fn(|cx| connection.poll_message(cx)).await {
        if matches!(message, AsyncMessage::Notice(notice) if is_cancelled_wait(&notice)) {
            has_unconfirmed_commit.store(true, Ordering::Release);
        }
    }
}

/// The warning has no SQLSTATE of its own. Its text may be translated, and a proxy may drop the name of the routine.
fn is_cancelled_wait(notice: &DbError) -> bool {
    notice.routine() == Some("SyncRepWaitForLSN")
        || notice.message().contains("wait for synchronous replication")
}
