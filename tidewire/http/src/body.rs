//! Reads request bodies, enforcing a limit on each body and a budget for all of them together.

use std::io::Read;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::http::StatusCode;
use axum::http::header::CONNECTION;
use bytes::{Bytes, BytesMut};
use flate2::read::MultiGzDecoder;
use futures::StreamExt;
use tidewire_core::error::{Error, ErrorKind};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout_at};

use super::api::{Api, BUDGET_PIECE};
use super::failure::{RequestFailure, invalid};

/// How long a client may stall while sending a body. A body that counts against the budget must also deliver [`SHARE`]
/// bytes within this time.
const PATIENCE: Duration = Duration::from_secs(10);
const SHARE: usize = 16 * 1024;
/// The bytes of a refused body that are read and dropped.
const DISCARD_BYTES: usize = 16 * 1024 * 1024;
/// How long that may take.
const DISCARD_TIME: Duration = Duration::from_secs(2);
/// The initial allocation for a body, regardless of its declared size. This much of each body is exempt from the
/// budget, so that small writes never wait for large ones.
const FIRST_BYTES: usize = 16 * 1024;
/// The number of bytes to decompress before yielding to other tasks.
const UNPACKED_AT_ONCE: u64 = 64 * 1024;

/// A body, and its part of the budget for as long as it is held.
#[derive(Debug)]
pub(super) struct ReceivedBody {
    pub(super) bytes: Bytes,
    _held: Option<OwnedSemaphorePermit>,
}

impl Api {
    /// Reads a body of up to `limit` bytes, leaving any unread part in `body`. `bound` names the limit in errors. The
    /// budget is charged for the bytes received, not for the declared size.
    ///
    /// # Errors
    /// Returns `TooLarge` above the limit, `Busy` if the budget is exhausted, `Invalid` if the body is truncated, and
    /// status 408 if the client stalls.
    pub(super) async fn receive(
        &self,
        body: &mut Body,
        limit: usize,
        bound: &str,
    ) -> Result<ReceivedBody, RequestFailure> {
        let claimed = body.size_hint().upper().map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
        if claimed.is_some_and(|claimed| claimed > limit) {
            return Err(too_large(bound, limit).into());
        }
        let mut held: Option<OwnedSemaphorePermit> = None;
        let mut counted = FIRST_BYTES;
        // The body must reach `share` bytes by `due`.
        let (mut due, mut share) = (Instant::now() + PATIENCE, 0);
        let mut bytes = BytesMut::with_capacity(claimed.unwrap_or(FIRST_BYTES).min(FIRST_BYTES));
        let mut stream = std::mem::take(body).into_data_stream();
        loop {
            let Ok(chunk) = timeout_at(due, stream.next()).await else { return Err(late()) };
            let Some(chunk) = chunk else { return Ok(ReceivedBody { bytes: bytes.freeze(), _held: held }) };
            let chunk =
                chunk.map_err(|error| invalid("the request body is incomplete").with_source(error))?;
            let length = bytes.len() + chunk.len();
            if length > limit {
                *body = Body::from_stream(stream);
                return Err(too_large(bound, limit).into());
            }
            if length > counted {
                let more = (length - counted).next_multiple_of(BUDGET_PIECE);
                match (self.hold(more), &mut held) {
                    (Ok(more), Some(held)) => held.merge(more),
                    (Ok(more), none) => *none = Some(more),
                    (Err(busy), _) => {
                        *body = Body::from_stream(stream);
                        return Err(busy.into());
                    }
                }
                counted += more;
            }
            if length >= share {
                due = Instant::now() + PATIENCE;
                share = if held.is_some() { length + SHARE } else { 0 };
            }
            bytes.extend_from_slice(&chunk);
            if stream.is_end_stream() {
                return Ok(ReceivedBody { bytes: bytes.freeze(), _held: held });
            }
        }
    }
}

impl Api {
    /// Reads the body of a write that takes none, and applies [`check_no_options`].
    pub(super) async fn refuse_body(&self, body: &mut Body) -> Result<(), RequestFailure> {
        let received = self.receive(body, FIRST_BYTES, "the limit for a request that takes no body").await?;
        Ok(check_no_options(&received.bytes)?)
    }

    /// Decompresses a gzip body. The decompressed bytes also count against the budget.
    ///
    /// # Errors
    /// Returns `Invalid` for invalid or truncated gzip, `TooLarge` above the limit, and `Busy` if the budget is
    /// exhausted.
    pub(super) async fn unpack(
        &self,
        packed: &ReceivedBody,
        limit: usize,
        bound: &str,
    ) -> Result<ReceivedBody, Error> {
        let mut reader = MultiGzDecoder::new(&packed.bytes[..]);
        let (mut bytes, mut held): (Vec<u8>, Option<OwnedSemaphorePermit>) = (Vec::new(), None);
        loop {
            let came = reader.by_ref().take(UNPACKED_AT_ONCE).read_to_end(&mut bytes);
            match came
                .map_err(|error| invalid("the body is not valid gzip, or is truncated").with_source(error))?
            {
                0 => return Ok(ReceivedBody { bytes: bytes.into(), _held: held }),
                _ if bytes.len() > limit => return Err(too_large(bound, limit)),
                came if bytes.len() > FIRST_BYTES => match (self.hold(came)?, &mut held) {
                    (more, Some(held)) => held.merge(more),
                    (more, none) => *none = Some(more),
                },
                _ => {}
            }
            // Let other tasks run.
            tokio::task::yield_now().await;
        }
    }
}

/// Refuses the body of a write that takes none. It may hold a condition or a dry run, which must not be ignored.
///
/// # Errors
/// Returns `Invalid` unless the body is blank or an empty JSON value, which some clients send with every request.
pub(super) fn check_no_options(body: &[u8]) -> Result<(), Error> {
    let text = || body.iter().copied().filter(|byte| !byte.is_ascii_whitespace());
    if ["", "{}", "null"].iter().any(|empty| text().eq(empty.bytes())) {
        return Ok(());
    }
    Err(invalid("nothing was changed, because this request takes no body; put its options in the query"))
}

fn too_large(bound: &str, limit: usize) -> Error {
    Error::new(ErrorKind::TooLarge, format!("the body exceeds {bound} = {limit} bytes"))
}

fn late() -> RequestFailure {
    let (seconds, share) = (PATIENCE.as_secs(), SHARE / 1024);
    let said = format!(
        "timed out reading the body: in {seconds} s the client sent nothing, or less than {share} KiB of a \
         large body"
    );
    RequestFailure::Status(StatusCode::REQUEST_TIMEOUT, invalid(said), Some((CONNECTION, "close")))
}

/// Reads and drops a bounded amount of a refused body. A client that is still writing when the connection closes would
/// not see the response.
pub(super) async fn discard(body: Body) {
    let deadline = Instant::now() + DISCARD_TIME;
    let (mut stream, mut left) = (body.into_data_stream(), DISCARD_BYTES);
    while let Ok(Some(Ok(chunk))) = timeout_at(deadline, stream.next()).await {
        if chunk.len() > left {
            return;
        }
        left -= chunk.len();
    }
}
