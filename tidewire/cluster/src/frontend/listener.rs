//! [`ClientListener`]: accepts the connections of one client protocol until the server shuts down.
//!
//! The `protocol` arguments name the protocol in log messages and errors. The name must match its address
//! setting, `listen.PROTOCOL`.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tidewire_connectors::accept::{AcceptRetry, next_connection};
use tidewire_core::error::{Error, ErrorKind};
use tokio::net::{TcpListener, TcpStream};

use super::connection_budget::{ConnectionBudget, ConnectionSlot};
use super::drain::Drain;

const ACCEPT_RETRY: AcceptRetry = AcceptRetry { pause: Duration::from_millis(200), ignore_aborted: true };
/// The most connections taken from the listen queue at shutdown. Without a limit, clients that reconnect as
/// soon as they are served could keep the listener open.
const MAX_LATE_CONNECTIONS: usize = 128;

/// Binds the address of a protocol.
///
/// # Errors
/// `Unavailable` if the address cannot be bound yet, or `Invalid` if the process may not bind it.
pub async fn bind(protocol: &str, address: SocketAddr) -> Result<TcpListener, Error> {
    TcpListener::bind(address).await.map_err(|error| bind_error(protocol, address, error))
}

/// Checks the address of a server that requires no token, and whose configuration does not set `insecure_plaintext`.
///
/// # Errors
/// `Invalid` if other machines can reach the address.
pub fn check_open_port(protocol: &str, address: SocketAddr) -> Result<(), Error> {
    if address.ip().is_loopback() {
        return Ok(());
    }
    let message = format!(
        "cannot serve {protocol} on {address}: other machines could read and write the data without a token; add a \
         token, use a loopback address, or set insecure_plaintext on a network you trust"
    );
    Err(Error::new(ErrorKind::Invalid, message))
}

/// Explains why an address cannot be used, and how to fix the setting.
pub fn bind_error(protocol: &str, address: SocketAddr, error: io::Error) -> Error {
    let setting = format!("listen.{protocol}");
    let advice = match error.kind() {
        io::ErrorKind::AddrInUse => {
            format!(
                "the address is already in use; stop the other process or set {setting} to a free port (0 picks one)"
            )
        }
        io::ErrorKind::AddrNotAvailable => format!("set {setting} to an address of this machine"),
        io::ErrorKind::PermissionDenied => {
            format!("set {setting} to a port of 1024 or higher, or allow binding this port")
        }
        _ => format!("check {setting}"),
    };
    // Another process may release the port, and an interface may come up later, so a supervisor should retry.
    let is_permanent = error.kind() == io::ErrorKind::PermissionDenied;
    let kind = if is_permanent { ErrorKind::Invalid } else { ErrorKind::Unavailable };
    Error::new(kind, format!("cannot serve {protocol} on {address}: {advice}")).with_source(error)
}

/// A bound socket with a connection budget.
pub struct ClientListener {
    protocol: &'static str,
    socket: TcpListener,
    budget: Arc<ConnectionBudget>,
    drain: Drain,
}

impl ClientListener {
    /// Creates a listener that keeps at most `limit` connections open.
    pub fn new(protocol: &'static str, socket: TcpListener, limit: usize, drain: Drain) -> Self {
        Self { protocol, socket, budget: ConnectionBudget::new(protocol, limit), drain }
    }

    /// Passes each connection to `serve`, which should spawn a task that holds the slot until the connection
    /// closes. The connections in `accepted`, which arrived during startup, come first. Returns and closes the
    /// socket when the grace period of the drain is over.
    pub async fn run(self, accepted: Vec<TcpStream>, mut serve: impl FnMut(TcpStream, ConnectionSlot)) {
        for stream in accepted {
            let slot = self.budget.admit().await;
            serve(stream, slot);
        }
        let mut closing = pin!(self.drain.grace_period_over());
        loop {
            tokio::select! {
                biased;
                () = &mut closing => break,
                (stream, slot) = self.accept() => serve(stream, slot),
            }
        }
        // Clients in the listen queue believe that they are connected, so serve them instead of resetting them.
        for _ in 0..MAX_LATE_CONNECTIONS {
            let Some((stream, slot)) = self.accept().now_or_never() else { break };
            serve(stream, slot);
        }
    }

    async fn accept(&self) -> (TcpStream, ConnectionSlot) {
        let protocol = self.protocol;
        let log = |error: &io::Error| {
            tracing::warn!(%error, "{protocol} connection not accepted; the limit of open files may be too low");
        };
        let (stream, _) = next_connection(&self.socket, ACCEPT_RETRY, log).await;
        (stream, self.budget.admit().await)
    }
}
