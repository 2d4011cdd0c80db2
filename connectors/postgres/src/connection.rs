//! Opens connections to PostgreSQL, for the store, the sink and the source.

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidewire_connectors_base::text_file;
use tidewire_connectors_base::tls::TlsClient;
use tidewire_core::tasks::{Tasks, Threads};
use tokio_postgres::config::{Host, SslMode};
use tokio_postgres::{Client, Config, NoTls};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::error::{PostgresError, PostgresErrorKind};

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
    _driver: Tasks,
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
    /// `None` if connections are not encrypted.
    pub(crate) tls: Option<TlsClient>,
    password_file: Option<PathBuf>,
}

impl Connector {
    /// Reads the certificates and checks that the password can be read, but opens no connection.
    pub(crate) fn new(settings: ConnectionSettings<'_>) -> Result<Self, String> {
        let config = settings.parse_url().map_err(|message| format!("url {message}"))?;
        let tls = (config.get_ssl_mode() != SslMode::Disable).then(|| TlsClient::trusting(settings.ca_file));
        let tls = tls.transpose().map_err(|error| format!("ca_file {error}"))?;
        let connector = Self { config, tls, password_file: settings.password_file.map(Path::to_owned) };
        connector.password().map_err(|error| error.message)?;
        Ok(connector)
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

    /// Returns the hosts and ports, for messages.
    pub(crate) fn address(&self) -> String {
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

    /// Connects and logs in. Only the TCP handshake has a time limit, so the caller must set one for the rest.
    pub(crate) async fn connect(&self) -> Result<Connection, PostgresError> {
        self.log_in()
            .await
            .map_err(|error| PostgresError::new(error.kind, format!("server {}: {error}", self.address())))
    }

    async fn log_in(&self) -> Result<Connection, PostgresError> {
        let (mut config, driver) = (self.config.clone(), Tasks::new(Threads::Spawn));
        if let Some(password) = self.password()? {
            config.password(password);
        }
        // An error of the connection also reaches the statement that is waiting for it.
        let client = if let Some(tls) = &self.tls {
            let (client, connection) = config.connect(MakeRustlsConnect::new(tls.config().clone())).await?;
            driver.spawn("postgres connection", async { drop(connection.await) });
            client
        } else {
            let (client, connection) = config.connect(NoTls).await?;
            driver.spawn("postgres connection", async { drop(connection.await) });
            client
        };
        Ok(Connection { client, _driver: driver })
    }
}
