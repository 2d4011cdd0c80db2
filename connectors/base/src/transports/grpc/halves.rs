//! The two halves of a link over gRPC, the same on the dialling and the accepting side.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use parking_lot::Mutex;
use prost::Message;
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::wire::{Frame, frame::Body};
use tidewire_core::transport::{Link, LinkReceiver, LinkSender, PeerIdentity};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::codec::WireMessage;
use super::compression::{IncomingCompression, OutgoingCompression};
use super::config::CLOSE_GRACE;
use super::connections::Seat;
use super::error::from_status;
use super::pending_connections::Presence;

/// Frames that wait in this process for the stream to take them.
const WAITING_FRAMES: usize = 1;

/// The sending end of the channel that feeds frames into a request or response body.
pub(super) struct Out<T> {
    frames: mpsc::Sender<T>,
    /// Makes a message an item of the request or response.
    wrap: fn(WireMessage) -> T,
}

impl<T> Out<T> {
    /// Creates the channel, and returns both ends.
    pub(super) fn new(wrap: fn(WireMessage) -> T) -> (Self, ReceiverStream<T>) {
        let (frames, far_end) = mpsc::channel(WAITING_FRAMES);
        (Self { frames, wrap }, ReceiverStream::new(far_end))
    }

    /// Ends the stream with an item that is not a frame.
    pub(super) async fn end_with(self, last: T) {
        // The stream may be gone already, and its reader with it.
        let _ = self.frames.send(last).await;
    }
}

/// Which side of the link this is.
pub(super) enum Side {
    /// Holds the tasks that outlive a dropped link, and the link's place on its connection.
    Dialling(Tasks, Seat),
    /// The connection has a link while this lives.
    Accepting(Presence),
}

/// The state that both halves of a link share.
struct Ends {
    remote: String,
    side: Side,
    /// The sender was closed cleanly, and its last frames may still be in flight.
    closed: AtomicBool,
    compression: Mutex<OutgoingCompression>,
}

impl Ends {
    /// Records that the session has admitted the client.
    fn admitted(&self) {
        if let Side::Accepting(presence) = &self.side {
            presence.admitted();
        }
    }

    /// Whether the remote end is an admitted client, or the server that this side has dialled.
    fn is_admitted(&self) -> bool {
        match &self.side {
            Side::Dialling(..) => true,
            Side::Accepting(presence) => presence.is_admitted(),
        }
    }
}

/// Puts the halves together. `first` is a frame that was read ahead.
pub(super) fn link<T: Send + 'static>(
    remote: String,
    out: Out<T>,
    frames: Streaming<WireMessage>,
    first: Option<Frame>,
    message_bytes: usize,
    side: Side,
    (outgoing, incoming): (OutgoingCompression, IncomingCompression),
) -> Link {
    let (closed, compression) = (AtomicBool::new(false), Mutex::new(outgoing));
    let ends = Arc::new(Ends { remote: remote.clone(), side, closed, compression });
    let sender = GrpcSender { out: Some(out), message_bytes, ends: ends.clone() };
    let receiver = GrpcReceiver { frames: Some(frames), first, failed: None, compression: incoming, ends };
    Link { sender: Box::new(sender), receiver: Box::new(receiver), remote }
}

struct GrpcSender<T> {
    /// None once closed.
    out: Option<Out<T>>,
    message_bytes: usize,
    ends: Arc<Ends>,
}

#[async_trait]
impl<T: Send + 'static> LinkSender for GrpcSender<T> {
    async fn send(&mut self, frame: Frame) -> Result<(), LinkError> {
        let remote = &self.ends.remote;
        let Some(out) = &self.out else {
            return Err(LinkError::new(
                LinkErrorKind::Closed,
                format!("{remote}: this side has closed the link"),
            ));
        };
        let (size, most) = (frame.encoded_len(), self.message_bytes);
        if size > most {
            let message = format!("{remote}: a frame of {size} bytes is above the limit of {most}");
            return Err(LinkError::new(LinkErrorKind::Protocol, message));
        }
        // Programs and wrappers that never call `admitted` admit a client by responding to it.
        if !matches!(frame.body, Some(Body::Refusal(_) | Body::Goodbye(_))) {
            self.ends.admitted();
        }
        // Waits for a place first, so that a dropped future has neither sent nor compressed anything.
        match out.frames.reserve().await {
            Ok(place) => place.send((out.wrap)(self.ends.compression.lock().message(frame, size))),
            Err(_) => {
                return Err(LinkError::new(
                    LinkErrorKind::Unreachable,
                    format!("{remote}: the link is broken"),
                ));
            }
        }
        Ok(())
    }

    async fn close(&mut self) {
        self.ends.closed.store(true, Ordering::Relaxed);
        self.out = None;
    }
}

