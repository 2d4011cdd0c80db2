//! [`Receiver`]: a webhook receiver whose responses a test controls.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tidewire_core::random::Random;
use tidewire_core::sink::{MemFeed, SinkContext};
use tidewire_core::tasks::{Tasks, Threads};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};

use super::super::HttpConfig;

/// What a receiver does with a request.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reply {
    /// Answers with a status. It has the changes if that is 2xx.
    Status(u16),
    /// The same with `Retry-After`.
    Later(u16, &'static str),
    /// Takes the changes and answers never.
    Silence,
    /// Takes the changes, answers, and closes the connection.
    Goodbye,
    /// Answers with a status, and never ends the body.
    Unfinished(u16),
}

/// A request as it came.
#[derive(Clone, Debug)]
pub(super) struct Seen {
    pub(super) headers: HeaderMap,
    pub(super) path: String,
    pub(super) body: Bytes,
    pub(super) is_taken: bool,
}

impl Seen {
    pub(super) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().expect("a text"))
    }

    pub(super) fn changes(&self) -> Vec<serde_json::Value> {
        serde_json::from_slice(&self.body).expect("a JSON array")
    }
}

#[derive(Default)]
struct Told {
    seen: Mutex<Vec<Seen>>,
    /// For the next requests; then everything is taken.
    replies: Mutex<VecDeque<Reply>>,
    /// Requests with a larger body get the status 413.
    most_bytes: Mutex<Option<usize>>,
    /// Requests with this text in the body get the status 422.
    poison: Mutex<Option<&'static str>>,
    connections: Mutex<usize>,
}

/// A receiver on a free port of the loopback interface, for as long as it is held.
pub(super) struct Receiver {
    pub(super) address: String,
    pub(super) tasks: Tasks,
    told: Arc<Told>,
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.tasks.abort();
    }
}

impl Receiver {
    pub(super) async fn start() -> Self {
        Self::start_with(|tcp| async { Some(tcp) }.boxed()).await
    }

    /// One whose connections are made into something else first.
    pub(super) async fn start_with<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
        accept: impl Fn(TcpStream) -> BoxFuture<'static, Option<S>> + Send + Sync + 'static,
    ) -> Self {
        // The port stays closed once the receiver has stopped.
        let port = tidewire_test_features::ports::free_port();
        let listener = TcpListener::bind(("127.0.0.1", port)).await.expect("a free port");
        let address = listener.local_addr().expect("bound").to_string();
        let (tasks, told) = (Tasks::new(Threads::Spawn), Arc::new(Told::default()));
        let (inner, shared) = (tasks.clone(), told.clone());
        tasks.spawn("receiver", async move {
            while let Ok((tcp, _)) = listener.accept().await {
                let (Some(stream), told) = (accept(tcp).await, shared.clone()) else { continue };
                *told.connections.lock() += 1;
                inner.spawn("connection", async move {
                    let service = service_fn(|request| answer(&told, request));
                    let _broken = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
                });
            }
        });
        Self { address, tasks, told }
    }

    pub(super) fn config(&self) -> HttpConfig {
        HttpConfig::new(format!("http://{}/hooks?key=hidden", self.address))
    }

    pub(super) fn reply(&self, replies: &[Reply]) {
        self.told.replies.lock().extend(replies);
    }

    pub(super) fn refuse_above(&self, bytes: usize) {
        *self.told.most_bytes.lock() = Some(bytes);
    }

    pub(super) fn refuse(&self, text: &'static str) {
        *self.told.poison.lock() = Some(text);
    }

    pub(super) fn seen(&self) -> Vec<Seen> {
        self.told.seen.lock().clone()
    }

    /// The changes that it took.
    pub(super) fn taken(&self) -> Vec<serde_json::Value> {
        self.seen().iter().filter(|seen| seen.is_taken).flat_map(Seen::changes).collect()
    }

    pub(super) fn connections(&self) -> usize {
        *self.told.connections.lock()
    }
}

async fn answer(
    told: &Told,
    request: Request<Incoming>,
) -> Result<Response<BoxBody<Bytes, Infallible>>, Infallible> {
    let (parts, body) = request.into_parts();
    let body = body.collect().await.expect("a whole request").to_bytes();
    let is_large = told.most_bytes.lock().is_some_and(|most| body.len() > most);
    let is_poison = told.poison.lock().is_some_and(|text| String::from_utf8_lossy(&body).contains(text));
    let reply = match (is_large, is_poison) {
        (true, _) => Reply::Status(413),
        (_, true) => Reply::Status(422),
        _ => told.replies.lock().pop_front().unwrap_or(Reply::Status(204)),
    };
    let is_taken = matches!(
        reply,
        Reply::Status(200..=299) | Reply::Unfinished(200..=299) | Reply::Silence | Reply::Goodbye
    );
    let path = parts.uri.to_string();
    told.seen.lock().push(Seen { headers: parts.headers, path, body, is_taken });
    let response = Response::builder().header("location", "http://127.0.0.1:1/elsewhere");
    let response = match reply {
        Reply::Status(status) => response.status(status),
        Reply::Later(status, when) => response.status(status).header("retry-after", when),
        Reply::Goodbye => response.status(200).header("connection", "close"),
        Reply::Unfinished(status) => {
            let endless = BoxBody::new(StreamBody::new(futures::stream::pending()));
            return Ok(response.status(status).body(endless).expect("an answer"));
        }
        Reply::Silence => std::future::pending().await,
    };
    Ok(response.body(BoxBody::new(Full::from("hidden"))).expect("an answer"))
}

/// The context of a run that starts at the beginning of a log.
pub(super) fn context(log: &MemFeed) -> SinkContext {
    let (log, start) = (Arc::new(log.clone()), log.whole().start());
    SinkContext::new("hook", log.clone(), log, start, Tasks::new(Threads::Spawn), Random::from_seed(1))
}

/// How long a test waits for what is due.
pub(super) const PATIENCE: Duration = Duration::from_secs(20);
