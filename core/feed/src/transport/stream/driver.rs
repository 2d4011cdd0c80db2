//! The task of a link, which moves frames between the link's queues and its byte stream.
//!
//! Each direction begins with a preamble. Every frame follows its length, and two reserved lengths stand for a
//! keepalive and for the end of the frames. `docs/internals/format.md` specifies the bytes.

use std::future::pending;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, BufWriter};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::halves::{LinkState, QueueSpace, Queued, StreamReceiver, StreamSender};
use super::{
    ADMISSION_TIMEOUT, CALLER_BYTES, CLOSE_GRACE, KEEPALIVE_INTERVAL, MAX_FRAME_BYTES, QUEUE_FRAMES,
    SILENCE_TIMEOUT,
};
use crate::error::{LinkError, LinkErrorKind};
use crate::transport::wire::Frame;
use crate::transport::{Link, extend_timeout};

pub(super) const PREAMBLE: &[u8; 8] = b"TWLINK01";
const KEEPALIVE: u32 = u32::MAX;
const END: u32 = u32::MAX - 1;

type Reader = Pin<Box<dyn AsyncRead + Send>>;
type Writer = Pin<Box<dyn AsyncWrite + Send>>;

/// The ends of a link's queues that face the stream.
pub(super) struct Driver {
    outbound: mpsc::Receiver<Queued<Bytes>>,
    inbound: mpsc::Sender<Queued<Frame>>,
    state: Arc<LinkState>,
}

impl Driver {
    pub(super) fn with_link(state: Arc<LinkState>) -> (Link, Self) {
        let (to_stream, outbound) = mpsc::channel(QUEUE_FRAMES);
        let (inbound, from_stream) = mpsc::channel(QUEUE_FRAMES);
        let sender = StreamSender { queue: Some(to_stream), space: QueueSpace::new(), state: state.clone() };
        let receiver = StreamReceiver { queue: from_stream, state: state.clone() };
        let remote = state.remote.clone();
        let link = Link { sender: Box::new(sender), receiver: Box::new(receiver), remote };
        (link, Self { outbound, inbound, state })
    }

    /// Runs until the stream ends or breaks, or shortly after the link is dropped.
    pub(super) async fn run(self, reader: Reader, writer: Writer) {
        let Self { mut outbound, inbound, state } = self;
        let state = &*state;
        let _settles = state.settled.clone().drop_guard();
        // The queues outlive the futures below, so that the halves find the cause when they see a queue end.
        let mut inbound = Some(inbound);
        let writing = async {
            if let Err(error) = write_frames(BufWriter::new(writer), &mut outbound, state).await {
                state.fail(broken(&state.remote, &error));
                outbound.close();
                while outbound.try_recv().is_ok() {}
            }
            // Frames may still be arriving. Closing a socket with unread bytes would also reset the connection, which
            // can destroy the last frames that were sent.
            pending::<LinkError>().await
        };
        let mut reader = FrameReader { stream: BufReader::new(reader), state };
        let cause = tokio::select! { biased;
            cause = deadline(state) => cause,
            cause = writing => cause,
            Err(cause) = reader.read_frames(&mut inbound) => cause,
        };
        state.fail(cause);
    }
}

/// Completes when the link must be disconnected although its stream works.
async fn deadline(state: &LinkState) -> LinkError {
    let not_admitted = async {
        let limit = extend_timeout(ADMISSION_TIMEOUT, state.round_trip);
        if timeout(limit, state.settled.cancelled()).await.is_ok() {
            pending::<()>().await;
        }
    };
    let dropped = async {
        state.released.cancelled().await;
        sleep(extend_timeout(CLOSE_GRACE, state.round_trip)).await;
    };
    let reason = tokio::select! { biased;
        () = state.evicted.cancelled() => "too many callers are waiting to be admitted",
        () = not_admitted => "it was not admitted in time",
        () = dropped => "the link was dropped",
    };
    LinkError::new(LinkErrorKind::Unreachable, format!("disconnected {}: {reason}", state.remote))
}

