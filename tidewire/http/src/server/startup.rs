//! [`StartupListener`]: answers HTTP requests while the trees are being opened, which takes about half a
//! minute with ten million keys.
//!
//! `/healthz` succeeds, so that a supervisor does not kill a slowly starting process. `/readyz` returns 503
//! immediately, and `/metrics` shows the progress of the replays. Other requests wait a few seconds for the cluster.
//! Once the cluster is open, the socket and the waiting connections are handed to the [`HttpServer`](super::HttpServer), which reads their
//! requests as usual.

use std::convert::Infallible;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use axum::http::Method;
use axum::http::header::{CONNECTION, RETRY_AFTER};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use parking_lot::Mutex;
use tidewire_cluster::frontend::listener::bind;
use tidewire_cluster::frontend::tls::handshake;
use tidewire_cluster::internal::MembersFile;
use tidewire_cluster::status::causes::ports as causes;
use tidewire_cluster::status::{HealthProblem, ProblemSubject, Readiness};
use tidewire_connectors::accept::{AcceptRetry, next_connection};
use tidewire_connectors::tls::ServerCertificate;
use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::metrics::Metrics;
use tidewire_core::tasks::{Tasks, Threads};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::{HTTPS_REQUIRED, PROTOCOL};
use crate::HttpConfig;
use crate::access::authorize;
use crate::api::check_target;
use crate::failure::RequestFailure;
use crate::metrics::metrics_response;
use crate::path::Resource;
use crate::preconditions::host_of;
use crate::status::readiness_response;
use crate::ui::check_page;

/// Connections at a time; more wait in the listen queue.
const CONNECTIONS: usize = 512;
const ACCEPT_RETRY: AcceptRetry = AcceptRetry { pause: Duration::from_millis(50), ignore_aborted: false };
/// How long a request waits for the cluster.
const WAIT: Duration = Duration::from_secs(10);
/// How long the answer to a request may take.
const ANSWER_TIME: Duration = Duration::from_secs(5);
/// How long a response in progress may continue after the site has opened.
const LAST_ANSWERS: Duration = Duration::from_millis(200);
/// Requests that are answered at once begin like this.
const PROBES: [&[u8]; 6] =
    [b"GET /healthz", b"GET /readyz", b"GET /metrics", b"HEAD /healthz", b"HEAD /readyz", b"HEAD /metrics"];

/// What the listener needs to answer requests.
#[derive(Debug)]
struct StartupApi {
    config: HttpConfig,
    metrics: Metrics,
    members: Option<MembersFile>,
    /// When the port was bound, in milliseconds since the Unix epoch.
    bound_ms: u64,
}

impl StartupApi {
    fn rejoin_wait(&self) -> Option<HealthProblem> {
        let wait = self.members.as_ref()?.rejoin_wait()?;
        Some(causes::REJOIN_WAITING.problem(ProblemSubject::site(), &[("state", &wait)]))
    }
}

/// A bound socket whose site has not opened yet.
#[derive(Debug)]
pub struct StartupListener {
    listener: TcpListener,
    api: Arc<StartupApi>,
    /// Connections whose requests have not been read yet.
    waiting: Arc<Mutex<Vec<TcpStream>>>,
}

impl StartupListener {
    /// Binds the address in `config`. `metrics` is served until the cluster is open, and `members` says why a rejoin waits.
    ///
    /// # Errors
    /// `Unavailable` if it cannot be bound yet, or `Invalid` if the process may not bind it.
    pub async fn bind(
        config: HttpConfig,
        metrics: Metrics,
        members: Option<MembersFile>,
    ) -> Result<Self, Error> {
        let listener = bind(PROTOCOL, config.address).await?;
        let api = Arc::new(StartupApi { config, metrics, members, bound_ms: SystemClock.now_millis() });
        Ok(Self { listener, api, waiting: Arc::default() })
    }

    /// Answers callers until the cluster is open, or cannot be opened.
    pub async fn during<T>(&self, opening: impl Future<Output = T>) -> T {
        let tasks = Tasks::new(Threads::Spawn);
        let opened = tokio::select! {
            biased;
            opened = opening => opened,
            () = self.accept(&tasks) => unreachable!("it accepts until it is dropped"),
        };
        tasks.stop_token().cancel();
        tasks.join().await;
        opened
    }

