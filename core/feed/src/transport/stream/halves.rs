//! The two halves of a link over a byte stream, and the state that they share with the link's task.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_util::sync::CancellationToken;

use super::{MAX_FRAME_BYTES, QUEUE_BYTES};
use crate::error::{LinkError, LinkErrorKind};
use crate::transport::wire::{Frame, frame::Body};
use crate::transport::{LinkReceiver, LinkSender};

/// An item in a queue, with its share of the queue's bytes.
pub(super) type Queued<T> = (T, OwnedSemaphorePermit);

/// Limits the bytes in one queue.
pub(super) struct QueueSpace(Arc<Semaphore>);

impl QueueSpace {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(QUEUE_BYTES)))
    }

    /// Waits until `bytes` fit, or until the queue is empty if they never can. This method is cancel-safe.
    pub(super) async fn reserve(&self, bytes: usize) -> OwnedSemaphorePermit {
        let permits = u32::try_from(bytes.min(QUEUE_BYTES)).expect("a queue is smaller than 4 GiB");
        self.0.clone().acquire_many_owned(permits).await.expect("the semaphore is never closed")
    }
}

/// The state of one link.
#[derive(Debug)]
pub(super) struct LinkState {
    pub(super) remote: String,
    pub(super) round_trip: Duration,
    pub(super) is_incoming: bool,
    /// Cancelled when the link stops counting as a pending caller, because it is outgoing, admitted or gone.
    pub(super) settled: CancellationToken,
    /// Cancelled to disconnect a pending caller.
    pub(super) evicted: CancellationToken,
    /// Cancelled when the link is no longer used. Its task then delivers the queued frames and ends.
    pub(super) released: CancellationToken,
    /// Whether this side has closed its direction cleanly.
    pub(super) closed_here: AtomicBool,
    /// Whether the remote end has.
    pub(super) closed_there: AtomicBool,
    failure: OnceLock<LinkError>,
}

impl LinkState {
    pub(super) fn incoming(remote: &str, round_trip: Duration) -> Self {
        Self {
            remote: remote.to_owned(),
            round_trip,
            is_incoming: true,
            settled: CancellationToken::new(),
            evicted: CancellationToken::new(),
            released: CancellationToken::new(),
            closed_here: AtomicBool::new(false),
            closed_there: AtomicBool::new(false),
            failure: OnceLock::new(),
        }
    }

    pub(super) fn outgoing(remote: &str, round_trip: Duration) -> Self {
        let state = Self { is_incoming: false, ..Self::incoming(remote, round_trip) };
        state.settled.cancel();
        state
    }

    /// Records why the link broke. Only the first cause is kept.
    pub(super) fn fail(&self, error: LinkError) {
        self.failure.get_or_init(|| error);
    }

    fn failure(&self) -> LinkError {
        self.failure.get().cloned().unwrap_or_else(|| {
            LinkError::new(LinkErrorKind::Unreachable, format!("the link to {} was dropped", self.remote))
        })
    }
}

pub(super) struct StreamSender {
    /// `None` after `close`.
    pub(super) queue: Option<mpsc::Sender<Queued<Bytes>>>,
    pub(super) space: QueueSpace,
    pub(super) state: Arc<LinkState>,
}

#[async_trait]
impl LinkSender for StreamSender {
    async fn send(&mut self, frame: Frame) -> Result<(), LinkError> {
        let Some(queue) = &self.queue else {
            return Err(LinkError::new(LinkErrorKind::Closed, "this side has closed the link"));
        };
        let size = frame.byte_len();
        if size > MAX_FRAME_BYTES {
            let message = format!("cannot send a frame of {size} bytes: the limit is {MAX_FRAME_BYTES}");
            return Err(LinkError::new(LinkErrorKind::Protocol, message));
        }
        // A reply admits the caller too, in case a wrapper does not forward `admitted`.
        if !matches!(frame.body, Some(Body::Refusal(_) | Body::Goodbye(_))) {
            self.state.settled.cancel();
        }
        // If the link breaks meanwhile, the queue is dropped, which frees its space.
        let space = self.space.reserve(size).await;
        queue.send((frame.to_bytes(), space)).await.map_err(|_| self.state.failure())
    }

    async fn close(&mut self) {
        self.state.closed_here.store(true, Ordering::Release);
        self.queue = None;
    }
}

impl Drop for StreamSender {
    fn drop(&mut self) {
        if self.queue.is_some() {
            self.state.released.cancel();
        }
    }
}

pub(super) struct StreamReceiver {
    pub(super) queue: mpsc::Receiver<Queued<Frame>>,
    pub(super) state: Arc<LinkState>,
}

#[async_trait]
impl LinkReceiver for StreamReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        match self.queue.recv().await {
            Some((frame, _space)) => Ok(Some(frame)),
            None if self.state.closed_there.load(Ordering::Acquire) => Ok(None),
            None => Err(self.state.failure()),
        }
    }

    fn admitted(&mut self) {
        self.state.settled.cancel();
    }

    fn round_trip(&self) -> Duration {
        self.state.round_trip
    }
}

impl Drop for StreamReceiver {
    fn drop(&mut self) {
        self.state.released.cancel();
    }
}