async fn write_frames(
    mut stream: BufWriter<Writer>,
    queue: &mut mpsc::Receiver<Queued<Bytes>>,
    state: &LinkState,
) -> io::Result<()> {
    stream.write_all(PREAMBLE).await?;
    loop {
        // Small frames that are queued together share one write.
        if queue.is_empty() {
            stream.flush().await?;
        }
        tokio::select! { biased;
            () = state.released.cancelled(), if !queue.is_closed() => queue.close(),
            queued = queue.recv() => {
                let Some((frame, _space)) = queued else { break };
                stream.write_u32(u32::try_from(frame.len()).expect("the sender checks the size")).await?;
                stream.write_all(&frame).await?;
            }
            () = sleep(KEEPALIVE_INTERVAL) => stream.write_u32(KEEPALIVE).await?,
        }
    }
    if state.closed_here.load(Ordering::Acquire) {
        stream.write_u32(END).await?;
    }
    // The other direction may stay open for long, and the remote end must still be able to tell that this one is alive.
    loop {
        stream.flush().await?;
        if timeout(KEEPALIVE_INTERVAL, state.released.cancelled()).await.is_ok() {
            return stream.shutdown().await;
        }
        stream.write_u32(KEEPALIVE).await?;
    }
}

struct FrameReader<'a> {
    stream: BufReader<Reader>,
    state: &'a LinkState,
}

impl FrameReader<'_> {
    /// Queues the frames that arrive, until the stream ends or breaks. Takes `queue` when the remote end closes.
    async fn read_frames(
        &mut self,
        queue: &mut Option<mpsc::Sender<Queued<Frame>>>,
    ) -> Result<std::convert::Infallible, LinkError> {
        let (state, space) = (self.state, QueueSpace::new());
        if state.is_incoming {
            read_preamble(&mut self.stream, &state.remote).await?;
        }
        let mut total_bytes = 0_usize;
        loop {
            let mut header = [0; 4];
            self.fill(&mut header).await?;
            let size = match u32::from_be_bytes(header) {
                KEEPALIVE => continue,
                END => {
                    state.closed_there.store(true, Ordering::Release);
                    *queue = None;
                    continue;
                }
                size => size as usize,
            };
            let is_first_of_caller = state.is_incoming && total_bytes == 0;
            let limit = if is_first_of_caller { CALLER_BYTES } else { MAX_FRAME_BYTES };
            if size > limit {
                let message =
                    format!("{} sent a frame of {size} bytes, but the limit is {limit}", state.remote);
                return Err(LinkError::new(LinkErrorKind::Protocol, message));
            }
            total_bytes = total_bytes.saturating_add(size.max(1));
            if total_bytes > CALLER_BYTES {
                // A forwarded append follows its greeting without waiting for a reply, so this is no violation.
                state.settled.cancelled().await;
            }
            // Nothing is read while the queue is full. That time does not count as silence.
            let reserved = space.reserve(size).await;
            let mut bytes = vec![0; size];
            self.fill(&mut bytes).await?;
            let frame = Frame::from_bytes(bytes.into())?;
            if let Some(queue) = queue {
                let _receiver_dropped = queue.send((frame, reserved)).await;
            }
        }
    }

    /// Fills `buffer`. The timeout applies to each read, so a large frame may take any time while it makes progress.
    async fn fill(&mut self, mut buffer: &mut [u8]) -> Result<(), LinkError> {
        let (remote, limit) = (&self.state.remote, extend_timeout(SILENCE_TIMEOUT, self.state.round_trip));
        while !buffer.is_empty() {
            match timeout(limit, self.stream.read(buffer)).await {
                Ok(Ok(0)) => return Err(broken(remote, &io::ErrorKind::UnexpectedEof.into())),
                Ok(Ok(count)) => buffer = &mut buffer[count..],
                Ok(Err(error)) => return Err(broken(remote, &error)),
                Err(_) => {
                    let message = format!("received nothing from {remote} for {} s", limit.as_secs());
                    return Err(LinkError::new(LinkErrorKind::Unreachable, message));
                }
            }
        }
        Ok(())
    }
}

/// Checks that the remote end speaks this protocol. The caller limits the time.
pub(super) async fn read_preamble(
    stream: &mut (impl AsyncRead + Unpin),
    remote: &str,
) -> Result<(), LinkError> {
    let mut preamble = [0; PREAMBLE.len()];
    stream.read_exact(&mut preamble).await.map_err(|error| broken(remote, &error))?;
    if preamble == *PREAMBLE {
        return Ok(());
    }
    let message = format!(
        "{remote} is not a Tidewire site with this transport: it sent \"{}\"; check the address",
        preamble.escape_ascii()
    );
    Err(LinkError::new(LinkErrorKind::Protocol, message))
}

fn broken(remote: &str, error: &io::Error) -> LinkError {
    let message = match error.kind() {
        io::ErrorKind::UnexpectedEof => format!("{remote} closed the connection"),
        _ => format!("the connection to {remote} broke: {error}"),
    };
    LinkError::new(LinkErrorKind::Unreachable, message)
}
