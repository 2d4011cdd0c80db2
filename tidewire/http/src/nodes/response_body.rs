//! [`ForwardedBody`]: the body of a response from another node.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::HttpBody;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use hyper::body::{Frame, Incoming, SizeHint};
use tidewire_cluster::forwarding::{NodeConnection, RemoteOwner};
use tidewire_core::error::Error;

/// Passes a body on as fast as the client reads it. It fails if the owner is lost, so that the client sees a broken
/// response, as it would after a crash of the server.
pub(super) struct ForwardedBody {
    body: Incoming,
    /// Returns to the pool at the end of the body. Dropping it earlier closes it, which ends the request at the owner.
    connection: Option<NodeConnection>,
    owner: Arc<RemoteOwner>,
    /// Set while the body waits for the owner. Time that a slow client takes does not count against the owner.
    lost: Option<BoxFuture<'static, &'static str>>,
}

impl ForwardedBody {
    pub(super) fn new(body: Incoming, connection: NodeConnection, owner: Arc<RemoteOwner>) -> Self {
        let mut forwarded = Self { body, connection: Some(connection), owner, lost: None };
        if forwarded.body.is_end_stream() {
            forwarded.finish();
        }
        forwarded
    }

    fn finish(&mut self) {
        if let Some(connection) = self.connection.take() {
            self.owner.reuse(connection);
        }
    }
}

impl HttpBody for ForwardedBody {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        let this = self.get_mut();
        let Poll::Ready(next) = Pin::new(&mut this.body).poll_frame(cx) else {
            let lost = this.lost.get_or_insert_with(|| {
                let owner = this.owner.clone();
                async move { owner.lost().await }.boxed()
            });
            let reason = ready!(lost.poll_unpin(cx));
            this.lost = None;
            return Poll::Ready(Some(Err(this.owner.unavailable(reason))));
        };
        this.lost = None;
        if let Some(Err(error)) = &next {
            return Poll::Ready(Some(Err(this
                .owner
                .unavailable(format_args!("closed the connection ({error})")))));
        }
        this.owner.heard();
        if next.is_none() || this.body.is_end_stream() {
            this.finish();
        }
        Poll::Ready(next.and_then(Result::ok).map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
