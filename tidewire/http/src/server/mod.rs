//! [`HttpServer`]: serves HTTP/1.1 on the connections that the frontend listener accepts.

pub(super) mod request_line;
pub(super) mod startup;
mod tracked_body;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::CONNECTION;
use axum::response::Response;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tidewire_cluster::Cluster;
use tidewire_cluster::frontend::accepted_tokens::{AcceptedTokens, OpenRequest};
use tidewire_cluster::frontend::connection_budget::{ConnectionSlot, connection_limit};
use tidewire_cluster::frontend::drain::Drain;
use tidewire_cluster::frontend::listener::{ClientListener, bind, bind_error, check_open_port};
use tidewire_cluster::frontend::tls::handshake;
use tidewire_cluster::frontend::write_timeout::WriteTimeout;
use tidewire_connectors::tls::keep_current;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tasks::Tasks;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::io::InspectReader;

use self::request_line::{RequestLine, TruncatedTarget};
use self::tracked_body::{TrackedRequestBody, TrackedResponseBody};
use super::access::bearer_token;
use super::api::Api;
use super::config::HttpConfig;

/// The name of the protocol in messages and in the `[listen]` settings.
pub(super) const PROTOCOL: &str = "http";
/// The response to a client that sends plain HTTP to a TLS port.
const HTTPS_REQUIRED: &[u8] = b"HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\ncontent-length: 52\r\nconnection: close\r\n\r\n\
    this address takes https alone: use https:// in URLs";
/// The maximum number of open connections. A further one replaces an idle connection or waits. The limit is capped at
/// half of the process's file descriptors, so that the log can always open its files.
const MAX_CONNECTIONS: usize = 1_024;
/// How long a client may take from connecting, or from an answer, to the end of its next request's headers.
const HEADER_TIME: Duration = Duration::from_secs(30);
/// How long a client may take for each 64 KiB of an answer that waits for it.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// Bytes of a request's first line and headers: a key of 4 KiB takes 12 KiB when all of it is encoded, a token 9 KiB.
const HEADER_BYTES: usize = 64 * 1024;

/// A running HTTP server for one site.
///
/// The server stops when its site does. This handle only reports the address, and dropping it has no effect.
#[derive(Clone, Debug)]
pub struct HttpServer {
    address: SocketAddr,
    #[doc(hidden)]
    pub tokens: Arc<AcceptedTokens>,
}

impl HttpServer {
    /// Binds the configured address and serves requests on `tasks` until the site's stop token is cancelled.
    ///
    /// # Errors
    /// Returns `Unavailable` if the address cannot be bound yet, for example because it is in use. Returns `Invalid` if
    /// the process may not bind it, the token is empty, or other machines could reach the server without a token.
    pub async fn start(config: HttpConfig, site: Arc<Cluster>, tasks: &Tasks) -> Result<Self, Error> {
        if !config.asks_for_token() && !config.insecure_plaintext {
            check_open_port(PROTOCOL, config.address)?;
        }
        let listener = bind(PROTOCOL, config.address).await?;
        Self::start_on((listener, Vec::new()), config, site, tasks)
    }

    /// Starts the server on a bound socket, and also serves the connections already accepted on it.
    #[doc(hidden)]
    pub fn start_on(
        (listener, accepted): (TcpListener, Vec<TcpStream>),
        mut config: HttpConfig,
        site: Arc<Cluster>,
        tasks: &Tasks,
    ) -> Result<Self, Error> {
        if config.token.as_deref().is_some_and(|token| token.trim().is_empty()) {
            return Err(Error::new(
                ErrorKind::Invalid,
                "the token for http is empty, so anyone could authenticate with it",
            ));
        }
        let address = listener.local_addr().map_err(|error| bind_error(PROTOCOL, config.address, error))?;
        config.address = address;
        if let Some(certificate) = config.certificate.clone() {
            site.watch_certificate(certificate.clone());
            tasks.spawn("http certificate", keep_current(certificate, tasks.clone()));
        }
        let drain = Drain::new(site.stop_token());
        let api = Arc::new(Api::new(site, config, tasks.clone(), max_connections()));
        let tokens = api.tokens.clone();
        accept_connections((listener, accepted), api, drain, tasks);
        Ok(Self { address, tokens })
    }

    /// Returns the address that the server listens on.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

/// Answers the requests of a server. It is a type parameter, so a site without nodes pays nothing for them.
pub(super) trait Responder: Send + Sync + 'static {
    fn config(&self) -> &HttpConfig;
    fn tokens(&self) -> &AcceptedTokens;
    fn answer(&self, request: Request) -> impl Future<Output = Response> + Send;
    /// Counts a connection that was cut because it did not finish in time for a shutdown.
    fn count_abandoned(&self, has_request: bool);
}

