//! Opens a replication connection: the socket, TLS, authentication and the session's settings.

use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{
    ChannelBinding, SCRAM_SHA_256, SCRAM_SHA_256_PLUS, ScramSha256,
};
use postgres_protocol::message::frontend;
use tidewire_connectors_base::dial;
use tidewire_connectors_base::tls::{explain_failure, server_end_point};
use tidewire_source::SourceError;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio_postgres::config::{ChannelBinding as BindingMode, Host, SslMode, SslNegotiation};

use super::preflight::replication_advice;
use super::wire::{self, Cursor, ReplicationConnection, Socket, broken, malformed};
use super::{connection_error, server_error, timed_out};
use crate::Connector;
use crate::connection::NOT_A_PRIMARY;
use crate::error::tls_advice;
use crate::hosts::Endpoint;

/// The settings of both kinds of connection. They override those of the server, the database and the user, so that the
/// text form of a value is always the same, and a long copy is neither cancelled nor silently filtered.
pub(super) const SESSION_SETTINGS: [(&str, &str); 16] = [
    ("client_encoding", "UTF8"),
    // PostgreSQL 18 only warns when it skips the changes from before a publication.
    ("client_min_messages", "warning"),
    ("DateStyle", "ISO,YMD"),
    ("IntervalStyle", "iso_8601"),
    ("TimeZone", "UTC"),
    ("extra_float_digits", "3"),
    ("bytea_output", "hex"),
    ("lc_monetary", "C"),
    ("search_path", "pg_catalog"),
    ("quote_all_identifiers", "off"),
    ("standard_conforming_strings", "on"),
    ("row_security", "off"),
    ("statement_timeout", "0"),
    ("lock_timeout", "0"),
    ("idle_in_transaction_session_timeout", "0"),
    ("idle_session_timeout", "0"),
];

/// A server before version 17 would refuse a login with this setting. No pooler shares a replication connection.
const DISABLE_TRANSACTION_TIMEOUT: &str = "SELECT set_config('transaction_timeout', '0', false) WHERE current_setting('transaction_timeout', true) <> '0'";

// The authentication requests that the source understands.
const AUTHENTICATED: u32 = 0;
const CLEARTEXT_PASSWORD: u32 = 3;
const MD5_PASSWORD: u32 = 5;
const SASL: u32 = 10;
const SASL_CONTINUE: u32 = 11;
const SASL_FINAL: u32 = 12;

/// Connects to a host of the URL that is a primary. `grant` is the statement to advise if the user may not replicate.
pub(super) async fn connect(
    connector: &Connector,
    timeout: Duration,
    max_message: usize,
    grant: &str,
) -> Result<ReplicationConnection, SourceError> {
    // A server's refusal says more than the failure to reach another address.
    let refusal = &Mutex::new(None);
    let attempt = |endpoint: Endpoint| async move {
        let (socket, binding) = open(connector, &endpoint).await?;
        let mut connection = ReplicationConnection::new(socket, max_message);
        log_in(&mut connection, connector, binding, timeout, grant)
            .await
            .inspect_err(|error| *refusal.lock() = Some(error.clone()))?;
        connection.query(DISABLE_TRANSACTION_TIMEOUT).await?;
        Ok(connection)
    };
    let connected = tokio::time::timeout(timeout, connector.hosts.connect(attempt, connection_error)).await;
    connected
        .unwrap_or_else(|_| Err(timed_out(timeout)))
        .map_err(|error| refusal.lock().take().unwrap_or(error))
}

/// Returns the socket, and the data for binding a login to its TLS session.
async fn open(
    connector: &Connector,
    endpoint: &Endpoint,
) -> Result<(Box<dyn Socket>, Option<Vec<u8>>), SourceError> {
    let port = endpoint.port;
    let name = match &endpoint.host {
        Host::Tcp(name) => name.as_str(),
        Host::Unix(folder) => {
            let path = folder.join(format!(".s.PGSQL.{port}"));
            return Ok((Box::new(UnixStream::connect(path).await.map_err(broken)?), None));
        }
    };
    // `Hosts` has looked up the name, and tries its addresses in turn.
    let addresses = Vec::from_iter(endpoint.address.map(|address| (address, port).into()));
    let mut socket = dial::connect(addresses).await.map_err(broken)?;
    let Some(tls) = connector.tls().map_err(connection_error)? else { return Ok((Box::new(socket), None)) };

    if connector.config.get_ssl_negotiation() != SslNegotiation::Direct {
        let mut request = bytes::BytesMut::new();
        frontend::ssl_request(&mut request);
        socket.write_all(&request).await.map_err(broken)?;
        // Exactly one byte is read, so that nothing unencrypted can be mistaken for a part of the session.
        match socket.read_u8().await.map_err(broken)? {
            b'S' => {}
            b'N' if connector.config.get_ssl_mode() == SslMode::Prefer => {
                return Ok((Box::new(socket), None));
            }
            _ => {
                let message = "the server does not support TLS; enable it, or add ?sslmode=disable to url";
                return Err(SourceError::halt(message));
            }
        }
    }
    let socket = tls.connect(name, socket).await.map_err(|error| {
        let cause = explain_failure(&error, "ca_file").unwrap_or_else(|| error.to_string());
        let advice = [tls_advice(&cause), connector.negotiation_advice(&cause)].concat();
        SourceError::retry(format!("the connection to PostgreSQL failed: {cause}{advice}"))
    })?;
    let is_wanted = connector.config.get_channel_binding() != BindingMode::Disable;
    let binding = server_end_point(socket.get_ref().1).filter(|_| is_wanted);
    Ok((Box::new(socket), binding))
}

