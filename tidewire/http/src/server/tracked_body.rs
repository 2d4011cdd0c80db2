//! Request and response bodies that report their progress to the connection budget.
//!
//! The budget needs this to tell busy connections from idle ones: a stalled upload counts as idle, and a
//! response that is still being streamed counts as busy.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use hyper::body::{Frame, Incoming, SizeHint};
use tidewire_cluster::frontend::accepted_tokens::OpenRequestGuard;
use tidewire_cluster::frontend::connection_budget::{ActiveRequest, UploadProgress};

use super::request_line::RequestLine;

/// A request body whose connection counts as idle while the client sends almost nothing.
pub(super) struct TrackedRequestBody {
    body: Incoming,
    upload: UploadProgress,
    line: Arc<RequestLine>,
}

impl TrackedRequestBody {
    pub(super) fn new(body: Incoming, upload: UploadProgress, line: Arc<RequestLine>) -> Self {
        line.expect(body.is_end_stream());
        Self { body, upload, line }
    }
}

impl HttpBody for TrackedRequestBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        if matches!(polled, Poll::Ready(None)) || self.body.is_end_stream() {
            self.line.expect(true);
            self.upload.finish();
        } else if let Poll::Ready(Some(Ok(frame))) = &polled {
            self.upload.advance(frame.data_ref().map_or(0, Bytes::len));
        } else {
            self.upload.advance(0);
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A response body that keeps its request active until the last byte has been handed to the connection.
pub(super) struct TrackedResponseBody {
    pub(super) body: Body,
    pub(super) _request: ActiveRequest,
    pub(super) _token: Option<OpenRequestGuard>,
}

impl HttpBody for TrackedResponseBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