    async fn accept(&self, tasks: &Tasks) {
        let places = Arc::new(Semaphore::new(CONNECTIONS));
        loop {
            let place = places.clone().acquire_owned().await.expect("it is never closed");
            let log = |error: &std::io::Error| tracing::debug!(%error, "http connection not accepted");
            let (stream, _) = next_connection(&self.listener, ACCEPT_RETRY, log).await;
            let (opened, waiting) = (tasks.stop_token(), self.waiting.clone());
            let api = self.api.clone();
            tasks.spawn("http connection", async move {
                let back = match &api.config.certificate {
                    Some(certificate) => receive_secured(stream, certificate, &api, opened).await,
                    None => receive(stream, &api, opened).await,
                };
                if let Some(stream) = back {
                    waiting.lock().push(stream);
                }
                drop(place);
            });
        }
    }

    /// The socket and the connections that wait, for the server of the cluster.
    pub fn into_parts(self) -> (TcpListener, Vec<TcpStream>) {
        let waiting = std::mem::take(&mut *self.waiting.lock());
        (self.listener, waiting)
    }
}

/// Answers a connection, or returns it if the site opens first.
async fn receive(stream: TcpStream, api: &StartupApi, opened: CancellationToken) -> Option<TcpStream> {
    let waits = async {
        if !is_probe(&stream).await && api.rejoin_wait().is_none() {
            tokio::time::sleep(WAIT).await;
        }
    };
    tokio::select! {
        biased;
        () = opened.cancelled() => return Some(stream),
        () = waits => {}
    }
    until_over(serve(stream, api), opened).await;
    None
}

/// Like [`receive`], for TLS. The request is only known after the handshake, and the connection cannot be handed over
/// after that, so every request is answered immediately.
async fn receive_secured(
    stream: TcpStream,
    certificate: &ServerCertificate,
    api: &StartupApi,
    opened: CancellationToken,
) -> Option<TcpStream> {
    let mut first = [0];
    tokio::select! {
        biased;
        () = opened.cancelled() => return Some(stream),
        _ = stream.peek(&mut first) => {}
    }
    let served = async {
        match handshake(stream, certificate, HTTPS_REQUIRED, |stream| stream).await {
            Ok(stream) => serve(stream, api).await,
            Err(error) => tracing::debug!(%error, "http connection closed before its first request"),
        }
    };
    until_over(served, opened).await;
    None
}

/// Lets a response in progress finish, even if the site opens in the meantime.
async fn until_over(served: impl Future<Output = ()>, opened: CancellationToken) {
    let over = async {
        opened.cancelled().await;
        tokio::time::sleep(LAST_ANSWERS).await;
    };
    tokio::select! {
        biased;
        () = served => {}
        () = over => {}
    }
}