/// A pooler may accept the login, ignore that it asks for replication, and provide an ordinary session.
async fn check_not_pooled(connection: &mut ReplicationConnection) -> Result<(), SourceError> {
    match connection.try_query("IDENTIFY_SYSTEM").await? {
        Err(message) if message.contains("IDENTIFY_SYSTEM") => Err(SourceError::retry(format!(
            "the connection does not support replication ({message}); set url to the server itself instead of a \
             connection pooler"
        ))),
        _ => Ok(()),
    }
}

async fn log_in(
    connection: &mut ReplicationConnection,
    connector: &Connector,
    binding: Option<Vec<u8>>,
    timeout: Duration,
    grant: &str,
) -> Result<(), SourceError> {
    let (config, sender_timeout) = (&connector.config, timeout.as_millis().to_string());
    let parameters = [
        ("user", config.get_user()),
        ("database", config.get_dbname()),
        ("application_name", config.get_application_name()),
        ("options", config.get_options()),
        ("replication", Some("database")),
        // The server releases the slot this long after the source has vanished, so that a standby can take over.
        ("wal_sender_timeout", Some(sender_timeout.as_str())),
    ];
    let mut parameters: Vec<_> =
        parameters.iter().filter_map(|(name, value)| Some((*name, (*value)?))).collect();
    parameters.extend(SESSION_SETTINGS);
    connection.writer.send(|buffer| frontend::startup_message(parameters, buffer)).await?;
    authenticate(connection, connector, binding).await?;
    loop {
        match connection.reader.next_raw().await? {
            (wire::READY_FOR_QUERY, _) => return check_not_pooled(connection).await,
            (wire::PARAMETER_STATUS, body) if body == "in_hot_standby\0on\0" => {
                return Err(SourceError::retry(NOT_A_PRIMARY));
            }
            (wire::ERROR_RESPONSE, body) => {
                let (code, message) = wire::parse_error(&body);
                // The catalog's connection has succeeded, so the missing privilege is that of replication.
                if code == "42501" {
                    let advice = replication_advice(grant);
                    return Err(SourceError::retry(format!("PostgreSQL reports: {message}; {advice}")));
                }
                return Err(server_error(&code, &message));
            }
            _ => {}
        }
    }
}

async fn authenticate(
    connection: &mut ReplicationConnection,
    connector: &Connector,
    binding: Option<Vec<u8>>,
) -> Result<(), SourceError> {
    let (method, data) = next_request(connection).await?;
    let offers = |mechanism: &str| {
        method == SASL && data.split(|byte| *byte == 0).any(|name| name == mechanism.as_bytes())
    };
    let (mechanism, binding) = match binding {
        Some(hash) if offers(SCRAM_SHA_256_PLUS) => {
            (SCRAM_SHA_256_PLUS, ChannelBinding::tls_server_end_point(hash))
        }
        // This comes before the password is sent in any form, and also refuses a server that asks for none.
        _ if connector.config.get_channel_binding() == BindingMode::Require => {
            let cause = "the server did not use channel binding";
            return Err(SourceError::retry(format!("{cause}{}", tls_advice(cause))));
        }
        // This lets the server notice if its offer was removed on the way.
        Some(_) => (SCRAM_SHA_256, ChannelBinding::unrequested()),
        None => (SCRAM_SHA_256, ChannelBinding::unsupported()),
    };
    if method == AUTHENTICATED {
        return Ok(());
    }
    let password = connector.password().map_err(connection_error)?;
    let password =
        password.ok_or_else(|| SourceError::retry("the server requires a password; set password_file"))?;
    let password = password.as_bytes();
    match method {
        CLEARTEXT_PASSWORD => {
            connection.writer.send(|buffer| frontend::password_message(password, buffer)).await?
        }
        MD5_PASSWORD => {
            let user = connector.config.get_user().unwrap_or_default();
            let hash = md5_hash(user.as_bytes(), password, Cursor(&data).array()?);
            connection.writer.send(|buffer| frontend::password_message(hash.as_bytes(), buffer)).await?;
        }
        SASL if offers(mechanism) => {
            let mut scram = ScramSha256::new(password, binding);
            let first = |buffer: &mut _| frontend::sasl_initial_response(mechanism, scram.message(), buffer);
            connection.writer.send(first).await?;
            scram.update(&expect_request(connection, SASL_CONTINUE).await?).map_err(broken)?;
            connection.writer.send(|buffer| frontend::sasl_response(scram.message(), buffer)).await?;
            scram.finish(&expect_request(connection, SASL_FINAL).await?).map_err(broken)?;
        }
        _ => {
            return Err(SourceError::halt(
                "the server requires an unsupported authentication method; use scram-sha-256 in pg_hba.conf",
            ));
        }
    }
    expect_request(connection, AUTHENTICATED).await.map(drop)
}

async fn next_request(connection: &mut ReplicationConnection) -> Result<(u32, Bytes), SourceError> {
    match connection.reader.next().await? {
        (wire::AUTHENTICATION, body) => Ok((Cursor(&body).u32()?, body.slice(4..))),
        _ => Err(malformed()),
    }
}

async fn expect_request(connection: &mut ReplicationConnection, expected: u32) -> Result<Bytes, SourceError> {
    let (request, data) = next_request(connection).await?;
    if request == expected { Ok(data) } else { Err(malformed()) }
}
