//! [`RoutedRequest`]: a request that may have to be tried at several nodes.

use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::header::{CONNECTION, EXPECT};
use axum::http::request::Parts;
use bytes::{Bytes, BytesMut};
use futures::{StreamExt, stream};
use tidewire_cluster::forwarding::Forwarded;
use tidewire_core::error::Error;
use tokio::time::{Instant, timeout_at};

use crate::body::{ReceivedBody, discard};
use crate::failure::{RequestFailure, invalid};

/// A body up to this size is kept in memory, so that it can be sent again after a node has declined it. Each connection
/// has at most one.
const MAX_BUFFERED_BYTES: usize = 64 * 1024;
/// How long a client may take to send that much. The limit is not per chunk, because some paths need no token.
const UPLOAD_TIME: Duration = Duration::from_secs(30);

/// Why an attempt has produced no response.
pub(super) enum AttemptFailure {
    /// The request has had no effect, and another attempt may succeed.
    Retry(Error),
    Final(RequestFailure),
}

impl From<RequestFailure> for AttemptFailure {
    fn from(failure: RequestFailure) -> Self {
        Self::Final(failure)
    }
}

impl From<Error> for AttemptFailure {
    fn from(error: Error) -> Self {
        Self::Final(error.into())
    }
}

/// The body of a request.
pub(super) enum RequestBody {
    Unread(Body),
    Buffered(Bytes),
    /// Read by the owner, and charged to its budget for bodies.
    Received(ReceivedBody),
    /// Too large to keep, so it can be sent only once.
    Streamed(Body),
    Sent,
}

/// A request, without the header that marks it as forwarded.
pub(super) struct RoutedRequest {
    pub(super) parts: Parts,
    pub(super) body: RequestBody,
    pub(super) forwarded: Option<Forwarded>,
}

impl RoutedRequest {
    pub(super) fn new(request: Request) -> Self {
        let (parts, body) = request.into_parts();
        let body = if body.is_end_stream() {
            RequestBody::Buffered(Bytes::new())
        } else {
            RequestBody::Unread(body)
        };
        Self { parts, body, forwarded: None }
    }

    /// Returns how often the request has been forwarded so far.
    pub(super) fn hops(&self) -> u8 {
        self.forwarded.as_ref().map_or(0, |forwarded| forwarded.hops)
    }

    /// Whether the request may be repeated even if a node has processed it.
    pub(super) fn is_repeatable_read(&self) -> bool {
        self.parts.method.is_safe() && self.body.is_replayable()
    }

    /// Reads the rest of a refused request, so that its client sees the response.
    pub(super) async fn discard_body(&mut self) {
        match std::mem::replace(&mut self.body, RequestBody::Sent) {
            // A client that sent `Expect` has not sent its body.
            RequestBody::Unread(_) if self.parts.headers.contains_key(EXPECT) => {}
            RequestBody::Unread(body) | RequestBody::Streamed(body) => discard(body).await,
            _ => {}
        }
    }
}

impl RequestBody {
    pub(super) fn is_replayable(&self) -> bool {
        matches!(self, Self::Buffered(_) | Self::Received(_))
    }

    /// Returns the body if it is in memory, and otherwise nothing.
    pub(super) fn bytes(&self) -> &[u8] {
        match self {
            Self::Buffered(bytes) | Self::Received(ReceivedBody { bytes, .. }) => bytes,
            _ => &[],
        }
    }

    /// Returns the body for one attempt.
    pub(super) fn take(&mut self) -> Body {
        match self {
            Self::Buffered(bytes) | Self::Received(ReceivedBody { bytes, .. }) => bytes.clone().into(),
            _ => match std::mem::replace(self, Self::Sent) {
                Self::Unread(body) | Self::Streamed(body) => body,
                _ => Body::empty(),
            },
        }
    }

    /// Reads a small body into memory, and prepares a large one for streaming.
    ///
    /// # Errors
    /// Fails if the client stalls or disconnects.
    pub(super) async fn buffer(&mut self) -> Result<(), RequestFailure> {
        if !matches!(self, Self::Unread(_)) {
            return Ok(());
        }
        let body = self.take();
        if body.size_hint().lower() > MAX_BUFFERED_BYTES as u64 {
            *self = Self::Streamed(body);
            return Ok(());
        }
        let (mut chunks, mut start) = (body.into_data_stream(), BytesMut::new());
        let deadline = Instant::now() + UPLOAD_TIME;
        while start.len() <= MAX_BUFFERED_BYTES {
            let Some(chunk) = timeout_at(deadline, chunks.next()).await.map_err(|_| stalled())? else {
                *self = Self::Buffered(start.freeze());
                return Ok(());
            };
            start.extend_from_slice(
                &chunk.map_err(|error| invalid("the request body is incomplete").with_source(error))?,
            );
        }
        *self = Self::Streamed(Body::from_stream(stream::iter([Ok(start.freeze())]).chain(chunks)));
        Ok(())
    }
}

fn stalled() -> RequestFailure {
    let message = format!(
        "timed out reading the body: the client sent less than 64 KiB in {} s",
        UPLOAD_TIME.as_secs()
    );
    RequestFailure::Status(StatusCode::REQUEST_TIMEOUT, invalid(message), Some((CONNECTION, "close")))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use axum::body::to_bytes;

    use super::*;

    #[tokio::test]
    async fn a_chunked_body_arrives_whole_and_is_kept_only_if_it_is_small() {
        for (chunks, is_kept) in [(1_u8, true), (64, true), (65, false), (200, false)] {
            let chunks: Vec<Bytes> = (0..chunks).map(|byte| vec![byte; 1024].into()).collect();
            let sent = chunks.concat();
            let mut body =
                RequestBody::Unread(Body::from_stream(stream::iter(chunks).map(Ok::<_, Infallible>)));
            body.buffer().await.unwrap();
            assert_eq!(to_bytes(body.take(), usize::MAX).await.unwrap(), sent);
            assert_eq!(body.is_replayable(), is_kept);
        }
    }
}
