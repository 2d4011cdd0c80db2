//! Decides which frames of a link are compressed, and limits the number of zstd streams of a transport.
//!
//! Each end says in its gRPC metadata whether it accepts compressed frames. One end then chooses whether to compress,
//! and the other answers in kind. The rules are the same for the dialling and the accepting side.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use prost::Message;
use tidewire_core::transport::wire::{Frame, frame::Body};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::codegen::http::{HeaderMap, HeaderValue};

use super::codec::WireMessage;
use super::config::{MAX_COMPRESSED_STREAMS, SMALL_FRAME_BYTES};
use super::zstd_stream::{StreamCompressor, StreamDecompressor};

/// The metadata with which an end offers to receive compressed frames.
const OFFER_KEY: &str = "tidewire-accept-frames";
const OFFER_VALUE: &str = "zstd-stream";

/// Whether a frame of `bytes` bytes belongs in the compressed stream. If such a frame is sent plain, the stream has ended.
fn is_eligible(frame: &Frame, bytes: usize) -> bool {
    (1..=SMALL_FRAME_BYTES).contains(&bytes)
        && !matches!(&frame.body, Some(Body::Page(page)) if !page.packed.is_empty())
}

/// The zstd streams of one transport. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct StreamBudget {
    compressing: Arc<Semaphore>,
    decompressing: Arc<AtomicUsize>,
}

impl Default for StreamBudget {
    fn default() -> Self {
        Self { compressing: Arc::new(Semaphore::new(MAX_COMPRESSED_STREAMS)), decompressing: Arc::default() }
    }
}

impl StreamBudget {
    /// Starts the negotiation for a new link, and puts this end's offer into `headers` if the budget has room.
    ///
    /// An offer reserves nothing, so unknown clients and links that never compress take no share. It is always honoured,
    /// so links that were opened while there was room can exceed the budget. Each admitted peer's own limit on
    /// compressing streams bounds that excess.
    pub(super) fn offer(&self, headers: &mut HeaderMap) -> IncomingCompression {
        let is_offered = self.decompressing.load(Ordering::Relaxed) < MAX_COMPRESSED_STREAMS;
        if is_offered {
            headers.insert(OFFER_KEY, HeaderValue::from_static(OFFER_VALUE));
        }
        IncomingCompression { is_offered, streams: self.decompressing.clone(), stream: None }
    }

    /// Reads the remote end's offer from its headers.
    pub(super) fn accept(&self, headers: &HeaderMap) -> OutgoingCompression {
        let is_offered = headers.get_all(OFFER_KEY).iter().any(|value| value == OFFER_VALUE);
        let budget = is_offered.then(|| self.compressing.clone());
        OutgoingCompression { budget, has_chosen: false, has_sent: false, stream: None }
    }
}

/// The compression of the frames that one end sends.
pub(super) struct OutgoingCompression {
    /// `None` if the remote end accepts no compressed frames.
    budget: Option<Arc<Semaphore>>,
    /// This end has chosen, and does not follow the remote end.
    has_chosen: bool,
    has_sent: bool,
    stream: Option<(StreamCompressor, OwnedSemaphorePermit)>,
}

impl OutgoingCompression {
    /// Turns compression on or off, and returns whether it is on.
    pub(super) fn choose(&mut self, on: bool) -> bool {
        self.has_chosen = true;
        self.switch(on);
        self.stream.is_some()
    }

    /// Follows the remote end's choice, unless this end has chosen.
    pub(super) fn follow(&mut self, on: bool) {
        if !self.has_chosen {
            self.switch(on);
        }
    }

    fn switch(&mut self, on: bool) {
        if !on {
            self.stream = None;
        } else if self.stream.is_none() {
            let permit = self.budget.clone().and_then(|budget| budget.try_acquire_owned().ok());
            self.stream = permit.map(|permit| (StreamCompressor::default(), permit));
        }
    }

    /// Returns the message for a frame of `bytes` bytes. The caller must send every such message, in order.
    pub(super) fn message(&mut self, frame: Frame, bytes: usize) -> WireMessage {
        if std::mem::replace(&mut self.has_sent, true)
            && let Some((compressor, _)) = &mut self.stream
            && is_eligible(&frame, bytes)
            && let Some(message) = compressor.compress(&frame.encode_to_vec())
        {
            return WireMessage::Compressed(message);
        }
        WireMessage::Plain(frame, bytes)
    }
}

/// The decompression of the frames that one end receives.
pub(super) struct IncomingCompression {
    is_offered: bool,
    /// The number of the transport's links whose `stream` is set.
    streams: Arc<AtomicUsize>,
    stream: Option<StreamDecompressor>,
}

impl IncomingCompression {
    /// Whether the last eligible frame was compressed.
    pub(super) fn is_on(&self) -> bool {
        self.stream.is_some()
    }

    /// Returns the frame in the next message, or the reason why a compressed one is invalid.
    pub(super) fn frame(&mut self, message: WireMessage, is_admitted: bool) -> Result<Frame, String> {
        match message {
            WireMessage::Plain(frame, bytes) => {
                if is_eligible(&frame, bytes) {
                    self.end_stream();
                }
                Ok(frame)
            }
            WireMessage::Compressed(_) if !is_admitted => Err("the client has not been admitted".to_owned()),
            WireMessage::Compressed(_) if !self.is_offered => Err("compression was not offered".to_owned()),
            WireMessage::Compressed(message) => {
                Frame::decode(self.decompress(&message)?).map_err(|error| error.to_string())
            }
        }
    }

    fn decompress(&mut self, message: &[u8]) -> Result<Bytes, String> {
        if self.stream.is_none() {
            self.streams.fetch_add(1, Ordering::Relaxed);
        }
        self.stream.get_or_insert_default().decompress(message)
    }

    fn end_stream(&mut self) {
        if self.stream.take().is_some() {
            let before = self.streams.fetch_sub(1, Ordering::Relaxed);
            debug_assert!(before > 0, "every stream is counted");
        }
    }
}

impl Drop for IncomingCompression {
    fn drop(&mut self) {
        self.end_stream();
    }
}

#[cfg(test)]
#[path = "compression_tests.rs"]
mod tests;