/// Looks at the beginning of a request, and leaves it to be read.
async fn is_probe(stream: &TcpStream) -> bool {
    let mut beginning = [0; 16];
    loop {
        let seen = match stream.peek(&mut beginning).await {
            Ok(seen) if seen > 0 => &beginning[..seen],
            // It is closed, which serving it notices.
            _ => return true,
        };
        if PROBES.iter().any(|probe| seen.starts_with(probe)) {
            return true;
        }
        if !PROBES.iter().any(|probe| probe.starts_with(seen)) {
            return false;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn serve(stream: impl AsyncRead + AsyncWrite + Unpin, api: &StartupApi) {
    let service = service_fn(|request: hyper::Request<Incoming>| async move {
        Ok::<_, Infallible>(answer(&request.into_parts().0, api))
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(ANSWER_TIME)
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), service);
    if !matches!(tokio::time::timeout(ANSWER_TIME, connection).await, Ok(Ok(()))) {
        tracing::debug!("an http connection failed while the trees were being opened");
    }
}

/// Serves the metrics after the same checks as the running server.
fn metrics(parts: &Parts, api: &StartupApi) -> Result<Response, RequestFailure> {
    let config = &api.config;
    check_target(parts)?;
    check_page(parts, host_of(parts)?.as_ref(), config)?;
    if config.guards("/metrics") {
        authorize(config.caller(&config.tokens, &parts.headers)?, &Resource::Metrics, &parts.method)?;
    }
    Ok(metrics_response(&api.metrics, &parts.headers))
}

fn answer(parts: &Parts, api: &StartupApi) -> Response {
    let (path, close) = (parts.uri.path(), [(CONNECTION, "close")]);
    if path == "/metrics" && [Method::GET, Method::HEAD].contains(&parts.method) {
        return (close, metrics(parts, api)).into_response();
    }
    if path == "/healthz" {
        return (close, "ok\n").into_response();
    }
    if path == "/readyz" {
        let starting =
            api.rejoin_wait().unwrap_or_else(|| causes::STARTING.problem(ProblemSubject::site(), &[]));
        let readiness = Readiness::of(vec![starting.since(api.bound_ms)]);
        return (close, [(RETRY_AFTER, "1")], readiness_response(&readiness)).into_response();
    }
    let said = "the trees are being opened, so the request was not processed; retry in a moment";
    let said = api.rejoin_wait().map_or_else(|| said.to_owned(), |wait| wait.to_string());
    let refused = RequestFailure::from(Error::new(ErrorKind::Unavailable, said));
    (close, [(RETRY_AFTER, "1")], refused).into_response()
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::SocketAddr;

    use super::*;

    fn config() -> HttpConfig {
        HttpConfig::new("127.0.0.1:0".parse().expect("an address"), &tidewire_cluster::Limits::default())
    }

    fn ask(address: SocketAddr, path: &str) -> String {
        ask_with(address, path, "Host: localhost")
    }

    fn ask_with(address: SocketAddr, path: &str, headers: &str) -> String {
        let mut stream = std::net::TcpStream::connect(address).expect("it listens");
        write!(stream, "GET {path} HTTP/1.1\r\n{headers}\r\n\r\n").expect("sent");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("it answers and closes");
        answer
    }

    #[test]
    fn only_a_forbidden_port_tells_a_supervisor_to_give_up() {
        use std::io::ErrorKind::{AddrInUse, AddrNotAvailable, PermissionDenied};
        let address = "127.0.0.1:80".parse().expect("an address");
        for (cause, exit_code) in [(AddrInUse, 3), (AddrNotAvailable, 3), (PermissionDenied, 2)] {
            let error = tidewire_cluster::frontend::listener::bind_error(PROTOCOL, address, cause.into());
            assert_eq!(error.exit_code(), exit_code, "{error}");
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn metrics_are_served_while_the_trees_open_and_keep_their_protection() {
        let guarded = HttpConfig { token: Some("secret".to_owned()), metrics_token: true, ..config() };
        for (config, headers, is_served) in [
            (config(), "Host: localhost", true),
            (config(), "Host: other.example", false),
            (guarded.clone(), "Host: localhost", false),
            (guarded.clone(), "Host: localhost\r\nAuthorization: Bearer wrong", false),
            (guarded, "Host: localhost\r\nAuthorization: Bearer secret", true),
        ] {
            let metrics = Metrics::default();
            metrics.gauges("tidewire_replay_records", "Records").get_or_create(&Vec::new()).set(7);
            let opening = StartupListener::bind(config, metrics, None).await.expect("bound");
            let (address, tasks) =
                (opening.listener.local_addr().expect("bound"), Tasks::new(Threads::Spawn));
            let asked = tasks.blocking(move || ask_with(address, "/metrics", headers));
            let answer = opening.during(asked).await.expect("it ends");
            assert!(answer.starts_with(if is_served { "HTTP/1.1 200" } else { "HTTP/1.1 4" }), "{answer}");
            assert_eq!(answer.contains("tidewire_replay_records"), is_served, "{answer}");
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn the_process_is_alive_and_not_ready_while_the_trees_open() {
        let opening = StartupListener::bind(config(), Metrics::default(), None).await.expect("bound");
        let address = opening.listener.local_addr().expect("bound");
        let tasks = Tasks::new(Threads::Spawn);
        let asked = tasks.blocking(move || {
            let silent: Vec<_> = (0..8).map(|_| std::net::TcpStream::connect(address)).collect();
            let answers = ["/healthz", "/readyz", "/v1/trees/orders/keys/a"].map(|path| ask(address, path));
            let mut late = std::net::TcpStream::connect(address).expect("it listens");
            late.write_all(b"GET /v1/status HTTP/1.1\r\n").expect("sent");
            (silent, late, answers)
        });
        let opened = async {
            let asked = asked.await;
            // Until all that was sent is there to be looked at.
            tokio::time::sleep(Duration::from_millis(100)).await;
            asked
        };
        let (_silent, _late, [alive, ready, read]) = opening.during(opened).await.expect("it ends");
        assert!(alive.starts_with("HTTP/1.1 200") && alive.ends_with("ok\n"), "{alive}");
        for refused in [ready, read] {
            assert!(refused.starts_with("HTTP/1.1 503"), "{refused}");
            assert!(refused.contains("being opened") && refused.contains("retry-after: 1"), "{refused}");
        }
        let (listener, waiting) = opening.into_parts();
        assert_eq!(listener.local_addr().expect("bound"), address);
        assert_eq!(waiting.len(), 9, "who has not been answered goes on to the server");
        let mut beginning = [0; 14];
        let asked = waiting.iter().filter(|stream| stream.try_read(&mut beginning).is_ok()).count();
        assert_eq!((asked, &beginning), (1, b"GET /v1/status"), "with the request that came");
    }
}
