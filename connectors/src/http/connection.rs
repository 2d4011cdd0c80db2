//! [`Connection`]: an open connection to the receiver, which carries one request at a time.

use std::pin::{Pin, pin};

use futures::FutureExt;
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::RETRY_AFTER;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

/// The maximum number of response bytes that are read in order to reuse the connection.
const ANSWER_BYTES: usize = 64 * 1024;

pub(super) struct Connection {
    requests: SendRequest<Full<Bytes>>,
    /// Performs the I/O, and completes when the connection closes.
    driver: Pin<Box<dyn Future<Output = ()> + Send>>,
}

/// The relevant parts of a response.
pub(super) struct Said {
    pub(super) status: u16,
    pub(super) retry_after: Option<String>,
    /// Whether the connection can be reused.
    pub(super) is_open: bool,
}

impl Connection {
    pub(super) async fn over(
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    ) -> hyper::Result<Self> {
        let (requests, connection) = handshake(TokioIo::new(stream)).await?;
        Ok(Self { requests, driver: Box::pin(connection.map(drop)) })
    }

    /// Whether the connection still appears to be usable.
    pub(super) fn is_open(&mut self) -> bool {
        (&mut self.driver).now_or_never().is_none() && !self.requests.is_closed()
    }

    /// Sends a request and waits for the response.
    pub(super) async fn send(&mut self, request: Request<Full<Bytes>>) -> hyper::Result<Said> {
        let requests = &mut self.requests;
        let mut talk = pin!(async {
            requests.ready().await?;
            let response = requests.send_request(request).await?;
            let status = response.status().as_u16();
            let retry_after = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
            let retry_after = retry_after.map(str::to_owned);
            Ok(Said { status, retry_after, is_open: read(response).await })
        });
        tokio::select! { biased;
            said = &mut talk => return said,
            () = &mut self.driver => {}
        }
        // The connection has closed, but a response that has already arrived can still be read.
        talk.await.map(|said| Said { is_open: false, ..said })
    }
}

/// Discards a response body. Returns `false` if it is too long or incomplete. The body may echo keys and values, so it
/// is never displayed.
async fn read(response: Response<Incoming>) -> bool {
    let (mut body, mut bytes) = (response.into_body(), 0);
    while let Some(frame) = body.frame().await {
        let Ok(frame) = frame else { return false };
        bytes += frame.data_ref().map_or(0, Bytes::len);
        if bytes > ANSWER_BYTES {
            return false;
        }
    }
    true
}