struct GrpcReceiver {
    /// None once the stream has ended or failed.
    frames: Option<Streaming<WireMessage>>,
    first: Option<Frame>,
    failed: Option<LinkError>,
    compression: IncomingCompression,
    ends: Arc<Ends>,
}

impl GrpcReceiver {
    /// Returns the frame in a message, and lets the sending half answer in kind.
    fn frame_in(&mut self, message: WireMessage) -> Result<Frame, LinkError> {
        let was_compressed = self.compression.is_on();
        let frame = self.compression.frame(message, self.ends.is_admitted()).map_err(|reason| {
            let message = format!("{}: cannot read a compressed frame: {reason}", self.ends.remote);
            LinkError::new(LinkErrorKind::Protocol, message)
        })?;
        if was_compressed || self.compression.is_on() {
            self.ends.compression.lock().follow(self.compression.is_on());
        }
        Ok(frame)
    }
}

#[async_trait]
impl LinkReceiver for GrpcReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        if let Some(first) = self.first.take() {
            return Ok(Some(first));
        }
        // Reading past the first frame also admits the client. A session that refuses it closes its sender first.
        if !self.ends.closed.load(Ordering::Relaxed) {
            self.ends.admitted();
        }
        let Some(frames) = &mut self.frames else {
            return self.failed.clone().map_or(Ok(None), Err);
        };
        let received = frames.message().await.map_err(|status| from_status(&self.ends.remote, &status));
        match received.and_then(|message| message.map(|message| self.frame_in(message)).transpose()) {
            Ok(Some(frame)) => {
                if let Side::Dialling(_, seat) = &self.ends.side {
                    // After a refusal, the remote side still treats the connection as pending.
                    seat.answered(!matches!(frame.body, Some(Body::Refusal(_))));
                }
                Ok(Some(frame))
            }
            Ok(None) => {
                self.frames = None;
                Ok(None)
            }
            Err(error) => {
                self.frames = None;
                if let Side::Dialling(_, seat) = &self.ends.side {
                    seat.broke();
                }
                self.failed = Some(error.clone());
                Err(error)
            }
        }
    }

    fn admitted(&mut self) {
        self.ends.admitted();
    }

    fn is_outdated(&self) -> bool {
        matches!(&self.ends.side, Side::Dialling(_, seat) if seat.is_outdated())
    }

    fn identity(&self) -> Option<&PeerIdentity> {
        match &self.ends.side {
            Side::Dialling(_, seat) => seat.identity(),
            Side::Accepting(presence) => presence.identity(),
        }
    }

    fn compress_small_frames(&mut self, on: bool) -> bool {
        self.ends.compression.lock().choose(on)
    }
}

impl Drop for GrpcReceiver {
    /// Dropping the response stream resets an outgoing stream, and the reset overtakes frames that HTTP/2 has not
    /// written yet. After a clean close, those frames get a grace period. On the accepting side, a reset already waits
    /// for them.
    fn drop(&mut self) {
        let Some(mut frames) = self.frames.take() else { return };
        if let Side::Dialling(tasks, _) = &self.ends.side
            && self.ends.closed.load(Ordering::Relaxed)
            && Handle::try_current().is_ok()
        {
            let ends = self.ends.clone();
            tasks.spawn("grpc linger", async move {
                // Keeps the place, and with it the connection.
                let _ends = ends;
                let rest = async { while let Ok(Some(_)) = frames.message().await {} };
                // If the remote side does not read in time, the stream is reset.
                let _ = timeout(CLOSE_GRACE, rest).await;
            });
        }
    }
}
