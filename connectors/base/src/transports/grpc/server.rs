//! The accepting side: opens the port, accepts connections and closes them.

use std::future::ready;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::{Stream, StreamExt};
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::transport::{Link, Listener};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;

use super::accepted_stream::{AcceptedStream, TlsTerms};
use super::compression::StreamBudget;
use super::config::{
    CLOSE_GRACE, CONNECTION_WINDOW_BYTES, FRAME_BYTES, HEADER_BYTES, KEEP_ALIVE, MAX_STREAMS,
    STREAM_WINDOW_BYTES,
};
use super::pending_connections::PendingConnections;
use super::service::Replication;
use super::shared_packets::SharedPackets;
use super::socket::Socket;
use crate::accept::{AcceptRetry, next_connection};
use crate::tls::keep_current;

/// Links that have said `Hello` and wait to be accepted.
const BACKLOG: usize = 16;
const ACCEPT_RETRY: AcceptRetry = AcceptRetry { pause: Duration::from_millis(50), ignore_aborted: false };

/// What to do about an address that cannot be bound.
fn advice(kind: std::io::ErrorKind) -> &'static str {
    match kind {
        std::io::ErrorKind::AddrInUse => {
            "another process listens there; stop it, or set listen.replication to a free port (0 picks one)"
        }
        std::io::ErrorKind::AddrNotAvailable => "set listen.replication to an address of this machine",
        std::io::ErrorKind::PermissionDenied => {
            "set listen.replication to a port from 1024 up, or give the process permission to bind this one"
        }
        _ => "check listen.replication",
    }
}

/// Listens on a port. Its tasks: the server, streams that have not said `Hello`, and a task for each connection, which ends
/// with its [`Socket`].
pub(super) struct GrpcListener {
    address: SocketAddr,
    accepted: mpsc::Receiver<Link>,
    tasks: Tasks,
    /// Breaks every connection.
    kill: CancellationToken,
    proves_identity: bool,
}

impl GrpcListener {
    /// Binds and starts to serve.
    pub(super) async fn bind(
        listen: &str,
        message_bytes: usize,
        tls: Option<TlsTerms>,
        pending: Arc<PendingConnections>,
        budget: StreamBudget,
    ) -> Result<Self, LinkError> {
        let refuse = |error: std::io::Error| {
            let said = format!("cannot listen on {listen}: {}", advice(error.kind()));
            LinkError::new(LinkErrorKind::Config, said).with_source(error)
        };
        let listener = TcpListener::bind(listen).await.map_err(refuse)?;
        let address = listener.local_addr().map_err(refuse)?;
        let tasks = Tasks::new(Threads::Spawn);
        let kill = CancellationToken::new();
        let (links, accepted) = mpsc::channel(BACKLOG);
        let service = Replication { tasks: tasks.clone(), accepted: links, message_bytes, budget };
        if let Some(terms) = &tls {
            tasks.spawn("certificates", keep_current(terms.credentials.clone(), tasks.clone()));
        }
        let proves_identity = tls.as_ref().is_some_and(|terms| !terms.plaintext);
        let incoming = incoming(listener, tls, kill.clone(), pending);
        let stop = tasks.stop_token().cancelled_owned();
        tasks.spawn("grpc server", async move {
            if let Err(error) = server().serve_with_incoming_shutdown(service, incoming, stop).await {
                tracing::error!(%error, "replication port failed");
            }
        });
        Ok(Self { address, accepted, tasks, kill, proves_identity })
    }
}

fn server() -> Server {
    Server::builder()
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_concurrent_streams(MAX_STREAMS)
        .max_frame_size(FRAME_BYTES)
        .http2_max_header_list_size(HEADER_BYTES)
        .http2_keepalive_interval(Some(KEEP_ALIVE))
        .http2_keepalive_timeout(Some(KEEP_ALIVE))
}

/// The connections of a port, each entered as pending.
fn incoming(
    listener: TcpListener,
    tls: Option<TlsTerms>,
    kill: CancellationToken,
    pending: Arc<PendingConnections>,
) -> impl Stream<Item = Result<SharedPackets<Socket>, std::io::Error>> {
    let connections = futures::stream::unfold(listener, async |listener| {
        let log = |error: &std::io::Error| tracing::warn!(%error, "the replication port cannot accept a connection");
        Some((next_connection(&listener, ACCEPT_RETRY, log).await, listener))
    });
    // Small frames must be sent without delay, and the server's own setting does not reach these sockets.
    // If the option cannot be set, the client has already disconnected.
    connections.filter(|(stream, _)| ready(stream.set_nodelay(true).is_ok())).map(move |(stream, remote)| {
        let visitor = pending.admit(remote, kill.child_token());
        Ok(SharedPackets::new(Socket::new(AcceptedStream::new(stream, tls.clone()), visitor)))
    })
}

#[async_trait]
impl Listener for GrpcListener {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        let closed =
            || LinkError::new(LinkErrorKind::Closed, format!("{}: this listener is closed", self.address));
        self.accepted.recv().await.ok_or_else(closed)
    }

    fn address(&self) -> String {
        self.address.to_string()
    }

    fn proves_identity(&self) -> bool {
        self.proves_identity
    }

    async fn close(&mut self) {
        self.accepted.close();
        while self.accepted.try_recv().is_ok() {}
        let mut ended = pin!(self.tasks.join());
        if timeout(CLOSE_GRACE, &mut ended).await.is_err() {
            self.kill.cancel();
            ended.await;
        }
    }
}

impl Drop for GrpcListener {
    fn drop(&mut self) {
        self.kill.cancel();
        self.tasks.stop();
    }
}
