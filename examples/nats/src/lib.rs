//! A transport over core NATS. Each site subscribes to one subject, and the URL of a peer is that peer's subject.

use std::io;
use std::path::PathBuf;

use async_nats::{Client, ConnectOptions, ServerAddr, Subscriber};
use tidewire::Bytes;
use tidewire::plugin::{InvalidSettings, MessageLinks, MessageSocket, async_trait};
use tokio::sync::Mutex;
use tokio_stream::StreamExt;

/// The transport's settings, read from `[transports.nats]`.
#[derive(Clone, Debug, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NatsConfig {
    /// The server, as `nats://HOST:PORT` or `tls://HOST:PORT`.
    pub server: String,
    /// The subject on which this site receives.
    pub subject: String,
    /// The size of the largest message, which must not exceed the `max_payload` of any server on the way.
    pub max_message_bytes: usize,
    /// The user to log in as.
    pub user: Option<String>,
    /// The file that contains the user's password.
    pub password_file: Option<PathBuf>,
}

/// Creates the transport. It does not connect yet, because `config check` calls this too.
pub fn transport(config: NatsConfig) -> Result<MessageLinks, InvalidSettings> {
    let server = config.server.parse::<ServerAddr>();
    let server = server.map_err(|error| InvalidSettings::form(format!("server: {error}")))?;
    check_subject(&config.subject).map_err(|error| InvalidSettings::form(error.to_string()))?;
    if config.user.is_some() != config.password_file.is_some() {
        return Err(InvalidSettings::form("set both user and password_file, or neither"));
    }
    let (subject, limit) = (config.subject.clone(), config.max_message_bytes);
    MessageLinks::new(subject, limit, move || connect(server.clone(), config.clone()))
        .map_err(|error| InvalidSettings::form(error.to_string()))
}

fn check_subject(subject: &str) -> io::Result<()> {
    if subject.split('.').any(|token| ["", "*", ">"].contains(&token)) {
        let message = format!("the subject {subject:?} has a wildcard or an empty part");
        return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
    }
    Ok(())
}

async fn connect(server: ServerAddr, config: NatsConfig) -> io::Result<NatsSocket> {
    let name = format!("NATS at {}:{}", server.host(), server.port());
    let failed = |error: &dyn std::fmt::Display| io::Error::other(format!("{name}: {error}"));
    // The site reconnects, and reports the outage meanwhile. A client that kept trying would hide it.
    let mut options = ConnectOptions::new().max_reconnects(1).subscription_capacity(1024);
    if let (Some(user), Some(file)) = (config.user, config.password_file) {
        let password = tokio::fs::read_to_string(&file).await;
        let password = password.map_err(|error| failed(&format!("{}: {error}", file.display())))?;
        options = options.user_and_password(user, password.trim_end().to_owned());
    }
    let client = options.connect(server).await.map_err(|error| failed(&error))?;
    let limit = client.server_info().max_payload;
    if limit < config.max_message_bytes {
        return Err(failed(&format!("its max_payload is {limit}; set max_message_bytes to that or less")));
    }
    let messages = client.subscribe(config.subject).await.map_err(|error| failed(&error))?;
    Ok(NatsSocket { client, messages: Mutex::new(messages) })
}

struct NatsSocket {
    client: Client,
    messages: Mutex<Subscriber>,
}

#[async_trait]
impl MessageSocket for NatsSocket {
    async fn send(&self, subject: &str, message: Bytes) -> io::Result<()> {
        check_subject(subject)?;
        self.client.publish(subject.to_owned(), message).await.map_err(io::Error::other)
    }

    async fn receive(&self) -> io::Result<Bytes> {
        let message = self.messages.lock().await.next().await;
        Ok(message.ok_or_else(|| io::Error::other("the connection to NATS was lost"))?.payload)
    }
}
