//! The gRPC service. It accepts requests, waits for each stream's `Hello`, and passes the links to the listener.

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::sync::Arc;
use std::task::{Context, Poll};

use tidewire_core::tasks::Tasks;
use tidewire_core::transport::Link;
use tidewire_core::transport::wire::{Frame, REPLICATE, frame::Body as FrameBody};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codec::{EncodeBody, SingleMessageCompressionOverride, Streaming};
use tonic::codegen::Service;
use tonic::codegen::http::{HeaderMap, Method, Request, Response, StatusCode, header::CONTENT_TYPE};
use tonic::{Code, Status};

use super::codec::{FrameCodec, WireMessage};
use super::compression::{IncomingCompression, OutgoingCompression, StreamBudget};
use super::config::HELLO_DEADLINE;
use super::first_frame::FirstFrameLimit;
use super::halves::{Out, Side, link};
use super::pending_connections::Visitor;

/// Answers every request of every connection. Cheap to clone.
#[derive(Clone)]
pub(super) struct Replication {
    /// Owns the streams that have not said `Hello`.
    pub(super) tasks: Tasks,
    /// Where links go; the listener's other end.
    pub(super) accepted: mpsc::Sender<Link>,
    pub(super) message_bytes: usize,
    pub(super) budget: StreamBudget,
}

impl Replication {
    fn answer(&self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let visitor = request.extensions().get::<Arc<Visitor>>().cloned();
        let visitor = visitor.ok_or_else(|| Status::internal("a connection without its visitor"))?;
        if request.uri().path() != REPLICATE {
            visitor.turned_away("not a method of this service");
            return Err(Status::unimplemented(format!("unknown method; the only method is {REPLICATE}")));
        }
        if !visitor.may_say_hello() {
            return Err(Status::resource_exhausted(
                "another stream of this connection has not sent its Hello yet",
            ));
        }
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, tonic::metadata::GRPC_CONTENT_TYPE);
        let compression = (self.budget.accept(request.headers()), self.budget.offer(&mut headers));
        let body = FirstFrameLimit::new(request.into_body());
        let frames = Streaming::new_request(FrameCodec, body, None, Some(self.message_bytes));
        let (out, answers) = Out::new(Ok);
        let (service, stop) = (self.clone(), self.tasks.stop_token());
        self.tasks.spawn("grpc hello", async move {
            stop.run_until_cancelled_owned(service.meet(visitor, frames, out, compression)).await;
        });
        let single = SingleMessageCompressionOverride::default();
        let body = EncodeBody::new_server(FrameCodec, answers, None, single, Some(self.message_bytes));
        let mut response = Response::new(Body::new(body));
        *response.headers_mut() = headers;
        Ok(response)
    }

    /// Turns a stream into a link if it sends a `Hello` in time. Otherwise ends it with a status that gives the reason.
    async fn meet(
        self,
        visitor: Arc<Visitor>,
        mut frames: Streaming<WireMessage>,
        out: Out<Result<WireMessage, Status>>,
        compression: (OutgoingCompression, IncomingCompression),
    ) {
        let status = match timeout(HELLO_DEADLINE, frames.message()).await {
            Ok(Ok(Some(WireMessage::Plain(frame, _)))) if says_hello(&frame) => {
                let side = Side::Accepting(visitor.said_hello());
                let remote = visitor.remote.to_string();
                let link = link(remote, out, frames, Some(frame), self.message_bytes, side, compression);
                if timeout(HELLO_DEADLINE, self.accepted.send(link)).await.is_err() {
                    tracing::warn!(remote = %visitor.remote, "link dropped: too many links are waiting to be accepted");
                }
                return;
            }
            Ok(Ok(Some(_))) => Status::invalid_argument("the first frame must be a Hello"),
            Ok(Ok(None)) => Status::invalid_argument("the stream ended before its Hello"),
            Ok(Err(status)) => Status::new(status.code(), status.message()),
            Err(_) => Status::new(Code::DeadlineExceeded, format!("no Hello in {HELLO_DEADLINE:?}")),
        };
        visitor.turned_away(status.message());
        out.end_with(Err(status)).await;
    }
}

/// Whether a frame identifies the client. Digest and append requests embed their `Hello`.
fn says_hello(frame: &Frame) -> bool {
    match &frame.body {
        Some(FrameBody::Hello(_)) => true,
        Some(FrameBody::DigestRequest(request)) => request.hello.is_some(),
        Some(FrameBody::AppendRequest(request)) => request.hello.is_some(),
        _ => false,
    }
}

impl Service<Request<Body>> for Replication {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Ready<Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let content = request.headers().get(CONTENT_TYPE).map(|value| value.as_bytes());
        let grpc = content.is_some_and(|content| content.starts_with(b"application/grpc"));
        if !grpc || request.method() != Method::POST {
            let mut response = Response::new(Body::empty());
            *response.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
            return ready(Ok(response));
        }
        ready(Ok(self.answer(request).unwrap_or_else(|status| status.into_http())))
    }
}
