//! [`Connection`]: an open connection to the receiver, which carries one request at a time.

use std::pin::pin;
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
        let (requests, connection) = handshake(TokioIo::new(stream)).await?;
        Ok(Self { requests, driver: connection.map(drop).boxed().fuse(), unread: None })
    }

    /// Discards the body of the last response, and returns whether the connection can carry another request.
    pub(super) async fn is_reusable(&mut self) -> bool {
        if let Some(body) = self.unread.take()
            && timeout(ANSWER_END, drive(&mut self.driver, discard(body))).await != Ok(true)
        {
            return false;
        }
        (&mut self.driver).now_or_never();
        !self.driver.is_terminated() && !self.requests.is_closed()
    }

    /// Sends a request and returns as soon as the status has arrived. The body of the response does not matter.
    pub(super) async fn send(&mut self, request: Request<Full<Bytes>>) -> hyper::Result<Said> {
        let requests = &mut self.requests;
        let exchange = async {
            requests.ready().await?;
            requests.send_request(request).await
        };
        let (head, body) = drive(&mut self.driver, exchange).await?.into_parts();
        self.unread = Some(body);
        let retry_after = head.headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok());
        Ok(Said { status: head.status.as_u16(), retry_after: retry_after.map(str::to_owned) })
    }
}

/// Runs `work` while `driver` performs the I/O of its connection.
pub(super) async fn drive<T>(driver: impl Future<Output = ()>, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    tokio::select! { biased;
        done = &mut work => return done,
        () = driver => {}
    }
    // The connection has closed, but a response that has already arrived can still be read.
    work.await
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
