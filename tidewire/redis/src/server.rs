//! [`RedisServer`]: accepts connections, and closes them at shutdown or when their token is revoked.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use socket2::{SockRef, TcpKeepalive};
use tidewire_cluster::Cluster;
use tidewire_cluster::frontend::accepted_tokens::OpenRequest;
use tidewire_cluster::frontend::connection_budget::{ConnectionSlot, connection_limit};
use tidewire_cluster::frontend::drain::Drain;
use tidewire_cluster::frontend::listener::{ClientListener, bind, bind_error, check_open_port};
use tidewire_cluster::frontend::tls::handshake;
use tidewire_cluster::frontend::write_timeout::WriteTimeout;
use tidewire_connectors::tls::keep_current;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::wal::EventLoop;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Handle};

use super::config::RedisConfig;
use super::connection::{CloseRequest, Connection, Socket, rare_event};
use super::protocol::Protocol;
use super::session::Session;
use super::state::{Counted, ServerState};

/// The name of the protocol in messages and in the `[listen]` settings.
pub(super) const PROTOCOL: &str = "redis";
/// The reply to a client that does not use TLS on a TLS port.
const TLS_REQUIRED: &[u8] = b"-ERR this port requires TLS; use rediss:// in URLs, or redis-cli --tls\r\n";
/// Connections that are accepted beyond the client limit, so that they get an error instead of waiting.
const SPARE_CONNECTIONS: usize = 32;
/// On a runtime with more workers than this, connections are spread over the workers instead of sharing one thread.
const MAX_WORKERS_FOR_EVENT_LOOP: usize = 2;
/// How long a client may take for each 64 KiB of replies that wait for it.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// Idle connections stay open, so only these probes free the connections of a machine that has vanished.
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(60)).with_interval(Duration::from_secs(10));

/// A running Redis server for one site.
///
/// The server stops when its site does. This handle only reports the address, and dropping it has no effect.
#[derive(Clone)]
pub struct RedisServer {
    pub(super) state: Arc<ServerState>,
    /// Runs the listener, and the connections that arrive before the site exists.
    own_tasks: Tasks,
}

impl std::fmt::Debug for RedisServer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RedisServer").field("address", &self.address()).finish_non_exhaustive()
    }
}

impl RedisServer {
    /// Binds the configured address and serves clients on `tasks` until the site's stop token is cancelled.
    ///
    /// # Errors
    /// Returns `Unavailable` if the address cannot be bound yet, for example because it is in use. Returns `Invalid` if
    /// the process may not bind it, a token is empty, or other machines could reach the server without a token.
    pub async fn start(config: RedisConfig, site: Arc<Cluster>, tasks: &Tasks) -> Result<Self, Error> {
        if config.tokens.is_empty() && !config.insecure_plaintext {
            check_open_port(PROTOCOL, config.address)?;
        }
        let server = Self::start_loading(config, None).await?;
        server.attach(site, tasks);
        Ok(server)
    }

    /// Starts a thread for all connections, unless the machine has enough cores to gain from using several.
    #[doc(hidden)]
    pub fn event_loop() -> Result<Option<EventLoop>, Error> {
        if Handle::current().metrics().num_workers() > MAX_WORKERS_FOR_EVENT_LOOP {
            return Ok(None);
        }
        let runtime = Builder::new_current_thread().enable_io().build();
        runtime.and_then(|runtime| EventLoop::start(PROTOCOL, runtime)).map(Some).map_err(|error| {
            Error::new(ErrorKind::Unavailable, "cannot start the threads of the Redis port")
                .with_source(error)
        })
    }

    /// Starts a server that replies `LOADING` to commands that need the site, until [`attach`](Self::attach) is called.
    #[doc(hidden)]
    #[inline(never)]
    pub fn start_loading(
        mut config: RedisConfig,
        event_loop: Option<EventLoop>,
    ) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(async move {
            let (socket, connections) = bind_port(&mut config).await?;
            let server =
                Self { state: Arc::new(ServerState::new(config)), own_tasks: Tasks::new(Threads::Spawn) };
            let drain = Drain::new(server.own_tasks.stop_token());
            let listener = ClientListener::new(PROTOCOL, socket, connections, drain.clone());
            let Self { state, own_tasks } = server.clone();
            let accept = move |stream: TcpStream, slot: ConnectionSlot| {
                let tasks = state.open.get().map_or(&own_tasks, |open| &open.tasks);
                spawn_connection(event_loop.as_ref(), tasks, (stream, slot), state.clone(), drain.clone());
            };
            server.own_tasks.spawn("redis", listener.run(Vec::new(), accept));
            Ok(server)
        })
    }

    /// Starts serving the site's trees, also on the connections that are already open.
    #[doc(hidden)]
    pub fn attach(&self, site: Arc<Cluster>, tasks: &Tasks) {
        if let Some(certificate) = self.state.config.certificate.clone() {
            tasks.spawn("redis certificate", keep_current(certificate, tasks.clone()));
        }
        let (site_stop, own_tasks) = (site.stop_token(), self.own_tasks.clone());
        // The guard also stops the listener if the site aborts its tasks.
        let stop_on_drop = own_tasks.stop_token().drop_guard();
        self.state.attach(site, tasks);
        tasks.spawn("redis shutdown", async move {
            site_stop.cancelled().await;
            drop(stop_on_drop);
            own_tasks.join().await;
        });
    }

    /// Returns the tokens, for a reload to replace.
    #[doc(hidden)]
    pub fn tokens(&self) -> Arc<tidewire_cluster::frontend::accepted_tokens::AcceptedTokens> {
        self.state.tokens.clone()
    }

    /// Returns the address that the server listens on.
    pub fn address(&self) -> SocketAddr {
        self.state.config.address
    }
}