impl Responder for Api {
    fn config(&self) -> &HttpConfig {
        &self.config
    }

    fn tokens(&self) -> &AcceptedTokens {
        &self.tokens
    }

    fn answer(&self, request: Request) -> impl Future<Output = Response> + Send {
        Self::answer(self, request)
    }

    fn count_abandoned(&self, has_request: bool) {
        self.site.count_abandoned_connection(has_request);
    }
}

/// Returns the number of connections that a server keeps open.
pub(super) fn max_connections() -> usize {
    connection_limit(MAX_CONNECTIONS, 2)
}

/// Serves the connections already accepted on a socket and all further ones, until the drain is over.
pub(super) fn accept_connections<R: Responder>(
    (listener, accepted): (TcpListener, Vec<TcpStream>),
    api: Arc<R>,
    drain: Drain,
    tasks: &Tasks,
) {
    let listener = ClientListener::new(PROTOCOL, listener, max_connections(), drain.clone());
    let connection_tasks = tasks.clone();
    let spawn_connection = move |stream, slot| {
        connection_tasks.spawn("http connection", serve(stream, slot, api.clone(), drain.clone()));
    };
    tasks.spawn("http", listener.run(accepted, spawn_connection));
}

async fn serve<R: Responder>(stream: TcpStream, slot: ConnectionSlot, api: Arc<R>, drain: Drain) {
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, "cannot set nodelay on an http connection");
    }
    // Below TLS, so that it counts what the client really takes.
    let with_timeout = |stream| WriteTimeout::new(stream, WRITE_TIMEOUT, slot.unsent());
    let Some(certificate) = api.config().certificate.clone() else {
        return serve_requests(with_timeout(stream), &slot, api, drain).await;
    };
    let secured = tokio::select! {
        biased;
        () = drain.grace_period_over() => return,
        () = slot.evicted() => return,
        secured = handshake(stream, &certificate, HTTPS_REQUIRED, with_timeout) => secured,
    };
    match secured {
        Ok(stream) => serve_requests(stream, &slot, api, drain).await,
        Err(error) => tracing::debug!(%error, "http connection closed before its first request"),
    }
}

/// The reason why the server closes a connection that the client would keep open.
enum CloseReason {
    Stop,
    OtherConnection,
    TokenRevoked,
}

/// Answers the requests of a connection, until it ends.
async fn serve_requests<S, R: Responder>(stream: S, slot: &ConnectionSlot, api: Arc<R>, drain: Drain)
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let (line, open) = (Arc::new(RequestLine::default()), Arc::new(OpenRequest::default()));
    let service = service_fn(|request: hyper::Request<Incoming>| {
        let (api, work, cut) = (api.clone(), slot.begin_request(), line.was_cut());
        let token = bearer_token(request.headers()).map(|secret| open.begin(secret));
        let mut request =
            request.map(|body| Body::new(TrackedRequestBody::new(body, slot.upload(), line.clone())));
        if cut {
            request.extensions_mut().insert(TruncatedTarget);
        }
        let drain = drain.clone();
        async move {
            let mut answer = api.answer(request).await;
            if drain.has_started() {
                answer.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            }
            Ok::<_, Infallible>(answer.map(|body| TrackedResponseBody {
                body,
                _request: work,
                _token: token,
            }))
        }
    });
    let stream = InspectReader::new(stream, |bytes| line.see(bytes));
    let mut connection = pin!(
        http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEADER_TIME)
            .max_buf_size(HEADER_BYTES)
            .serve_connection(TokioIo::new(stream), service)
    );
    // Poll these only when one of them wakes. Polling on each request would take a lock shared by all connections.
    let mut reasons = FuturesUnordered::from_iter([
        drain.grace_period_over().map(|()| CloseReason::Stop).boxed(),
        slot.evicted().map(|()| CloseReason::OtherConnection).boxed(),
        open.revoked(api.tokens()).map(|()| CloseReason::TokenRevoked).boxed(),
    ]);
    let ended = tokio::select! {
        biased;
        Some(reason) = reasons.next() => match reason {
            CloseReason::Stop => None,
            CloseReason::OtherConnection => {
                tracing::debug!("closed an idle http connection to make room for a new one");
                return;
            }
            CloseReason::TokenRevoked => return tracing::info!("closed an http request whose token was revoked"),
        },
        ended = connection.as_mut() => Some(ended),
    };
    let ended = match ended {
        Some(ended) => ended,
        None => {
            connection.as_mut().graceful_shutdown();
            match drain.finish(connection).await {
                Some(ended) => ended,
                None => {
                    tracing::debug!("aborted an http request that did not finish in time for shutdown");
                    return api.count_abandoned(slot.has_request());
                }
            }
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "http connection failed");
    }
}
