//! [`Connection`]: an open connection to the receiver, which carries one request at a time.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Fuse, FusedFuture};
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::RETRY_AFTER;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use super::flush_tracker::FlushTracker;
use crate::route::drive;

/// The maximum number of response bytes that are read in order to reuse the connection.
const ANSWER_BYTES: usize = 64 * 1024;
/// How long the next request waits for the end of the previous response, before it uses a new connection. This covers a
/// body that is held back until its headers are acknowledged, which takes 40 ms on Linux.
const ANSWER_END: Duration = Duration::from_millis(100);

pub(super) struct Connection {
    requests: SendRequest<Full<Bytes>>,
    /// Performs the I/O, and completes when the connection closes.
    driver: Fuse<BoxFuture<'static, ()>>,
    /// The body of the last response.
    unread: Option<Incoming>,
    /// Whether part of the last request has not reached the socket yet.
    has_unsent: Arc<AtomicBool>,
}

/// The relevant parts of a response.
pub(super) struct Said {
    pub(super) status: u16,
    pub(super) retry_after: Option<String>,
}

impl Connection {
    pub(super) async fn over(
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    ) -> hyper::Result<Self> {
        let has_unsent = Arc::new(AtomicBool::new(false));
        let stream = FlushTracker { stream, has_unsent: has_unsent.clone() };
        let (requests, connection) = handshake(TokioIo::new(stream)).await?;
        Ok(Self { requests, driver: connection.map(drop).boxed().fuse(), unread: None, has_unsent })
    }

    /// Discards the body of the last response, and returns whether the connection can carry another request.
    pub(super) async fn is_reusable(&mut self) -> bool {
        if let Some(body) = self.unread.take()
            && timeout(ANSWER_END, drive(&mut self.driver, discard(body))).await != Ok(true)
        {
            return false;
        }
        (&mut self.driver).now_or_never();
        !self.driver.is_terminated() && !self.requests.is_closed() && !self.has_unsent.load(Ordering::Relaxed)
    }

    /// Sends a request and returns as soon as the status has arrived. The body of the response does not matter.
    /// A success that arrives early is returned once the whole request has been sent.
    pub(super) async fn send(&mut self, request: Request<Full<Bytes>>) -> hyper::Result<Said> {
        let requests = &mut self.requests;
        let exchange = async {
            requests.ready().await?;
            requests.send_request(request).await
        };
        let (head, body) = drive(&mut self.driver, exchange).await?.into_parts();
        self.unread = Some(body);
        if head.status.is_success() {
            self.finish_request().await;
        }
        let retry_after = head.headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok());
        Ok(Said { status: head.status.as_u16(), retry_after: retry_after.map(str::to_owned) })
    }

    /// Reads the body of the last response. Fails if it is longer than `limit`.
    pub(super) async fn read_body(&mut self, limit: usize) -> std::io::Result<Bytes> {
        let Some(mut body) = self.unread.take() else { return Ok(Bytes::new()) };
        let read = async move {
            let mut bytes = Vec::new();
            while let Some(frame) = body.frame().await {
                bytes.extend(frame.map_err(std::io::Error::other)?.into_data().unwrap_or_default());
                if bytes.len() > limit {
                    return Err(std::io::Error::other("the response is too long"));
                }
            }
            Ok(bytes.into())
        };
        drive(&mut self.driver, read).await
    }

    /// Sends the rest of a request that the receiver has accepted before reading it, unless it closes the connection.
    async fn finish_request(&mut self) {
        let Self { driver, unread, has_unsent, .. } = self;
        let sent = poll_fn(|cx| {
            let is_done = !has_unsent.load(Ordering::Relaxed)
                || driver.is_terminated()
                || driver.poll_unpin(cx).is_ready()
                || !has_unsent.load(Ordering::Relaxed);
            if is_done { Poll::Ready(()) } else { Poll::Pending }
        });
        // A receiver that echoes the request stops reading it unless its response is read.
        let drain = async {
            if let Some(body) = unread.as_mut() {
                while let Some(Ok(_)) = body.frame().await {}
            }
            *unread = None;
            std::future::pending::<()>().await;
        };
        tokio::select! { biased;
            () = sent => {}
            () = drain => {}
        }
    }
}

/// Discards a response body. Returns `false` if it is too long or incomplete. The body may echo keys and values, so it
/// is never displayed.
async fn discard(mut body: Incoming) -> bool {
    let mut bytes = 0;
    while let Some(frame) = body.frame().await {
        let Ok(frame) = frame else { return false };
        bytes += frame.data_ref().map_or(0, Bytes::len);
        if bytes > ANSWER_BYTES {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    const REQUEST_BYTES: usize = 1 << 20;

    /// Posts to a receiver that sends `head` after the first bytes. Returns the status and the body bytes it received.
    async fn post_with_early_response(head: &str, echoes: bool) -> (u16, usize) {
        let (near, mut far) = duplex(4_096);
        let sender = async {
            let mut connection = Connection::over(near).await.unwrap();
            let request = Request::post("/").body(Full::new(Bytes::from(vec![0_u8; REQUEST_BYTES]))).unwrap();
            connection.send(request).await.unwrap().status
        };
        let receiver = async {
            let (mut buffer, mut received) = ([0_u8; 1_024], 0_usize);
            let mut bytes = far.read(&mut buffer).await.unwrap();
            far.write_all(head.as_bytes()).await.unwrap();
            while bytes > 0 {
                received += buffer[..bytes].iter().map(|byte| usize::from(*byte == 0)).sum::<usize>();
                if echoes {
                    far.write_all(&buffer[..bytes]).await.ok(); // the sender closes once it has sent everything
                }
                bytes = far.read(&mut buffer).await.unwrap();
            }
            received
        };
        let both = async { tokio::join!(sender, receiver) };
        timeout(Duration::from_secs(60), both).await.expect("neither end waits for the other")
    }

    #[tokio::test]
    async fn an_early_success_does_not_cut_the_request_short() {
        for (head, echoes) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", false),
            ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", false),
            ("HTTP/1.1 200 OK\r\nContent-Length: 9999999\r\n\r\n", true),
        ] {
            assert_eq!(post_with_early_response(head, echoes).await, (200, REQUEST_BYTES), "{head}");
        }
    }

    #[tokio::test]
    async fn an_early_refusal_does_not_wait_for_the_rest_of_the_request() {
        let head = "HTTP/1.1 413 Content Too Large\r\nContent-Length: 0\r\n\r\n";
        let (status, received) = post_with_early_response(head, false).await;
        assert!(status == 413 && received < REQUEST_BYTES, "{status} after {received} bytes");
    }
}