/// Binds the port, and stores its address and the effective client limit in `config`. Returns the socket and the number
/// of connections to accept.
pub(super) async fn bind_port(config: &mut RedisConfig) -> Result<(TcpListener, usize), Error> {
    if config.tokens.iter().flat_map(|token| &token.secrets).any(|secret| secret.trim().is_empty()) {
        let message = "a token for redis is empty, so anyone could authenticate with it";
        return Err(Error::new(ErrorKind::Invalid, message));
    }
    let socket = bind(PROTOCOL, config.address).await?;
    config.address = socket.local_addr().map_err(|error| bind_error(PROTOCOL, config.address, error))?;
    let connections = connection_limit(config.max_clients.saturating_add(SPARE_CONNECTIONS), 4);
    config.max_clients = config.max_clients.min(connections - SPARE_CONNECTIONS.min(connections / 8));
    Ok((socket, connections))
}

/// Serves a connection as a member of `tasks`, on the event loop if there is one.
pub(super) fn spawn_connection(
    event_loop: Option<&EventLoop>,
    tasks: &Tasks,
    (stream, slot): (TcpStream, ConnectionSlot),
    state: Arc<ServerState>,
    drain: Drain,
) {
    let connection = |stream| serve(stream, Arc::new(slot), state, drain);
    match event_loop {
        None => tasks.spawn("redis connection", connection(stream)),
        Some(event_loop) => match move_socket(stream, event_loop.handle()) {
            Ok(stream) => event_loop.spawn(tasks, "redis connection", connection(stream)),
            Err(error) => log_failure(Err(error)),
        },
    }
}

/// The reason why the server closes a connection that the client would keep open.
enum CloseReason {
    Stop,
    OtherConnection,
    TokenRevoked,
}

async fn serve(stream: TcpStream, slot: Arc<ConnectionSlot>, state: Arc<ServerState>, drain: Drain) {
    let _counted = Counted::new(&state.connections);
    let (open_request, close) = (Arc::new(OpenRequest::default()), CloseRequest::default());
    let mut connection = pin!(async {
        let (remote, local) = (stream.peer_addr().ok(), stream.local_addr().ok());
        let socket = open_socket(stream, &slot, &state.config).await?;
        let session = Session::new(state.clone(), Some(slot.clone()), open_request.clone());
        session.listing.set_addresses(remote, local);
        Connection::new(socket, session, Protocol::Resp2).run(&close).await
    });
    // Polling these for each batch would take locks that all connections share.
    let must_close = rare_event(async {
        tokio::select! {
            biased;
            () = drain.grace_period_over() => CloseReason::Stop,
            () = slot.evicted() => CloseReason::OtherConnection,
            () = open_request.revoked(&state.tokens) => CloseReason::TokenRevoked,
        }
    });
    let reason = tokio::select! {
        biased;
        reason = must_close => reason,
        ended = connection.as_mut() => return log_failure(ended),
    };
    match reason {
        CloseReason::Stop => {}
        CloseReason::OtherConnection => {
            return tracing::debug!("closed an unauthenticated redis connection to make room for a new one");
        }
        CloseReason::TokenRevoked => tracing::info!("closing a redis connection whose token was revoked"),
    }
    close.set();
    if let Some(ended) = drain.finish(connection).await {
        return log_failure(ended);
    }
    tracing::debug!("aborted a redis connection that did not finish in time");
    if let Some(open) = state.open.get().filter(|_| drain.has_started()) {
        // An idle connection closes at once, so this one has commands without a reply.
        open.site.count_abandoned_connection(true);
    }
}

pub(super) async fn open_socket(
    stream: TcpStream,
    slot: &ConnectionSlot,
    config: &RedisConfig,
) -> io::Result<Box<dyn Socket>> {
    set_options(&stream)?;
    let unsent = slot.unsent();
    // Below TLS, so that it counts what the client really takes.
    let with_timeout = move |stream: TcpStream| WriteTimeout::new(stream, WRITE_TIMEOUT, unsent);
    let Some(certificate) = &config.certificate else { return Ok(Box::new(with_timeout(stream))) };
    // Boxed, because the handshake's state would otherwise enlarge the task of every connection.
    let secured = Box::pin(handshake(stream, certificate, TLS_REQUIRED, with_timeout)).await?;
    Ok(Box::new(secured))
}

/// Registers a socket with another runtime.
fn move_socket(stream: TcpStream, runtime: &Handle) -> io::Result<TcpStream> {
    let _entered = runtime.enter();
    TcpStream::from_std(stream.into_std()?)
}

fn set_options(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    SockRef::from(stream).set_tcp_keepalive(&KEEPALIVE)
}

pub(super) fn log_failure(ended: io::Result<()>) {
    if let Err(error) = ended {
        tracing::debug!(%error, "redis connection failed");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_idle_connection_is_probed() {
        let listener = bind(PROTOCOL, ([127, 0, 0, 1], 0).into()).await.expect("a free port");
        let stream = TcpStream::connect(listener.local_addr().expect("bound")).await.expect("connected");
        set_options(&stream).expect("supported");
        let socket = SockRef::from(&stream);
        assert!(socket.keepalive().expect("readable"));
        assert_eq!(socket.tcp_keepalive_time().expect("readable"), Duration::from_secs(60));
    }
}
